package jobs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestReadNamedAgreesWithReadAll(t *testing.T) {
	long := strings.Repeat("日", nameRoom)
	named := []Run{
		{Name: "a", Outcome: Failed},
		{Name: "a", Outcome: Succeeded},
		{Name: "a #1", Outcome: Running},
		{Name: "paused once", Outcome: Paused},
		{Name: "ä", Outcome: Failed},
		{Name: "ö", Outcome: Failed}, // its first byte is that of the previous name
		{Name: long + "1", Outcome: Failed},
		{Name: long + "2", Outcome: Succeeded},
	}

	for _, others := range []int{0, 3 * smallPage} {
		synctest.Test(t, func(t *testing.T) {
			runs := slices.Clone(named)
			for i := range others {
				runs = append(runs, Run{Name: fmt.Sprint("other/", i), Outcome: Succeeded})
			}
			st := storeWith(t, runs...)
			all, err := ReadAll(t.Context(), st, "")
			require.NoError(t, err)

			for _, first := range named {
				for _, second := range named {
					names := []string{first.Name, second.Name}
					want := slices.DeleteFunc(slices.Clone(all), func(h History) bool { return !slices.Contains(names, h[0].Name) })
					got, err := ReadNamed(t.Context(), st, names)
					require.NoError(t, err)
					require.ElementsMatch(t, want, got, names)
				}
			}
		})
	}
}

func TestReadNamedNeedsNoStoreWithoutNames(t *testing.T) {
	all, err := ReadNamed(t.Context(), nil, nil)
	require.NoError(t, err)
	require.Empty(t, all)
}

func TestScanLimit(t *testing.T) {
	require.Equal(t, 2000, scanLimit(20))
	require.Equal(t, 10500, scanLimit(21), "MySQL and SQL Server list 500 rows in one request")
}
