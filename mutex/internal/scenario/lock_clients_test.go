package scenario_test

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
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

func TestOutageUnderAnotherClientsRWLock(t *testing.T) {
	const soon = 10 * time.Millisecond
	for name, test := range map[string]struct {
		prepare func(*testing.T, *Client) []Option
		want    error
		within  time.Duration
	}{
		"no limit": {
			prepare: func(*testing.T, *Client) []Option { return nil },
			want:    ErrUnavailable,
			within:  limits.Read,
		},
		"one attempt": {
			prepare: func(*testing.T, *Client) []Option { return []Option{WithWait(0)} },
			want:    ErrUnavailable,
			within:  limits.Read,
		},
		"a short wait": {
			prepare: func(*testing.T, *Client) []Option { return []Option{WithWait(soon)} },
			want:    ErrUnavailable,
			within:  soon + time.Second,
		},
		"the longest wait": {
			prepare: func(*testing.T, *Client) []Option { return []Option{WithWait(math.MaxInt64)} },
			want:    ErrUnavailable,
			within:  limits.Read,
		},
		"the parent times out": {
			prepare: func(t *testing.T, _ *Client) []Option {
				parent, cancel := context.WithTimeout(t.Context(), soon)
				t.Cleanup(cancel)
				return []Option{WithParent(parent)}
			},
			want:   context.DeadlineExceeded,
			within: soon,
		},
		"the client closes": {
			prepare: func(t *testing.T, c *Client) []Option {
				time.AfterFunc(soon, func() { assert.NoError(t, c.Close(context.Background())) })
				return nil
			},
			want:   ErrClosed,
			within: soon,
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			outer := r.on(memory.New(), three())
			inner := r.on(unreadable{memory.New()}, three())

			err := outer.RWLock("catalog", 2).Read(t.Context(), func(ctx context.Context) error {
				return inner.RWLock("catalog", 2).Read(ctx, workFor(0), test.prepare(t, inner)...)
			})
			require.ErrorIs(t, err, test.want)
			require.LessOrEqual(t, r.at(), test.within)
			require.Greater(t, r.at(), test.within/2, "a slow store gets time to respond")
		})
	}
}

// forbidden is a store that counts and rejects reads of single rows.
type forbidden struct {
	*memory.Store
	reads atomic.Int32
}

func (f *forbidden) Get(context.Context, string) (store.Lease, error) {
	f.reads.Add(1)
	return store.Lease{}, &MisconfiguredError{Remedy: "grant SELECT"}
}

func TestPermanentErrorsUnderAnotherClientsRWLock(t *testing.T) {
	bubble(t, "a missing permission, and then a closed client", func(t *testing.T) {
		r := newRig(t)
		outer, err := r.on(memory.New(), three()).Lock(t.Context(), "catalog")
		require.NoError(t, err)
		defer outer.Unlock()

		st := &forbidden{Store: memory.New()}
		c := r.on(st, three())
		inner := c.RWLock("catalog", 2)
		require.ErrorIs(t, inner.Read(outer.Context(), workFor(0)), ErrMisconfigured)

		require.NoError(t, c.Close(t.Context()))
		require.ErrorIs(t, inner.Read(outer.Context(), workFor(0)), ErrClosed)
		require.EqualValues(t, 1, st.reads.Load(), "a closed client sends nothing")
	})
}

func TestSetInsideThatOfAnotherClient(t *testing.T) {
	// nest holds a slot through one client, and asks for a slot through another.
	nest := func(t *testing.T, outer, inner store.Store, slots int) error {
		r := newRig(t)
		first := r.on(outer, three()).Counted("job", slots)
		second := r.on(inner, three()).Counted("job", slots)
		err := first.Do(t.Context(), func(ctx context.Context) error { return second.Do(ctx, workFor(0)) })
		require.Zero(t, r.at(), "the other client's guard causes no delay")
		return err
	}

	bubble(t, "the only slot in another store", func(t *testing.T) {
		require.NoError(t, nest(t, memory.New(), unreadable{memory.New()}, 1))
	})
	bubble(t, "a second slot in the same store", func(t *testing.T) {
		st := memory.New()
		require.NoError(t, nest(t, st, unreadable{st}, 2))
	})
	bubble(t, "the only slot in the same store", func(t *testing.T) {
		st := memory.New()
		require.ErrorIs(t, nest(t, st, unreadable{st}, 1), ErrNested)
	})
	bubble(t, "each client holds one of two names in the same store", func(t *testing.T) {
		r := newRig(t)
		st := memory.New()
		outer, err := r.on(st, three()).Lock(t.Context(), "a")
		require.NoError(t, err)
		defer outer.Unlock()

		c := r.on(unreadable{st}, three())
		err = c.Do(outer.Context(), "b", func(ctx context.Context) error {
			return c.Any("letters", "a", "b").Do(ctx, workFor(0))
		})
		require.ErrorIs(t, err, ErrNested)
		require.Zero(t, r.at())
	})
}
