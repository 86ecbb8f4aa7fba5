package mutex

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStallsRememberOnlyRecentNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stalls
		began := time.Now()
		for i := range 3 * maxStalledNames {
			time.Sleep(time.Second)
			require.Equal(t, time.Since(began), s.add(fmt.Sprint(i), time.Now().Add(-time.Second)))
		}
		require.Len(t, s.names, maxStalledNames)

		time.Sleep(maxStallGap)
		name := s.names[0].name
		require.Zero(t, s.add(name, time.Now()))
		require.Equal(t, []stalledName{{name: name, first: time.Now(), latest: time.Now()}}, s.names)
	})
}

func TestGrantJustBeforeAnOutageDoesNotHideIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stalls
		sent := time.Now()
		time.Sleep(time.Millisecond)
		s.grant("other")
		time.Sleep(maxStall)

		require.Equal(t, maxStall, s.add("job", sent))
		require.False(t, s.onlyItsRow(time.Time{}))
	})
}
