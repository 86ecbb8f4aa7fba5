package scenario_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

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
		front := r.callAside(WithWait(0))
		time.Sleep(850 * time.Millisecond)
		duringSurvey := r.callAside(WithWait(0))
		time.Sleep(900 * time.Millisecond)
		duringAcquire := r.callAside(WithWait(0))

		require.NoError(t, front())
		require.ErrorIs(t, duringSurvey(), ErrHeld)
		require.ErrorIs(t, duringAcquire(), ErrHeld)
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

func TestSurplusCallsDoNotPileUpBehindAHungRequest(t *testing.T) {
	for earlier, faults := range map[string]setFaults{
		"a failure": failedRequests["a survey fails"],
		"a timeout": hungRequests["an Acquire hangs"], // the next request is then expected to be slow too
	} {
		for name, hang := range hungRequests {
			onKeeper(t, "after "+earlier+", "+name, func(t *testing.T, r *keeperRig) {
				r.inject(faults)
				require.ErrorIs(t, r.callAside(WithWait(0))(), ErrUnavailable)
				time.Sleep(time.Minute)

				r.inject(hang)
				front := r.callAside(WithWait(0))
				early := r.callAside(WithWait(0))
				time.Sleep(time.Second + 2*setLatency)

				began := time.Now()
				require.ErrorIs(t, r.callAside(WithWait(0))(), ErrUnavailable)
				require.ErrorIs(t, early(), ErrUnavailable)
				assert.Zero(t, time.Since(began))
				require.ErrorIs(t, front(), ErrUnavailable)
			})
		}
	}
}

func TestSurplusCallsDoNotPileUpBehindTheLimiter(t *testing.T) {
	// limited returns a semaphore of two slots that keeps one of them, and whose last request has failed. Its client allows
	// one request in flight, and a request for another name occupies that place for the given time.
	limited := func(t *testing.T, occupied time.Duration) *keeperRig {
		r := &keeperRig{rig: newRig(t)}
		r.store = &setStore{Store: r.mem}
		r.heal()
		client := r.on(r.store, Config{MaxInFlight: 1})
		r.slots = client.Counted("job", 2)
		r.keepSlot()
		r.suffer(failedRequests["a survey fails"])

		r.inject(setFaults{acquire: func(context.Context) error { time.Sleep(occupied); return nil }})
		var other sync.WaitGroup
		other.Go(func() { assert.NoError(t, client.Do(context.Background(), "other", workFor(0))) })
		t.Cleanup(other.Wait)
		time.Sleep(2 * setLatency)
		r.heal()
		return r
	}

	bubble(t, "a long wait in the limiter", func(t *testing.T) {
		r := limited(t, 5*time.Second)
		front := r.callAside()
		early := r.callAside(WithWait(0))
		time.Sleep(time.Second)

		began := time.Now()
		for _, err := range []error{r.callAside(WithWait(0))(), early()} {
			require.ErrorIs(t, err, ErrUnavailable)
			assert.ErrorContains(t, err, "no response yet")
		}
		assert.Zero(t, time.Since(began))
		require.NoError(t, front())
	})

	bubble(t, "a short wait in the limiter", func(t *testing.T) {
		call := limited(t, 20*time.Millisecond).callTwice()
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrHeld)
		assert.Greater(t, call.took, 20*time.Millisecond)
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
