package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestEachClientJoinsItsOwnGuard(t *testing.T) {
	bubble(t, "a lock that is held", func(t *testing.T) {
		r := newRig(t)
		first, second := r.healthy(three()), r.on(memory.New(), three())
		outer, err := first.Lock(t.Context(), "job")
		require.NoError(t, err)
		defer outer.Unlock()
		inner, err := second.Lock(outer.Context(), "job")
		require.NoError(t, err)
		defer inner.Unlock()

		for c, own := range map[*Client]*Guard{first: outer, second: inner} {
			g, err := c.TryLock(t.Context(), "job", WithJoin(), WithParent(inner.Context()))
			require.NoError(t, err)
			assert.Equal(t, own.Owner(), g.Owner())
			require.NoError(t, g.Unlock())

			all, err := c.LockAll(inner.Context(), []string{"a", "job"}, WithJoin())
			require.NoError(t, err)
			assert.Equal(t, own.Owner(), all[1].Owner())
			require.NoError(t, all.Unlock())

			require.NoError(t, c.DoTx(inner.Context(), emptydb.Open(t).DB, "job", noChange, WithJoin()))
		}
	})

	bubble(t, "a lock that is lost", func(t *testing.T) {
		r := newRig(t)
		st := memory.New()
		first, second := r.on(st, three()), r.on(memory.New(), three())
		outer, err := first.Lock(t.Context(), "job")
		require.NoError(t, err)
		defer outer.Unlock()
		inner, err := second.Lock(outer.Context(), "job", WithoutCancel())
		require.NoError(t, err)
		defer inner.Unlock()

		_, err = st.Break(t.Context(), "job", outer.Owner())
		require.NoError(t, err)
		<-outer.Context().Done()

		require.ErrorIs(t, first.Do(inner.Context(), "job", workFor(0), WithJoin()), ErrLost)
		require.NoError(t, second.Do(inner.Context(), "job", workFor(0), WithJoin()))
	})
}

func TestRWLockInsideThatOfAnotherClient(t *testing.T) {
	// nest checks all four combinations of Read and Write.
	nest := func(t *testing.T, outer, inner store.Store, want error) {
		r := newRig(t)
		first, second := r.on(outer, three()).RWLock("catalog", 2), r.on(inner, three()).RWLock("catalog", 2)
		work := func(ctx context.Context) error {
			assert.ErrorIs(t, second.Read(ctx, workFor(0)), want)
			assert.ErrorIs(t, second.Read(ctx, workFor(0), WithParent(t.Context())), want)
			assert.ErrorIs(t, second.Read(t.Context(), workFor(0), WithParent(ctx)), want)
			assert.ErrorIs(t, second.Write(t.Context(), workFor(0), WithParent(ctx)), want)
			return nil
		}
		require.NoError(t, first.Read(t.Context(), work))
		require.NoError(t, first.Write(t.Context(), work))
	}

	bubble(t, "another store", func(t *testing.T) {
		nest(t, memory.New(), memory.New(), nil)
	})
	bubble(t, "the same store", func(t *testing.T) {
		st := memory.New()
		nest(t, st, st, ErrNested)
	})
	bubble(t, "a store that cannot show its rows", func(t *testing.T) {
		st := memory.New()
		nest(t, st, struct{ store.Store }{st}, ErrNested)
	})
	bubble(t, "another store in which the name is held", func(t *testing.T) {
		r := newRig(t)
		first, second := r.on(memory.New(), three()), r.on(memory.New(), three())
		rival, err := second.Lock(t.Context(), "catalog")
		require.NoError(t, err)
		defer rival.Unlock()

		err = first.RWLock("catalog", 2).Write(t.Context(), func(ctx context.Context) error {
			return second.RWLock("catalog", 2).Write(ctx, workFor(0), WithWait(0))
		})
		require.ErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, ErrNested)
	})
	bubble(t, "a client does not ask the store about its own guard", func(t *testing.T) {
		st := memory.New()
		l := newRig(t).on(st, three()).RWLock("catalog", 2)
		_ = l.Write(t.Context(), func(ctx context.Context) error {
			g, _ := FromContext(ctx, "catalog")
			_, err := st.Break(ctx, g.Name(), g.Owner())
			require.NoError(t, err)
			require.ErrorIs(t, l.Read(ctx, workFor(0)), ErrNested)
			return nil
		})
	})
}

func TestOnlyAHeldGuardOfTheSameNameIsNested(t *testing.T) {
	joinCases{
		"another name": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			require.NoError(t, c.RWLock("catalog", 2).Read(outer.Context(), workFor(0)))
		},
		"an unlocked guard": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			require.NoError(t, outer.Unlock())
			background := context.WithoutCancel(outer.Context())
			require.NoError(t, c.RWLock("job", 2).Read(background, workFor(0)))
			require.NoError(t, c.Do(background, "job", workFor(0), WithJoin()))
		},
	}.run(t)
}

// unreadable is a store whose reads of single rows hang.
type unreadable struct{ *memory.Store }

func (unreadable) Get(ctx context.Context, _ string) (store.Lease, error) {
	<-ctx.Done()
	return store.Lease{}, &store.UnavailableError{Op: "get", Err: ctx.Err()}
}

func TestOutageUnderAnotherClientsRWLockIsNotNesting(t *testing.T) {
	bubble(t, "a read that hangs", func(t *testing.T) {
		r := newRig(t)
		outer := r.on(memory.New(), three()).RWLock("catalog", 2)
		inner := r.on(unreadable{memory.New()}, three()).RWLock("catalog", 2)

		err := outer.Read(t.Context(), func(ctx context.Context) error { return inner.Read(ctx, workFor(0)) })
		require.ErrorIs(t, err, ErrUnavailable)
	})
}

func TestSetInsideThatOfAnotherClient(t *testing.T) {
	// lockThird holds "a" through one client and "b" through another, which then waits for either name.
	lockThird := func(t *testing.T, outer, inner store.Store) error {
		r := newRig(t)
		a, err := r.on(outer, three()).Lock(t.Context(), "a")
		require.NoError(t, err)
		defer a.Unlock()

		// This rival holds "a" for a while, unless both clients have the same store.
		_, _ = inner.Acquire(t.Context(), store.Claim{Name: "a", Owner: "rival/1", TTL: 5 * time.Second})
		time.Sleep(time.Millisecond) // "b" must be the latest lease, which is the one that a survey reports

		c := r.on(inner, three())
		return c.Do(a.Context(), "b", func(ctx context.Context) error {
			return c.Any("letters", "a", "b").Do(ctx, workFor(0))
		})
	}

	bubble(t, "another store", func(t *testing.T) {
		require.NoError(t, lockThird(t, memory.New(), memory.New()))
	})
	bubble(t, "the same store", func(t *testing.T) {
		st := memory.New()
		require.ErrorIs(t, lockThird(t, st, st), ErrNested)
	})
	bubble(t, "a read that hangs", func(t *testing.T) {
		st := memory.New()
		began := time.Now()
		require.ErrorIs(t, lockThird(t, st, unreadable{st}), ErrNested)
		require.Less(t, time.Since(began), 2*time.Second)
	})
}
