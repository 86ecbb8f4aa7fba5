package scenario_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

func TestDoTxInsideAnotherIsRefusedBeforeItLocks(t *testing.T) {
	for name, inner := range map[string]func(x txRig, ctx context.Context) error{
		"another name": func(x txRig, ctx context.Context) error { return x.c.DoTx(ctx, x.db.DB, "m", noChange) },
		"a join":       func(x txRig, ctx context.Context) error { return x.c.DoTx(ctx, x.db.DB, "order", noChange, WithJoin()) },
		"WithParent": func(x txRig, ctx context.Context) error {
			return x.c.DoTx(x.t.Context(), x.db.DB, "m", noChange, WithParent(ctx))
		},
		"another client": func(x txRig, ctx context.Context) error { return x.client(three()).DoTx(ctx, x.db.DB, "m", noChange) },
		"the outer guard": func(x txRig, ctx context.Context) error {
			g, _ := FromContext(ctx, "order")
			return g.DoTx(x.db.DB, noChange)
		},
		"the outer guard's context": func(x txRig, ctx context.Context) error {
			g, _ := FromContext(ctx, "order")
			return x.c.DoTx(g.Context(), x.db.DB, "m", noChange)
		},
		"through a DoTx on another pool": func(x txRig, ctx context.Context) error {
			return x.c.DoTx(ctx, emptydb.Open(x.t).DB, "order", func(ctx context.Context, _ *sql.Tx) error {
				return x.c.DoTx(ctx, x.db.DB, "m", noChange)
			}, WithJoin())
		},
	} {
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			require.NoError(t, x.doTx(func(ctx context.Context) error {
				x.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Before: func() { t.Error("the inner call locks") }})
				x.db.OnBegin = func() error { return errDown }

				err := inner(x, ctx)
				require.ErrorIs(t, err, ErrNested)
				for _, word := range []string{"LockAll", "Fence", "WithoutCancel", "WithMaxHold"} {
					require.ErrorContains(t, err, word)
				}
				return nil
			}))
			require.EqualValues(t, 1, x.db.Commits.Load())
		})
	}
}

func TestWorkersThatShareAGuardAreToldToJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		g := mustLock(t, x.c, "order")
		slowChange := func(context.Context, *sql.Tx) error {
			time.Sleep(time.Second)
			return nil
		}

		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { assert.NoError(t, g.DoTx(x.db.DB, slowChange)) })
		synctest.Wait()

		err := g.DoTx(x.db.DB, noChange)
		require.ErrorIs(t, err, ErrNested)
		require.ErrorContains(t, err, "every worker must join")
		require.ErrorContains(t, err, "WithJoin")
	})
}

func TestDoTxOfAGuardIsRefusedInsideAnother(t *testing.T) {
	bubble(t, "an inner lock", func(t *testing.T) {
		x := newTxRig(t)
		x.requireRefused(x.doTx(func(ctx context.Context) error {
			require.ErrorIs(t, x.keep(ctx, "m").DoTx(x.db.DB, noChange), ErrNested)
			return nil
		}))
		require.Empty(t, x.rowNames())
	})

	for outer := range 2 {
		bubble(t, fmt.Sprint("the other guard of a LockAll inside guard ", outer), func(t *testing.T) {
			x := newTxRig(t)
			all := joinAll(t, x.c, t.Context(), "a", "z")
			require.ErrorIs(t, all[outer].DoTx(x.db.DB, func(context.Context, *sql.Tx) error {
				return all[1-outer].DoTx(x.db.DB, noChange)
			}), ErrNested)
			require.Zero(t, x.db.Commits.Load())
		})
	}
}

func TestDoTxInsideAnotherCanCommitSeparatelyOnPurpose(t *testing.T) {
	for name, inner := range map[string]func(x txRig, ctx context.Context) error{
		"WithoutCancel": func(x txRig, ctx context.Context) error {
			return x.c.DoTx(ctx, x.db.DB, "m", noChange, WithoutCancel())
		},
		"WithoutCancel and WithJoin": func(x txRig, ctx context.Context) error {
			return x.c.DoTx(ctx, x.db.DB, "order", noChange, WithoutCancel(), WithJoin())
		},
		"background work": func(x txRig, ctx context.Context) error {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
			defer cancel()
			return x.c.DoTx(ctx, x.db.DB, "m", noChange)
		},
		"another pool": func(x txRig, ctx context.Context) error { return x.c.DoTx(ctx, emptydb.Open(x.t).DB, "m", noChange) },
	} {
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			require.NoError(t, x.doTx(func(ctx context.Context) error { return inner(x, ctx) }))
		})
	}

	bubble(t, "WithMaxHold ends the wait for the connection of the outer call", func(t *testing.T) {
		x := newTxRig(t)
		x.db.SetMaxOpenConns(1)
		require.NoError(t, x.doTx(func(ctx context.Context) error {
			require.Error(t, x.c.DoTx(ctx, x.db.DB, "m", noChange, WithoutCancel(), WithMaxHold(time.Second)))
			return nil
		}))
		require.Equal(t, time.Second, x.at())
	})
}

func TestDoTxBesideOrAfterAnotherIsNotInsideIt(t *testing.T) {
	bubble(t, "workers that join one lock", func(t *testing.T) {
		x := newTxRig(t)
		all := joinAll(t, x.c, t.Context(), "a", "z")
		var workers sync.WaitGroup
		for _, name := range []string{"a", "a", "z", "m"} {
			workers.Go(func() {
				assert.NoError(t, x.c.DoTx(all.Context(), x.db.DB, name, func(ctx context.Context, _ *sql.Tx) error {
					return workFor(time.Second)(ctx)
				}, WithJoin()))
			})
			synctest.Wait()
		}
		workers.Wait()
	})
	bubble(t, "after a panic under a later name", func(t *testing.T) {
		x := newTxRig(t)
		all := joinAll(t, x.c, t.Context(), "a", "z")
		require.Panics(t, func() { _ = all[1].DoTx(x.db.DB, func(context.Context, *sql.Tx) error { panic("declined") }) })
		require.NoError(t, all[0].DoTx(x.db.DB, noChange))
	})
}
