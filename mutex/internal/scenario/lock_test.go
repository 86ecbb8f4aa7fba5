package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

func TestLock(t *testing.T) {
	bubble(t, "a context that is already canceled", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, lock := range []func(context.Context, string, ...Option) (*Guard, error){c.Lock, c.TryLock} {
			g, err := lock(ctx, "pre")
			require.ErrorIs(t, err, context.Canceled)
			require.Nil(t, g)
		}
		_, err := via(t, c).Lock(t.Context(), "pre", WithParent(ctx))
		require.ErrorIs(t, err, context.Canceled)
		_, found := r.row("pre")
		require.False(t, found)
		require.Zero(t, r.faults.Calls(faultstore.Acquire))
	})

	bubble(t, "goroutines of one process exclude each other", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 2 * time.Second})
		var in inside
		var wg sync.WaitGroup
		turns := make([]int, 50)
		for n := range turns {
			wg.Go(func() {
				for r.at() < 5*time.Second {
					g := mustLock(t, c, "job")
					in.enter(g)
					turns[n]++
					time.Sleep(10 * time.Millisecond)
					in.leave()
					require.NoError(t, g.Unlock())
				}
			})
		}
		wg.Wait()
		in.check(t)
		for n, had := range turns {
			assert.Positive(t, had, "goroutine %d never got the lock", n)
		}
	})

	bubble(t, "the wait may be longer than the lease", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(Config{TTL: time.Second}), r.client(Config{TTL: time.Second})
		g := mustLock(t, a, "job")
		time.AfterFunc(5*time.Second, func() { _ = g.Unlock() })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h, err := via(t, b).Lock(ctx, "job")
		require.NoError(t, err)
		require.GreaterOrEqual(t, r.at(), 5*time.Second)
		require.LessOrEqual(t, r.at(), 6*time.Second+50*time.Millisecond)
		require.NoError(t, h.Unlock())
	})
}

func TestLockErrorsAndWaitLimits(t *testing.T) {
	bubble(t, "errors distinguish a held lock from a failing store", func(t *testing.T) {
		r := newRig(t)
		a, b := r.healthy(three()), r.client(three())
		g := mustLock(t, a, "job")
		defer g.Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := via(t, b).Lock(ctx, "job")
		require.ErrorIs(t, err, ErrHeld)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, ErrUnavailable)
		var held *HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, g.Owner(), held.Lease.Owner)

		down := errors.New("connection refused")
		r.outage(down)
		ctx, cancel = context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err = via(t, b).Lock(ctx, "other")
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, down, "the driver's own error stays reachable")
		require.NotErrorIs(t, err, ErrHeld)
	})

	bubble(t, "after WithWait the error has only its class, and WithWait does not limit the hold", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job")
		began := r.at()
		_, err := via(t, b).Lock(t.Context(), "job", WithWait(time.Second))
		require.ErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, context.Canceled)
		require.Equal(t, time.Second, r.at()-began)
		require.NoError(t, g.Unlock())
		h := mustLock(t, b, "job", WithWait(time.Second))
		time.Sleep(10 * time.Second)
		require.NoError(t, h.Err())
		require.NoError(t, h.Unlock())
	})

	bubble(t, "the end of the wait does not cancel an attempt", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(three()), "job")
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 400 * time.Millisecond})
		_, err := via(t, c).Lock(t.Context(), "job", WithWait(600*time.Millisecond))
		require.ErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, ErrUnavailable)
		began := r.at()
		_, err = via(t, c).Lock(t.Context(), "job", WithWait(200*time.Millisecond))
		require.ErrorIs(t, err, ErrHeld)
		require.Equal(t, 400*time.Millisecond, r.at()-began)
		require.NoError(t, g.Unlock())
		g = mustLock(t, c, "job", WithWait(time.Millisecond)) // a free name is taken however short the wait is
		r.faults.Clear()
		require.NoError(t, g.Unlock())

		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		began = r.at()
		_, err = via(t, c).Lock(t.Context(), "other", WithWait(200*time.Millisecond))
		require.ErrorIs(t, err, ErrUnavailable, "the store has not responded")
		require.Equal(t, 900*time.Millisecond, r.at()-began, "Lock waits up to the limit of an attempt, but at most a second after the wait")
	})
}

func TestLockContexts(t *testing.T) {
	bubble(t, "a deadline of the context also ends the hold, and the lock is renewed for Drain", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		g, err := via(t, c).Lock(ctx, "job")
		require.NoError(t, err)
		require.Equal(t, 2*time.Second, r.doneAt(g.Context()))
		require.ErrorIs(t, context.Cause(g.Context()), context.DeadlineExceeded)
		require.ErrorIs(t, g.Err(), context.DeadlineExceeded)
		require.NotErrorIs(t, g.Err(), ErrLost)
		time.Sleep(900 * time.Millisecond) // within Drain, beyond a TTL without a renewal
		row, found := r.row("job")
		require.True(t, found)
		require.Positive(t, row.Left)
		require.NoError(t, g.Unlock())
	})

	bubble(t, "with WithParent, the end of the wait's context does not end the hold", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		ctx, cancel := context.WithCancel(t.Context())
		g, err := via(t, c).Lock(ctx, "job", WithParent(context.WithoutCancel(ctx)))
		require.NoError(t, err)
		cancel()
		time.Sleep(10 * time.Second)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
		_, found := r.row("job")
		require.False(t, found)
	})

	bubble(t, "Lock returns either a guard or an error", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for range pace.ExhaustiveOrQuick(5000, 500) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 10 * time.Millisecond})
			ctx, cancel := context.WithCancel(t.Context())
			stop := time.AfterFunc(rand.N(20*time.Millisecond), cancel)
			g, err := via(t, c).Lock(ctx, "job")
			require.NotEqual(t, g == nil, err == nil)
			if err == nil {
				row, found := r.row("job")
				require.True(t, found)
				require.Equal(t, g.Owner(), row.Owner)
				require.NoError(t, g.Unlock())
			} else {
				require.ErrorIs(t, err, context.Canceled)
			}
			stop.Stop()
			cancel()
		}
		r.faults.Clear()
		synctest.Sleep(10 * time.Millisecond) // the last request may still be in flight
		_, found := r.row("job")
		require.False(t, found)
		require.Zero(t, stateOf(c).Held)
	})
}

func TestLockAgain(t *testing.T) {
	bubble(t, "a lost lock can be acquired again", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		r.outage(errors.New("down"))
		require.Equal(t, threeTrust, r.doneAt(g.Context()))
		r.faults.Clear()
		r.sleepUntil(4 * time.Second)
		h := mustLock(t, c, "job")
		require.Equal(t, 4*time.Second, r.at(), "the old row had to expire first")
		require.Greater(t, h.Token(), g.Token())
		require.ErrorIs(t, g.Err(), ErrLost)
		require.ErrorIs(t, g.Unlock(), ErrLost)
		synctest.Wait()
		require.NoError(t, h.Err())
		row, _ := r.row("job")
		require.Equal(t, h.Owner(), row.Owner, "the old guard's release does not delete the new row")
		require.NoError(t, h.Unlock())
	})

	bubble(t, "each grant has a greater token, and renewals do not change it", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		var tokens []uint64
		for n := range 10 {
			c := []*Client{a, b}[n%2]
			g := mustLock(t, c, "fence")
			token := g.Token()
			time.Sleep(100 * time.Second) // a hundred renewals
			require.Equal(t, token, g.Token())
			tokens = append(tokens, token)
			require.NoError(t, g.Unlock())
		}
		for n := 1; n < len(tokens); n++ {
			require.Greater(t, tokens[n], tokens[n-1])
		}
	})
}

func TestLockWhileHolding(t *testing.T) {
	bubble(t, "a nested lock is refused at once", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job")
		began := r.at()
		for name, c := range map[string]*Client{"the same client": a, "another client on the same rows": b} {
			for _, lock := range []func(context.Context, string, ...Option) (*Guard, error){c.Lock, c.TryLock} {
				_, err := lock(g.Context(), "job")
				require.ErrorIs(t, err, ErrNested, name)
				require.ErrorIs(t, err, ErrInvalid, name)
				require.NotErrorIs(t, err, ErrHeld, name)
			}
		}
		require.Equal(t, began, r.at())
		inner, err := via(t, a).Lock(g.Context(), "another")
		require.NoError(t, err)
		_, err = via(t, a).Lock(inner.Context(), "job")
		require.ErrorIs(t, err, ErrNested, "also for a guard further out")
		got, ok := FromContext(inner.Context(), "job")
		require.True(t, ok)
		require.Same(t, g, got)
		require.NoError(t, inner.Unlock())
		require.NoError(t, g.Unlock())
		_, err = via(t, a).TryLock(g.Context(), "job")
		require.ErrorIs(t, err, context.Canceled, "the outer guard is unlocked, so the context is canceled")
	})

	bubble(t, "an error under a lost lock, or under a closed client's lock, has its own class", func(t *testing.T) {
		r := newRig(t)
		inner, other := r.healthy(three()), r.healthy(three())
		held := mustLock(t, other, "inner")
		for name, end := range map[string]func(outer *Client, g *Guard){
			"lost": func(_ *Client, g *Guard) {
				_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "outer", Owner: g.Owner()}})
				assert.NoError(t, err)
			},
			"closed": func(outer *Client, _ *Guard) { _ = outer.Close(context.Background()) },
		} {
			outer := r.client(three())
			g := mustLock(t, outer, "outer")
			time.AfterFunc(100*time.Millisecond, func() { end(outer, g) }) // while the inner Lock waits
			_, err := inner.Lock(g.Context(), "inner")
			require.ErrorIs(t, err, ErrHeld, name)
			require.ErrorIs(t, err, context.Canceled, name)
			require.NotErrorIs(t, err, ErrLost, name)
			var lost *LostError
			require.NotErrorAs(t, err, &lost, name)
			_ = g.Unlock()
		}
		require.NoError(t, held.Unlock())
	})

	bubble(t, "TryLock of a name that this process holds does not call the store", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job", WithMetadata("note"))
		calls := r.faults.Calls(faultstore.Acquire)
		time.Sleep(time.Second)
		_, err := via(t, c).TryLock(t.Context(), "job")
		var held *HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, g.Owner(), held.Lease.Owner)
		require.Equal(t, "note", held.Lease.Metadata)
		row, _ := r.row("job")
		require.Equal(t, row.Expires, held.Lease.Expires)
		require.Equal(t, calls, r.faults.Calls(faultstore.Acquire))
		require.NoError(t, g.Unlock())
	})
}

func TestNames(t *testing.T) {
	for name, ok := range map[string]bool{
		strings.Repeat("a", 200):          true,
		strings.Repeat("a", 201):          false,
		strings.Repeat("ñ", 200):          true,
		strings.Repeat("🔒", 100):          true,
		strings.Repeat("🔒", 101):          false,
		"":                                false,
		"job ":                            false,
		" job":                            false,
		"job\t":                           false,
		"job\u00a0":                       false,
		"a\x00b":                          false,
		"bad\xffutf8":                     false,
		"Invoice-Batch":                   true,
		`x'; DELETE FROM lease.Leases;--`: true,
		"%":                               true, "_": true, "[a-z]": true,
	} {
		bubble(t, fmt.Sprintf("%.20q", name), func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			g, err := via(t, c).TryLock(t.Context(), name)
			if !ok {
				require.ErrorIs(t, err, ErrInvalid)
				require.NotErrorIs(t, err, ErrHeld)
				require.Zero(t, r.faults.Calls(faultstore.Acquire), "refused before the store is asked")
				return
			}
			require.NoError(t, err)
			row, found := r.row(name)
			require.True(t, found)
			require.Equal(t, name, row.Name)
			require.NoError(t, g.Unlock())
		})
	}

	bubble(t, "names are case-sensitive", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g, h := mustLock(t, c, "Invoice-Batch"), mustLock(t, c, "invoice-batch")
		require.NoError(t, g.Unlock())
		require.NoError(t, h.Err())
		require.NoError(t, h.Unlock())
	})

	bubble(t, "invalid metadata is refused before the store is asked", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for _, note := range []string{"", strings.Repeat("m", 1024), strings.Repeat("🔒", 512), `{"k":"it's; DROP TABLE x--"}`} {
			g := mustLock(t, c, "job", WithMetadata(note))
			row, _ := r.row("job")
			require.Equal(t, note, row.Metadata)
			require.NoError(t, g.Unlock())
		}
		calls := r.faults.Calls(faultstore.Acquire)
		for _, note := range []string{strings.Repeat("m", 1025), strings.Repeat("🔒", 512) + "a"} {
			_, err := via(t, c).Lock(t.Context(), "job", WithMetadata(note))
			require.ErrorIs(t, err, ErrInvalid)
		}
		require.Equal(t, calls, r.faults.Calls(faultstore.Acquire))
	})

	bubble(t, "the same name in two stores", func(t *testing.T) {
		r, s := newRig(t), newRig(t)
		a, b := r.client(three()), s.client(three())
		g, h := mustLock(t, a, "same"), mustLock(t, b, "same")
		require.NoError(t, g.Unlock())
		require.NoError(t, h.Err())
		_, err := s.client(three()).TryLock(t.Context(), "same")
		var held *HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, "same", held.Lease.Name)
		require.NoError(t, h.Unlock())
	})
}
