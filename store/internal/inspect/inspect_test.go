package inspect

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestListSkipsHiddenRecords(t *testing.T) {
	const records = 20 * PageSize
	names := []string{"a", "tenant/a", "tenant/z", "z", store.Place("東京")}
	for i := range records {
		names = append(names, fmt.Sprint(store.Records, "東京", i), fmt.Sprint("tenant/", store.Records, i))
	}
	slices.Sort(names)

	pages := 0
	rows := Paged(func(_ context.Context, prefix, after string) (page []store.Lease, more bool, _ error) {
		pages++
		first, _ := slices.BinarySearch(names, max(prefix, after+"\x00"))
		for _, name := range names[first:min(first+PageSize, len(names))] {
			page = append(page, store.Lease{Name: name, Left: store.PlaceTTL})
		}
		return page, len(page) == PageSize, nil
	})
	list := func(prefix string) (listed []string) {
		for row, err := range List(t.Context(), prefix, rows) {
			require.NoError(t, err)
			listed = append(listed, row.Name)
		}
		return listed
	}

	assert.Equal(t, []string{"a", "tenant/a", "tenant/z", "z"}, list(""))
	assert.Equal(t, 3, pages)

	pages = 0
	next, err := NextInLine(t.Context(), []string{"a", "東京"}, rows)
	require.NoError(t, err)
	assert.Contains(t, next, "東京", "its row sorts after the records")
	assert.Equal(t, 2, pages)

	assert.Equal(t, []string{"tenant/a", "tenant/z"}, list("tenant/"))
	assert.Len(t, list(store.Records), records)
	assert.Len(t, list("tenant/"+store.Records), records)
}
