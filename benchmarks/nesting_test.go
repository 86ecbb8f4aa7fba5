package benchmarks

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

type absentKey struct{}

// BenchmarkNesting times layers of LockAll, of which the first acquires the names and the others join them. A join sends
// no request, so the store is in memory. The innermost layer looks up a value that its context does not have.
func BenchmarkNesting(b *testing.B) {
	sizes := []struct{ layers, names int }{
		{1, 2}, {3, 2}, {24, 2}, {240, 2},
		{1, 100}, {3, 100}, {30, 100},
		{1, 1000}, {3, 1000},
	}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("layers=%d/names=%d", size.layers, size.names), func(b *testing.B) {
			locks, err := mutex.New(memory.New(), mutex.Config{})
			require.NoError(b, err)
			defer locks.Close(context.Background())

			var names []string
			for i := range size.names {
				names = append(names, fmt.Sprint("account/", i))
			}
			for b.Loop() {
				nest(b.Context(), b, locks, names, size.layers)
			}
		})
	}
}

func nest(ctx context.Context, b *testing.B, locks *mutex.Client, names []string, layers int) {
	if layers == 0 {
		require.Nil(b, ctx.Value(absentKey{}))
		return
	}

	all, err := locks.LockAll(ctx, names, mutex.WithJoin())
	require.NoError(b, err)
	nest(all.Context(), b, locks, names, layers-1)
	require.NoError(b, all.Unlock())
}
