package scenario_test

import (
	"context"
	"database/sql"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	. "github.com/aaravsoft/leasehold/mutex"
)

func carriedNames(ctx context.Context) (names []string) {
	for g := range guard.Carried(ctx) {
		names = append(names, g.Name())
	}
	return names
}

func TestEachGuardOfALockAllCarriesAllNames(t *testing.T) {
	names := []string{"a", "m", "z"}
	for i := range names {
		bubble(t, fmt.Sprint("guard ", i), func(t *testing.T) {
			x := newTxRig(t)
			all, err := x.c.LockAll(x.keep(t.Context(), "outer").Context(), names)
			require.NoError(t, err)
			defer all.Unlock()

			require.NoError(t, all[i].DoTx(x.db.DB, func(ctx context.Context, _ *sql.Tx) error {
				assert.ElementsMatch(t, []string{"a", "m", "z", "outer"}, carriedNames(ctx))
				for j, name := range names {
					g, found := FromContext(ctx, name)
					require.True(t, found)
					assert.Equal(t, all[j].Token(), g.Token())
					assert.ElementsMatch(t, carriedNames(ctx), carriedNames(g.Context()))
					assert.ErrorIs(t, x.c.Do(ctx, name, workFor(0), WithWait(time.Minute)), ErrNested)
					assert.NoError(t, x.c.Do(ctx, name, workFor(0), WithJoin(), WithWait(time.Minute)))
				}
				return underAll(ctx, x.c, workFor(0), WithJoin(), WithWait(time.Minute))
			}))
			assert.Zero(t, x.at(), "no call has waited")
		})
	}
}

func TestLaterNameOfALockAll(t *testing.T) {
	bubble(t, "stays locked after the Do of the guard from FromContext", func(t *testing.T) {
		x := newTxRig(t)
		all := joinAll(t, x.c, t.Context(), "a", "z")
		later, _ := FromContext(all[0].Context(), "z")
		require.NoError(t, later.Do(workFor(0)))
		require.NoError(t, later.DoTx(x.db.DB, noChange))
		require.Equal(t, all[1].Owner(), x.owner("z"))

		x.vanish("a")
		require.ErrorIs(t, later.DoTx(x.db.DB, noChange), ErrLost)
	})
	bubble(t, "can be unlocked early, and locked anew", func(t *testing.T) {
		x := newTxRig(t)
		all := joinAll(t, x.c, t.Context(), "a", "z")
		require.NoError(t, all[1].Unlock())
		require.NoError(t, all[0].Err())
		assert.Greater(t, x.keep(all[0].Context(), "z", WithJoin()).Token(), all[1].Token())
	})
	bubble(t, "does not hide the lock that it had joined", func(t *testing.T) {
		x := newTxRig(t)
		outer := x.keep(t.Context(), "z")
		all := joinAll(t, x.c, outer.Context(), "a", "z")
		require.NoError(t, all[1].Unlock())
		found, _ := FromContext(all[0].Context(), "z")
		assert.Same(t, outer, found)
	})
	bubble(t, "can be waited for with a context that carries nothing", func(t *testing.T) {
		x := newTxRig(t)
		all := joinAll(t, x.c, t.Context(), "a", "z")
		time.AfterFunc(time.Second, func() { _ = all[1].Unlock() })
		require.NoError(t, x.c.Do(context.Background(), "z", workFor(0)))
	})
}

// The warning about a guard that was dropped without Unlock relies on the garbage collector.
func TestEarlierNamesOfALockAllDoNotReferToItsLastGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		last := func() weak.Pointer[Guard] {
			all, err := x.c.LockAll(t.Context(), []string{"a", "m", "z"})
			require.NoError(t, err)
			return weak.Make(all[2])
		}()
		time.Sleep(time.Minute)
		runtime.GC()
		assert.Nil(t, last.Value())
	})
}
