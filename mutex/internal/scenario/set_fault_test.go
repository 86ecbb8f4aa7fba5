package scenario_test

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// setFault decides what becomes of a request. It returns nil to let the request through.
type setFault func(context.Context) error

func failsWith(err error) setFault { return func(context.Context) error { return err } }

func hangsUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return unclearError(ctx.Err())
}

// setFaults has the fault of each kind of request, or nil. Renewals always work, so a slot can be kept through any fault.
type setFaults struct{ survey, acquire, release setFault }

const setLatency = 2 * time.Millisecond

// setStore is a store with the latency setLatency, whose faults a test can change.
type setStore struct {
	*memory.Store
	faults atomic.Pointer[setFaults]
	hits   atomic.Int64
}

func (s *setStore) request(ctx context.Context, fault setFault) error {
	time.Sleep(setLatency)
	if fault == nil {
		return nil
	}
	s.hits.Add(1)
	return fault(ctx)
}

func (s *setStore) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := s.request(ctx, s.faults.Load().survey); err != nil {
		return store.Survey{}, err
	}
	return s.Store.Survey(ctx, names)
}

func (s *setStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := s.request(ctx, s.faults.Load().acquire); err != nil {
		return store.Lease{}, err
	}
	return s.Store.Acquire(ctx, c)
}

func (s *setStore) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if err := s.request(ctx, s.faults.Load().release); err != nil {
		return nil, err
	}
	return s.Store.Release(ctx, claims)
}

// keeperRig is a process with a semaphore. In [onKeeper], it keeps all but one of the slots.
type keeperRig struct {
	*rig
	store *setStore
	slots *Set
	size  int
	kept  *Guard // one of the slots
}

// onKeeper runs f for a small and a large semaphore.
func onKeeper(t *testing.T, name string, f func(*testing.T, *keeperRig)) {
	t.Helper()
	for _, slots := range []int{2, 17} {
		bubble(t, fmt.Sprintf("%s/%d slots", name, slots), func(t *testing.T) {
			r := &keeperRig{rig: newRig(t), size: slots}
			r.store = &setStore{Store: r.mem}
			r.heal()
			r.slots = r.on(r.store, Config{}).Counted("job", slots)
			for range slots - 1 {
				g, err := r.slots.Lock(t.Context())
				require.NoError(t, err)
				defer g.Unlock()
				r.kept = g
			}
			time.Sleep(time.Minute)

			defer r.heal()
			f(t, r)
		})
	}
}

func (r *keeperRig) inject(faults setFaults) { r.store.faults.Store(&faults) }
func (r *keeperRig) heal()                   { r.inject(setFaults{}) }

// giveUpAfter makes a call whose context ends after d.
func (r *keeperRig) giveUpAfter(d time.Duration) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	defer cancel()
	return r.slots.Do(ctx, workFor(0))
}

// suffer lets one call give up during a fault, and ends the fault when that call's requests have ended.
func (r *keeperRig) suffer(faults setFaults) {
	r.inject(faults)
	require.Error(r.t, r.giveUpAfter(200*time.Millisecond))
	time.Sleep(2 * time.Second)
	require.Positive(r.t, r.store.hits.Load())
	r.heal()
}

// callAside starts a call, and returns a function that waits for its result.
func (r *keeperRig) callAside(opts ...Option) func() error {
	result := make(chan error, 1)
	go func() { result <- r.slots.Do(context.Background(), workFor(time.Second), opts...) }()
	synctest.Wait()
	return func() error { return <-result }
}

// surplusCall is the outcome of a call that cannot get a slot, because the call in front of it takes the last one.
type surplusCall struct {
	err   error
	took  time.Duration
	front error // the result of the call in front
}

func (r *keeperRig) callTwice() surplusCall {
	front := r.callAside(WithWait(0))
	began := time.Now()
	_, err := r.slots.TryLock(r.t.Context())
	took := time.Since(began)
	return surplusCall{err: err, took: took, front: front()}
}

var (
	failedRequests = map[string]setFaults{
		"a survey fails":         {survey: failsWith(downError(errDown))},
		"an Acquire fails":       {acquire: failsWith(downError(errDown))},
		"a response is lost":     {acquire: failsWith(unclearError(io.EOF))},
		"a row is locked":        {acquire: failsWith(&store.UnavailableError{Op: "test", Busy: true, Err: errDown})},
		"the table is missing":   {acquire: failsWith(&store.MisconfiguredError{Remedy: "create the table"})},
		"an Acquire is rejected": {acquire: failsWith(ErrInvalid)},
	}
	hungRequests = map[string]setFaults{
		"a survey hangs":   {survey: hangsUntilCanceled},
		"an Acquire hangs": {acquire: hangsUntilCanceled},
	}
)

func TestSetReportsNoFailureThatIsOver(t *testing.T) {
	for name, faults := range failedRequests {
		onKeeper(t, name+"/a surplus call waits for one response", func(t *testing.T, r *keeperRig) {
			r.suffer(faults)
			time.Sleep(10 * time.Minute)

			call := r.callTwice()
			require.NoError(t, call.front)
			require.ErrorIs(t, call.err, ErrHeld)
			assert.Equal(t, 2*setLatency, call.took, "a survey and an Acquire")

			time.Sleep(time.Minute)
			call = r.callTwice()
			require.ErrorIs(t, call.err, ErrHeld)
			assert.Zero(t, call.took)
		})

		onKeeper(t, name+"/a call ends before its response", func(t *testing.T, r *keeperRig) {
			r.suffer(faults)
			time.Sleep(10 * time.Minute)

			err := r.giveUpAfter(setLatency / 2)
			require.ErrorIs(t, err, ErrUnavailable)
			assert.ErrorContains(t, err, "no response yet")
		})
	}

	down := failedRequests["a survey fails"]

	onKeeper(t, "the failure has only just ended", func(t *testing.T, r *keeperRig) {
		r.inject(down)
		require.ErrorIs(t, r.callAside(WithWait(0))(), errDown)
		r.heal()

		call := r.callTwice()
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrHeld)
	})

	onKeeper(t, "the store is slow", func(t *testing.T, r *keeperRig) {
		r.suffer(down)
		slow := func(context.Context) error { time.Sleep(900 * time.Millisecond); return nil }
		r.inject(setFaults{survey: slow, acquire: slow})

		call := r.callTwice()
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrHeld)
	})

	onKeeper(t, "a grant has arrived after its caller left", func(t *testing.T, r *keeperRig) {
		r.suffer(down)
		require.Error(t, r.giveUpAfter(3*setLatency/2))
		time.Sleep(time.Minute)

		call := r.callTwice()
		require.ErrorIs(t, call.err, ErrHeld)
		assert.Zero(t, call.took)
	})

	onKeeper(t, "the only free slot is one that the process has not released yet", func(t *testing.T, r *keeperRig) {
		r.suffer(down)
		other, err := r.healthy(Config{}).Counted("job", r.size).Lock(t.Context())
		require.NoError(t, err)
		defer other.Unlock()
		_, err = r.mem.Release(t.Context(), []store.Claim{{Name: r.kept.Name(), Owner: r.kept.Owner()}})
		require.NoError(t, err)

		require.ErrorIs(t, r.callAside(WithWait(0))(), ErrHeld)
	})

	onKeeper(t, "a survey has failed while the process held all slots", func(t *testing.T, r *keeperRig) {
		waiting := make(chan error, 1)
		r.inject(setFaults{acquire: func(context.Context) error {
			// While the last slot is being granted, a second caller causes a survey.
			r.inject(setFaults{survey: hangsUntilCanceled})
			time.Sleep(100 * time.Millisecond)
			go func() { waiting <- r.slots.Do(t.Context(), workFor(time.Second)) }()
			synctest.Wait()
			return nil
		}})
		last, err := r.slots.TryLock(t.Context())
		require.NoError(t, err)
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 2, r.store.hits.Load())
		r.heal()

		require.NoError(t, last.Unlock())
		_, err = r.slots.TryLock(t.Context())
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, <-waiting)
	})
}

func TestSetRefusesAtOnceAfterACanceledRequest(t *testing.T) {
	for name, faults := range hungRequests {
		onKeeper(t, name+"/the store has recovered", func(t *testing.T, r *keeperRig) {
			r.suffer(faults)

			call := r.callTwice()
			require.NoError(t, call.front)
			require.ErrorIs(t, call.err, ErrHeld)
			assert.Zero(t, call.took)
		})

		onKeeper(t, name+"/the store hangs again", func(t *testing.T, r *keeperRig) {
			r.suffer(faults)
			time.Sleep(10 * time.Minute)
			r.inject(faults)

			call := r.callTwice()
			require.ErrorIs(t, call.front, ErrUnavailable)
			require.ErrorIs(t, call.err, ErrHeld)
			assert.Zero(t, call.took)
		})
	}
}

func TestSetReportsAFaultThatLasts(t *testing.T) {
	for name, faults := range failedRequests {
		onKeeper(t, name, func(t *testing.T, r *keeperRig) {
			r.suffer(faults)
			time.Sleep(10 * time.Minute)
			r.inject(faults)

			call := r.callTwice()
			require.Error(t, call.front)
			assert.NotErrorIs(t, call.front, ErrHeld)
			assert.EqualError(t, call.err, call.front.Error())
		})
	}

	onKeeper(t, "a call ends during the backoff", func(t *testing.T, r *keeperRig) {
		r.inject(failedRequests["a survey fails"])
		require.ErrorIs(t, r.callAside(WithWait(0))(), errDown)
		require.ErrorIs(t, r.giveUpAfter(setLatency/2), errDown)
	})

	onKeeper(t, "a call finds a survey that hangs", func(t *testing.T, r *keeperRig) {
		r.inject(hungRequests["a survey hangs"])
		require.ErrorIs(t, r.callAside(WithWait(time.Millisecond))(), ErrUnavailable)
		require.ErrorIs(t, r.giveUpAfter(setLatency/2), ErrUnavailable)
	})

	onKeeper(t, "surplus calls do not pile up behind a request that hangs", func(t *testing.T, r *keeperRig) {
		r.suffer(failedRequests["a survey fails"])
		r.inject(setFaults{survey: hangsUntilCanceled, acquire: hangsUntilCanceled})
		front := r.callAside(WithWait(0))
		early := r.callAside(WithWait(0))
		time.Sleep(time.Second)

		began := time.Now()
		require.ErrorIs(t, r.callAside(WithWait(0))(), ErrUnavailable)
		require.ErrorIs(t, early(), ErrUnavailable)
		assert.Zero(t, time.Since(began))
		require.ErrorIs(t, front(), ErrUnavailable)
	})

	onKeeper(t, "only the surveys succeed", func(t *testing.T, r *keeperRig) {
		r.inject(failedRequests["an Acquire fails"])
		require.ErrorIs(t, r.callAside(WithWait(0))(), errDown)

		// Each call leaves before the response to its survey.
		for _, pause := range []time.Duration{setLatency, time.Minute, time.Minute} {
			time.Sleep(pause)
			require.ErrorIs(t, r.giveUpAfter(setLatency/2), ErrUnavailable)
		}
	})

	onKeeper(t, "a call arrives during the cleanup of a canceled request", func(t *testing.T, r *keeperRig) {
		r.inject(setFaults{acquire: hangsUntilCanceled, release: hangsUntilCanceled})
		require.Error(t, r.giveUpAfter(200*time.Millisecond))
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 2, r.store.hits.Load())

		r.inject(hungRequests["a survey hangs"])
		require.ErrorIs(t, r.giveUpAfter(200*time.Millisecond), ErrUnavailable)
	})
}

// allReserved is a store whose surveys find each name reserved for a waiter, but none held.
type allReserved struct{ *setStore }

func (allReserved) Survey(context.Context, []string) (store.Survey, error) {
	return store.Survey{}, nil
}

func TestSetNamesNoHolderThatItDoesNotKnow(t *testing.T) {
	bubble(t, "a survey has found neither a free name nor a holder", func(t *testing.T) {
		r := &keeperRig{rig: newRig(t)}
		r.store = &setStore{Store: r.mem}
		r.inject(hungRequests["an Acquire hangs"])
		r.slots = r.on(allReserved{r.store}, Config{}).Counted("job", 2)

		require.ErrorIs(t, r.giveUpAfter(100*time.Millisecond), ErrUnavailable)
		assert.Positive(t, r.store.hits.Load())
	})

	bubble(t, "the holder has left during a fault, and the process has no slot", func(t *testing.T) {
		r := &keeperRig{rig: newRig(t)}
		r.store = &setStore{Store: r.mem}
		r.heal()
		r.slots = r.on(r.store, Config{}).Counted("job", 1)
		holder := mustLock(t, r.healthy(Config{}), "job")
		require.ErrorIs(t, r.callAside(WithWait(0))(), ErrHeld)

		r.inject(failedRequests["a survey fails"])
		require.ErrorIs(t, r.callAside(WithWait(0))(), errDown)
		require.NoError(t, holder.Unlock())
		r.heal()
		time.Sleep(100 * time.Millisecond) // the backoff ends, but the queue lingers for 500 ms

		require.ErrorIs(t, r.giveUpAfter(3*setLatency/2), errDown, "the queue still knows the fault")
		time.Sleep(10 * setLatency) // the grant arrives too late, and is released

		err := r.giveUpAfter(setLatency / 2) // before any response
		require.ErrorIs(t, err, ErrUnavailable)
		assert.NotErrorIs(t, err, ErrHeld)
	})
}
