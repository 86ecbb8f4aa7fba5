package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestRefusals checks the errors of callers that do not get the lock.
func TestRefusals(t *testing.T) {
	bubble(t, "a free lock costs two round trips, and no next-waiter row", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, mustLock(t, c, "job").Unlock())
		require.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
		require.Equal(t, 1, r.faults.Calls(faultstore.Release))
		require.Zero(t, r.faults.Claims(faultstore.Release, store.Place("job")))
	})

	bubble(t, "ten TryLocks at once: one gets the lock, nine errors name its holder", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 4 * time.Millisecond})
		var mu sync.Mutex
		var guards []*Guard
		var refusals []error
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				g, err := via(t, c).TryLock(t.Context(), "job")
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					guards = append(guards, g)
				} else {
					refusals = append(refusals, err)
				}
			})
		}
		wg.Wait()
		require.Len(t, guards, 1)
		for _, err := range refusals {
			var held *HeldError
			require.ErrorAs(t, err, &held)
			require.Equal(t, guards[0].Owner(), held.Lease.Owner)
			require.False(t, held.Lease.Acquired.IsZero(), "the refusal says since when the lock is held")
		}
		require.NoError(t, guards[0].Unlock())
	})

	bubble(t, "callers that arrive during a cleanup learn who holds the name", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		holder := mustLock(t, r.healthy(three()), "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 4 * time.Millisecond})
		_, err := c.Lock(t.Context(), "job", WithWait(100*time.Millisecond))
		require.ErrorIs(t, err, ErrHeld)

		// The client is now deleting that caller's next-waiter row.
		var patient sync.WaitGroup
		defer patient.Wait()
		defer holder.Unlock()
		patient.Go(func() { assert.NoError(t, c.Do(t.Context(), "job", workFor(0))) })
		synctest.Wait()
		_, err = c.TryLock(t.Context(), "job")

		var held *HeldError
		require.ErrorAs(t, err, &held)
		assert.Equal(t, holder.Owner(), held.Lease.Owner)
	})

	for kind, lock := range map[string]func(context.Context, *Client, ...Option) (*Guard, error){
		"a name": func(ctx context.Context, c *Client, opts ...Option) (*Guard, error) {
			return c.Lock(ctx, "job", opts...)
		},
		"a set": func(ctx context.Context, c *Client, opts ...Option) (*Guard, error) {
			return c.Counted("job", 1).Lock(ctx, opts...)
		},
	} {
		bubble(t, "a grant that no caller can use is not reported as an outage: "+kind, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 4 * time.Millisecond})
			brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := lock(brief, c, WithMetadata("gone before the grant"))
			require.ErrorIs(t, err, context.DeadlineExceeded)

			var patient sync.WaitGroup
			defer patient.Wait()
			patient.Go(func() {
				g, err := lock(t.Context(), c)
				assert.NoError(t, err)
				assert.NoError(t, g.Do(workFor(time.Second)))
			})
			synctest.Wait()
			_, err = lock(t.Context(), c, WithWait(0))
			require.ErrorIs(t, err, ErrHeld)
		})
	}

	bubble(t, "TryLock is refused if another process is next in line, even if the name is free", func(t *testing.T) {
		r := newRig(t)
		holder := mustLock(t, r.healthy(three()), "job")
		waits := r.on(withoutNotifications{r.mem}, three()) // otherwise it would take the name as soon as it is released
		got := make(chan *Guard)
		go func() { got <- assertLock(t, waits, "job") }()
		time.Sleep(10 * time.Second)
		require.NoError(t, holder.Unlock())
		_, err := via(t, r.healthy(three())).TryLock(t.Context(), "job")
		var held *HeldError
		require.ErrorAs(t, err, &held)
		require.True(t, held.Reserved)
		require.InDelta(t, 10*time.Second, time.Since(held.Lease.Acquired), float64(time.Second))
		g := <-got
		require.Equal(t, held.Lease.Owner, g.Owner(), "the name was reserved for this owner")
		require.NoError(t, g.Unlock())
	})
}

func TestRefusalsOfSlowAndNestedCalls(t *testing.T) {
	bubble(t, "TryLock returns in time after an earlier attempt has hung", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second, NoBreaker: true})
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		for range 5 {
			began := r.at()
			_, err := via(t, c).TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrUnavailable)
			require.LessOrEqual(t, r.at()-began, 9*time.Second, "one attempt: (L − M)/3")
		}
	})

	bubble(t, "a response that takes longer than an attempt is still used", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 1500 * time.Millisecond})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)}) // the first renewal is due at once
		g := mustLock(t, c, "job")
		require.Equal(t, 1500*time.Millisecond, r.at(), "an attempt takes 900 ms at most")
		require.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
		require.LessOrEqual(t, g.Remaining(), threeTrust-r.at(), "the trust window counts from the request")
		require.NoError(t, g.Unlock())
	})

	bubble(t, "ErrNested is returned only to a caller that holds the lock", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.healthy(three())
		for _, c := range []*Client{a, b} { // b can learn it only from the store
			g := mustLock(t, a, "job")
			ctx := context.WithoutCancel(g.Context())
			_, err := via(t, c).Lock(ctx, "job", WithWait(time.Minute))
			require.ErrorIs(t, err, ErrNested)

			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Delay: time.Second})
			go func() { assert.NoError(t, g.Unlock()) }()
			synctest.Wait()
			h, err := via(t, c).Lock(ctx, "job")
			require.NoError(t, err, "Lock waits for the end of Unlock")
			require.NoError(t, h.Unlock())
			time.Sleep(time.Second)

			other := mustLock(t, r.healthy(three()), "job")
			_, err = via(t, c).Lock(ctx, "job", WithWait(time.Second))
			require.ErrorIs(t, err, ErrHeld, "a context with an unlocked guard waits like any other")
			require.NoError(t, other.Unlock())

			g = mustLock(t, a, "job")
			ctx = context.WithoutCancel(g.Context())
			r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)})
			<-g.Context().Done()
			h, err = via(t, c).Lock(ctx, "job")
			require.NoError(t, err, "so does a context with a lost guard")
			r.faults.Clear()
			require.NoError(t, h.Unlock())
			require.ErrorIs(t, g.Unlock(), ErrLost)
			time.Sleep(time.Second)
		}
	})
}

// TestNestedOverClients uses two clients in one process. A caller that holds a lock of one client must not wait for it
// with the other.
func TestNestedOverClients(t *testing.T) {
	bubble(t, "another waiter has been refused already", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job")
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := via(t, b).Lock(t.Context(), "job", WithWait(20*time.Second))
			assert.ErrorIs(t, err, ErrHeld)
		})
		time.Sleep(2 * time.Second)
		start := time.Now()
		_, err := via(t, b).TryLock(g.Context(), "job")
		require.ErrorIs(t, err, ErrNested)
		_, err = via(t, b).Lock(g.Context(), "job")
		require.ErrorIs(t, err, ErrNested)
		assert.Zero(t, time.Since(start), "at once")
		wg.Wait()
		require.NoError(t, g.Unlock())
	})

	bubble(t, "another waiter is refused later", func(t *testing.T) {
		wait := 400 * time.Millisecond // until the delayed request is refused
		if onSets(t) {
			wait = 0 // a set has already seen the holder in its survey
		}
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Delay: 500 * time.Millisecond})
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := via(t, b).Lock(t.Context(), "job", WithWait(20*time.Second))
			assert.ErrorIs(t, err, ErrHeld)
		})
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		_, err := via(t, b).Lock(g.Context(), "job")
		require.ErrorIs(t, err, ErrNested)
		assert.Equal(t, wait, time.Since(start), "ErrNested comes as soon as the holder is known")
		wg.Wait()
		require.NoError(t, g.Unlock())
	})
}

type withoutNotifications struct{ *memory.Store }

func (withoutNotifications) Listen(context.Context, func(string)) error { return errDown }
