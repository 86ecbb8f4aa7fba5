package guard

import (
	"context"
	"database/sql"
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTransactionsAreIdentified(t *testing.T) {
	type wrapper struct{ *sql.Tx }
	one, other := new(sql.Tx), new(sql.Tx)
	for _, test := range []struct {
		a, b any
		same bool
	}{
		{one, one, true},
		{one, other, false},
		{wrapper{one}, wrapper{one}, true},
		{wrapper{one}, wrapper{other}, false},
		{[]any{one}, []any{other}, false},
	} {
		assert.Equal(t, test.same, identify(test.a) == identify(test.b), "%T", test.a)
	}
}

// fenceInRequest fences a transaction that refers to the guard and to a request, as a *sql.Tx does through its context.
func fenceInRequest(t *testing.T, g *Guard) weak.Pointer[[1024]byte] {
	type transaction struct {
		ctx     context.Context
		request *[1024]byte
	}
	tx := &transaction{ctx: g.Context(), request: new([1024]byte)}
	require.NoError(t, g.Fence(tx.ctx, tx))
	return weak.Make(tx.request)
}

func TestFenceKeepsNothingInMemory(t *testing.T) {
	for name, parts := range map[string]int{"one name": 1, "a composite lock": 2} {
		bubble(t, name, func(t *testing.T) {
			g, c := newQueuedGuard(t.Context(), true, func(any) {})
			if parts > 1 {
				part, _ := newQueuedGuard(t.Context(), true, func(any) {})
				g.tie(g)
				g.tie(part)
			}
			request := fenceInRequest(t, g)
			dropped := weak.Make(g)

			runtime.GC()
			assert.Nil(t, request.Value())
			assert.Nil(t, dropped.Value(), "the client could not warn that the guard was dropped")
			assert.Empty(t, c.fences.waiting)
		})
	}
}

// A rollback to a savepoint can undo a fence, so only the other parts of the lock may rely on it.
func TestRepeatedFenceCoversAllRowsAgain(t *testing.T) {
	fenced := 0
	parts := newQueuedLock(t.Context(), 3, func(any) { fenced++ })
	rowsOf := func(g *Guard) int {
		fenced = 0
		require.NoError(t, g.Fence(t.Context(), "tx"))
		return fenced
	}

	assert.Equal(t, 3, rowsOf(parts[0]))
	assert.Equal(t, 1, rowsOf(parts[1]))
	assert.Equal(t, 3, rowsOf(parts[0]))
}
