package scenario_test

import (
	"context"
	"sync"
	"sync/atomic"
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

// beforePoll is a wait that ends before the first poll of a process that is not next, which comes after a second.
const beforePoll = 800 * time.Millisecond

// wayToWait acquires a lock, and releases it at once.
type wayToWait func(ctx context.Context, c *Client, opts ...Option) error

func byName(name string) wayToWait {
	return func(ctx context.Context, c *Client, opts ...Option) error {
		return c.Do(ctx, name, workFor(0), opts...)
	}
}

func bySlot(slots int) wayToWait {
	return func(ctx context.Context, c *Client, opts ...Option) error {
		return c.Counted("job", slots).Do(ctx, workFor(0), opts...)
	}
}

// crowd holds the names, and lets one other process per name wait for them, so that a later process is not next.
func (r *rig) crowd(way wayToWait, names ...string) Guards {
	holder, err := r.healthy(Config{}).LockAll(r.t.Context(), names)
	require.NoError(r.t, err)

	var rivals sync.WaitGroup
	for range names {
		rival := r.healthy(Config{})
		rivals.Go(func() { assert.NoError(r.t, way(context.Background(), rival)) })
		time.Sleep(time.Millisecond)
	}
	r.t.Cleanup(func() {
		assert.NoError(r.t, holder.Unlock())
		rivals.Wait()
	})

	time.Sleep(5 * time.Second)
	r.start = time.Now()
	return holder
}

// metered is a store that counts its requests and surveys, and can delay them or let them fail.
type metered struct {
	*memory.Store
	requests atomic.Int64

	acquireTakes, surveyTakes time.Duration
	stall                     atomic.Int64 // a further delay, also of releases
	failure                   atomic.Pointer[store.UnavailableError]
}

func (m *metered) request(takes time.Duration) error {
	m.requests.Add(1)
	time.Sleep(takes + time.Duration(m.stall.Load()))
	if failure := m.failure.Load(); failure != nil {
		return failure
	}
	return nil
}

func (m *metered) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := m.request(m.acquireTakes); err != nil {
		return store.Lease{}, err
	}
	return m.Store.Acquire(ctx, c)
}

func (m *metered) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := m.request(m.surveyTakes); err != nil {
		return store.Survey{}, err
	}
	return m.Store.Survey(ctx, names)
}

func (m *metered) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	time.Sleep(time.Duration(m.stall.Load()))
	return m.Store.Release(ctx, claims)
}

func TestWaitGetsALockThatBecameFreeInTime(t *testing.T) {
	all := func(ctx context.Context, c *Client, opts ...Option) error {
		guards, err := c.LockAll(ctx, []string{"first", "job"}, opts...)
		if err != nil {
			return err
		}
		return guards.Unlock()
	}
	read := func(ctx context.Context, c *Client, opts ...Option) error {
		return c.RWLock("job", 1).Read(ctx, workFor(0), opts...)
	}
	write := func(ctx context.Context, c *Client, opts ...Option) error {
		return c.RWLock("job", 1).Write(ctx, workFor(0), opts...)
	}

	for name, test := range map[string]struct {
		way, rival wayToWait
		held       []string
	}{
		"a name":            {byName("job"), byName("job"), []string{"job"}},
		"a small semaphore": {bySlot(3), bySlot(3), slotNames("job", 3)},
		"a large semaphore": {bySlot(17), bySlot(17), slotNames("job", 17)},
		"LockAll":           {all, byName("job"), []string{"job"}},
		"a reader":          {read, read, []string{"job/reader 1"}},
		"a writer":          {write, write, []string{"job"}},
		"a writer's slots":  {write, byName("job/reader 1"), []string{"job/reader 1"}},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			holder := r.crowd(test.rival, test.held...)
			time.AfterFunc(100*time.Millisecond, func() { assert.NoError(t, holder.Unlock()) })

			require.NoError(t, test.way(t.Context(), r.client(Config{}), WithWait(beforePoll)))
			assert.Equal(t, beforePoll, r.at())
		})
	}

	for kind, way := range map[string]wayToWait{"name": byName("job"), "set": bySlot(8)} {
		bubble(t, "on a store without next-waiter rows/"+kind, func(t *testing.T) {
			for range 10 { // the polls come at random times
				r := newRig(t)
				holder := fill(t, r.healthy(Config{}).Counted("job", 8), 8)
				time.AfterFunc(4300*time.Millisecond, func() { assert.NoError(t, holder.Unlock()) })
				c := r.on(struct{ store.Store }{r.mem}, Config{})
				require.NoError(t, way(t.Context(), c, WithWait(4500*time.Millisecond)))
			}
		})
	}

	bubble(t, "many waits that end together pass the concurrency limiter", func(t *testing.T) {
		r := newRig(t)
		c := r.on(&metered{Store: r.mem, acquireTakes: time.Millisecond}, Config{MaxInFlight: 2})
		names := slotNames("job", 10)
		holder := r.crowd(bySlot(len(names)), names...)
		time.AfterFunc(100*time.Millisecond, func() { assert.NoError(t, holder.Unlock()) })

		var callers sync.WaitGroup
		for _, name := range names {
			callers.Go(func() { assert.NoError(t, c.Do(t.Context(), name, workFor(0), WithWait(beforePoll))) })
		}
		callers.Wait()
	})
}

// recheckRig has a process that is not next in line for a held lock.
type recheckRig struct {
	*rig
	way    wayToWait
	store  *metered
	client *Client
	holder Guards
	first  int64 // the number of requests with which a wait begins
}

// onNameAndSet runs a test for a name, and for a set of that one name.
func onNameAndSet(t *testing.T, name string, test func(*testing.T, *recheckRig)) {
	t.Helper()
	for kind, r := range map[string]*recheckRig{"name": {way: byName("job"), first: 1}, "set": {way: bySlot(1), first: 2}} {
		bubble(t, name+"/"+kind, func(t *testing.T) {
			r.rig = newRig(t)
			r.store = &metered{Store: r.mem}
			r.client = r.on(r.store, Config{})
			r.holder = r.crowd(r.way, "job")
			test(t, r)
		})
	}
}

func (r *recheckRig) wait(d time.Duration) error { return r.way(r.t.Context(), r.client, WithWait(d)) }

// waitAside starts a wait, and returns a function that returns its result.
func (r *recheckRig) waitAside(d time.Duration) func() error {
	result := make(chan error, 1)
	go func() { result <- r.wait(d) }()
	synctest.Wait()
	return func() error { return <-result }
}

// extra returns the number of requests since those with which the first wait began.
func (r *recheckRig) extra() int { return int(r.store.requests.Load() - r.first) }

func TestRecheckHappensOnce(t *testing.T) {
	onNameAndSet(t, "callers that give up one after another share it", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(1200 * time.Millisecond)
		second := r.waitAside(1400 * time.Millisecond)
		third := r.waitAside(1800 * time.Millisecond)
		r.sleepUntil(1100 * time.Millisecond)
		polled := r.extra()

		require.ErrorIs(t, first(), ErrHeld)
		require.ErrorIs(t, second(), ErrHeld)
		require.ErrorIs(t, third(), ErrHeld)
		assert.Equal(t, 1800*time.Millisecond, r.at())
		assert.Equal(t, polled+1, r.extra())
	})

	onNameAndSet(t, "a process that had no callers rechecks again", func(t *testing.T, r *recheckRig) {
		require.ErrorIs(t, r.wait(beforePoll), ErrHeld)
		assert.Equal(t, 1, r.extra())
		time.AfterFunc(100*time.Millisecond, func() { assert.NoError(t, r.holder.Unlock()) })
		require.NoError(t, r.wait(beforePoll))
	})

	onNameAndSet(t, "a caller that has joined later still gets a request of its own", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(200 * time.Millisecond)
		time.AfterFunc(300*time.Millisecond, func() { assert.NoError(t, r.holder.Unlock()) })
		require.NoError(t, r.wait(beforePoll))
		require.ErrorIs(t, first(), ErrHeld)
	})

	onNameAndSet(t, "the next poll is neither later nor earlier", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(beforePoll)
		time.AfterFunc(900*time.Millisecond, func() { assert.NoError(t, r.holder.Unlock()) })
		require.NoError(t, r.wait(time.Minute))
		assert.Equal(t, time.Second, r.at())
		require.ErrorIs(t, first(), ErrHeld)
	})

	onNameAndSet(t, "the polls of other processes are not postponed", func(t *testing.T, r *recheckRig) {
		lastPoll := func() time.Time {
			synctest.Wait()
			next, err := r.mem.NextInLine(t.Context(), []string{"job"})
			require.NoError(t, err)
			return next["job"].Renewed
		}
		first := r.waitAside(200 * time.Millisecond)
		second := r.waitAside(beforePoll)
		planned := lastPoll()

		require.ErrorIs(t, first(), ErrHeld)
		assert.Equal(t, 1, r.extra())
		assert.Equal(t, planned, lastPoll())
		require.ErrorIs(t, second(), ErrHeld)
	})

	onNameAndSet(t, "it is kept for the caller that would get the grant", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(time.Second + beforePoll)
		require.ErrorIs(t, r.wait(1200*time.Millisecond), ErrHeld)
		require.NoError(t, r.holder.Unlock())
		require.NoError(t, first())
	})

	onNameAndSet(t, "it is not spent on a caller that gets a request anyway", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(time.Millisecond)
		second := r.waitAside(200 * time.Millisecond)
		time.AfterFunc(700*time.Millisecond, func() { assert.NoError(t, r.holder.Unlock()) })
		require.NoError(t, r.wait(beforePoll))
		require.ErrorIs(t, first(), ErrHeld)
		require.ErrorIs(t, second(), ErrHeld)
	})
}

func TestWaitsWithoutARecheck(t *testing.T) {
	onNameAndSet(t, "the refusal is recent", func(t *testing.T, r *recheckRig) {
		require.ErrorIs(t, r.wait(125*time.Millisecond), ErrHeld)
		assert.Zero(t, r.extra())
	})

	onNameAndSet(t, "TryLock", func(t *testing.T, r *recheckRig) {
		r.store.acquireTakes = 200 * time.Millisecond
		r.store.surveyTakes = 200 * time.Millisecond
		require.ErrorIs(t, r.wait(0), ErrHeld)
		assert.EqualValues(t, 1, r.store.requests.Load())
	})

	onNameAndSet(t, "a response would miss the context's deadline", func(t *testing.T, r *recheckRig) {
		r.store.acquireTakes = 20 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), beforePoll+10*time.Millisecond)
		defer cancel()
		err := r.way(ctx, r.client, WithWait(beforePoll))
		require.ErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		assert.Zero(t, r.extra())
	})

	onNameAndSet(t, "a response would miss the grace period", func(t *testing.T, r *recheckRig) {
		r.store.acquireTakes = 1200 * time.Millisecond
		require.ErrorIs(t, r.wait(2*time.Second), ErrHeld)
		assert.Equal(t, 2*time.Second, r.at())
	})

	for name, failure := range map[string]*store.UnavailableError{
		"the last request has failed":  {Err: errDown, RetryAfter: time.Minute},
		"the last request was blocked": {Err: errDown, RetryAfter: time.Minute, Busy: true},
	} {
		onNameAndSet(t, name, func(t *testing.T, r *recheckRig) {
			result := r.waitAside(time.Second + beforePoll)
			r.store.failure.Store(failure)
			require.ErrorIs(t, result(), errDown)
			assert.Equal(t, 1, r.extra(), "only the poll")
		})
	}

	bubble(t, "a survey is in flight", func(t *testing.T) {
		r := newRig(t)
		r.crowd(bySlot(1), "job")
		c := r.on(&metered{Store: r.mem, surveyTakes: 10 * time.Millisecond}, Config{})
		require.ErrorIs(t, bySlot(1)(t.Context(), c, WithWait(1015*time.Millisecond)), ErrHeld)
		assert.Equal(t, 1020*time.Millisecond, r.at(), "two surveys, and the pause between them")
	})

	bubble(t, "the rows of a set were blocked", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: &store.UnavailableError{Err: errDown, Busy: true}})
		c := r.on(struct{ store.Store }{r.faults}, Config{})
		require.ErrorIs(t, bySlot(8)(t.Context(), c, WithWait(beforePoll)), errDown)
		assert.Equal(t, 2*8, r.faults.Calls(faultstore.Acquire), "two rounds, and then a pause of a second")
	})

	for name, test := range map[string]struct{ wait, takes time.Duration }{
		"the concurrency limiter has no room": {beforePoll, beforePoll + 50*time.Millisecond},
		"a poll waits in the limiter already": {1010 * time.Millisecond, 1010 * time.Millisecond},
	} {
		onNameAndSet(t, name, func(t *testing.T, r *recheckRig) {
			r.client = r.rig.client(Config{MaxInFlight: 1})
			result := r.waitAside(test.wait)
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "other", Delay: 5 * time.Second})
			var other sync.WaitGroup
			defer other.Wait()
			other.Go(func() { assert.NoError(t, r.client.Do(t.Context(), "other", workFor(0))) })

			require.ErrorIs(t, result(), ErrHeld)
			assert.Equal(t, test.takes, r.at())
		})
	}
}

func TestRecheckNeedsAQuickStore(t *testing.T) {
	const limit = 75 * time.Millisecond // a quarter of the grace period, with a TTL of one second
	for takes, rechecks := range map[time.Duration]int{limit - 1: 1, limit: 0} {
		onNameAndSet(t, "an Acquire takes "+takes.String(), func(t *testing.T, r *recheckRig) {
			r.store.acquireTakes = takes
			require.ErrorIs(t, r.way(t.Context(), r.client, WithWait(beforePoll), WithTTL(time.Second)), ErrHeld)
			assert.Equal(t, rechecks, r.extra())
		})

		bubble(t, "a survey takes "+takes.String(), func(t *testing.T) {
			r := newRig(t)
			r.crowd(bySlot(1), "job")
			st := &metered{Store: r.mem, acquireTakes: time.Millisecond, surveyTakes: takes}
			err := bySlot(1)(t.Context(), r.on(st, Config{}), WithWait(beforePoll), WithTTL(time.Second))
			require.ErrorIs(t, err, ErrHeld)
			assert.Equal(t, beforePoll+time.Duration(rechecks)*takes, r.at())
		})
	}
}

func TestFailedRecheckLeavesTheRefusal(t *testing.T) {
	onNameAndSet(t, "it fails", func(t *testing.T, r *recheckRig) {
		first := r.waitAside(200 * time.Millisecond)
		second := r.waitAside(beforePoll)
		r.store.failure.Store(&store.UnavailableError{Err: errDown})

		require.ErrorIs(t, first(), ErrHeld)
		assert.Equal(t, 1, r.extra())
		require.ErrorIs(t, second(), errDown, "ordinary requests have failed since")

		r.store.failure.Store(nil)
		require.NoError(t, r.holder.Unlock())
		require.NoError(t, r.wait(time.Minute))
	})

	onNameAndSet(t, "it hangs", func(t *testing.T, r *recheckRig) {
		r.client = r.rig.client(Config{})
		result := r.waitAside(200 * time.Millisecond)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		require.NoError(t, r.holder.Unlock()) // otherwise a set sends no Acquire

		require.ErrorIs(t, result(), ErrHeld)
		assert.Equal(t, 1200*time.Millisecond, r.at())
	})

	// The waits end before, during and after the cleanup of the canceled recheck.
	for wait := 2300 * time.Millisecond; wait < 9*time.Second; wait += 500 * time.Millisecond {
		onNameAndSet(t, "a caller that waits for "+wait.String()+" learns of the outage", func(t *testing.T, r *recheckRig) {
			const hang = 20 * time.Second
			defer time.Sleep(2 * hang) // until the requests have returned
			first := r.waitAside(1200 * time.Millisecond)
			second := r.waitAside(wait)
			r.sleepUntil(1100 * time.Millisecond)
			r.store.stall.Store(int64(hang))

			require.ErrorIs(t, first(), ErrHeld)
			require.ErrorIs(t, second(), ErrUnavailable)

			r.store.stall.Store(0)
			time.Sleep(2 * hang)
			require.ErrorIs(t, r.wait(beforePoll), ErrHeld, "the outage is over")
		})
	}

	bubble(t, "a caller that has never had a response learns of the outage", func(t *testing.T) {
		r := newRig(t)
		r.crowd(byName("job"), "job")
		c := r.client(Config{})
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { assert.ErrorIs(t, byName("job")(t.Context(), c, WithWait(200*time.Millisecond)), ErrHeld) })
		synctest.Wait()

		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		require.ErrorIs(t, byName("job")(t.Context(), c, WithWait(300*time.Millisecond)), ErrUnavailable)
	})
}
