package scenario_test

import (
	"context"
	"errors"
	"maps"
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
)

// watched is a client whose log and failures a test can see, as an operator does.
type watched struct {
	*rig
	recordingTracer
	store    *distant
	locks    *Client
	handle   Handle
	lines    func() []string
	failures atomic.Int64
}

func newWatched(t *testing.T) *watched {
	w := &watched{rig: newRig(t)}
	w.store = w.distant(0)
	cfg := Config{Tracer: w, NoBreaker: true}
	cfg.Logger, w.lines = logged()
	w.locks = w.on(withHandoffs{w.store}, cfg)

	var err error
	w.handle, err = w.locks.Detach(mustLock(t, w.locks, "detached"), time.Hour)
	require.NoError(t, err)
	return w
}

// withHandoffs lets a distant store support handles.
type withHandoffs struct{ *distant }

func (withHandoffs) Passes(store.Store) bool { return true }

func (w *watched) StandbyStart(ctx context.Context, _ string) context.Context { return ctx }

func (w *watched) AttemptFailed(e Event) {
	if errors.Is(e.Err, ErrUnavailable) {
		w.failures.Add(1)
	}
}

// counted returns the number of failures since its last call.
func (w *watched) counted() int64 {
	synctest.Wait()
	return w.failures.Swap(0)
}

// callFor starts a call every 3 s, each with another name, and waits for all of them.
func (w *watched) callFor(d time.Duration, call briefCall) {
	var calls sync.WaitGroup
	for i := range int(d / (3 * time.Second)) {
		calls.Go(func() { _ = call(w.t.Context(), w, nth(i)) })
		time.Sleep(3 * time.Second)
	}
	calls.Wait()
}

func (w *watched) repair() {
	w.faults.Clear()
	w.faults.Free()
}

type briefCall func(ctx context.Context, w *watched, name string) error

var briefly = WithWait(2 * time.Second)

func lockBriefly(ctx context.Context, w *watched, name string) error {
	return w.locks.Do(ctx, name, workFor(0), briefly)
}

func lockOneName(ctx context.Context, w *watched, _ string) error { return lockBriefly(ctx, w, "one") }

func borrowBriefly(ctx context.Context, w *watched, _ string) error {
	g, err := w.locks.Borrow(ctx, w.handle, briefly)
	return errors.Join(err, g.Unlock())
}

func hangingUpAfter(d time.Duration, call briefCall) briefCall {
	return func(ctx context.Context, w *watched, name string) error {
		ctx, cancel := context.WithCancel(ctx)
		defer time.AfterFunc(d, cancel).Stop()
		return call(ctx, w, name)
	}
}

var briefCalls = map[string]briefCall{
	"WithWait":              lockBriefly,
	"one name":              lockOneName,
	"a hang-up":             hangingUpAfter(time.Millisecond, lockBriefly),
	"Borrow":                borrowBriefly,
	"Borrow with a hang-up": hangingUpAfter(500*time.Millisecond, borrowBriefly),
	"a deadline": func(ctx context.Context, w *watched, name string) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return w.locks.Do(ctx, name, workFor(0))
	},
	"a semaphore": func(ctx context.Context, w *watched, _ string) error {
		return w.locks.Counted("one", 20).Do(ctx, workFor(0), briefly)
	},
	"a writer": func(ctx context.Context, w *watched, name string) error {
		return w.locks.RWLock(name, 2).Write(ctx, workFor(0), briefly)
	},
}

var (
	hangFault = faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true}
	busyFault = faultstore.Fault{Ops: faultstore.Acquire, Fail: &UnavailableError{Busy: true, Err: errors.New("lock timeout")}}
	downFault = faultstore.Fault{Ops: faultstore.Acquire, Fail: downError(errDown)}
)

func TestOutageIsReportedHoweverBrieflyCallersWait(t *testing.T) {
	faults := map[string]faultstore.Fault{"does not respond": hangFault, "lock timeout": busyFault, "refused": downFault}
	for cause, fault := range faults {
		for name, call := range briefCalls {
			bubble(t, cause+", "+name, func(t *testing.T) {
				w := newWatched(t)
				w.faults.Add(fault)
				for i, d := range []time.Duration{12 * time.Second, 75 * time.Second} {
					w.callFor(d, call)
					require.Positive(t, w.counted())
					require.Len(t, w.lines(), i+1)
					require.Regexp(t, "WARN .*locks cannot be taken", w.lines()[i])
				}
				require.Contains(t, w.lines()[0], cause)

				w.repair()
				w.callFor(15*time.Second, call)
				require.Len(t, w.lines(), 3)
				require.Contains(t, w.lines()[2], "locks can be taken again")
			})
		}
	}
}

func TestBorrowReportsTheStoresOwnError(t *testing.T) {
	for _, err := range []error{&MisconfiguredError{Remedy: "create the table"}, downError(ErrNotConfirmed)} {
		bubble(t, err.Error(), func(t *testing.T) {
			w := newWatched(t)
			w.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: err})
			w.callFor(12*time.Second, borrowBriefly)
			require.Len(t, w.lines(), 1)
			require.Contains(t, w.lines()[0], err.Error())
		})
	}
}

func TestWorkingStoreIsNotReported(t *testing.T) {
	calls := maps.Clone(briefCalls)
	calls["Borrow that leaves at once"] = hangingUpAfter(time.Millisecond, borrowBriefly)
	calls["a semaphore without a wait"] = func(ctx context.Context, w *watched, _ string) error {
		return w.locks.Counted("one", 20).Do(ctx, workFor(0), WithWait(0))
	}
	stallBriefly := func(fault faultstore.Fault) func(*watched) {
		return func(w *watched) {
			for _, at := range []time.Duration{2 * time.Second, 20 * time.Second} {
				time.AfterFunc(at, func() { w.faults.Add(fault) })
				time.AfterFunc(at+4500*time.Millisecond, w.repair)
			}
		}
	}
	holdAll := func(w *watched) {
		rival := w.healthy(Config{})
		all, err := rival.LockAll(w.t.Context(), slotNames("one", 20))
		require.NoError(w.t, err)
		borrowed, err := rival.Borrow(w.t.Context(), w.handle)
		require.NoError(w.t, err)
		w.t.Cleanup(func() { require.NoError(w.t, errors.Join(all.Unlock(), borrowed.Unlock())) })
	}

	for situation, begin := range map[string]func(*watched){
		"distance":     func(w *watched) { w.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 200 * time.Millisecond}) },
		"contention":   holdAll,
		"brief hangs":  stallBriefly(hangFault),
		"brief blocks": stallBriefly(busyFault),
		"contention and brief blocks": func(w *watched) {
			holdAll(w)
			stallBriefly(faultstore.Fault{Ops: faultstore.Acquire | faultstore.Renew, Fail: busyFault.Fail})(w)
		},
		"contention, and some reads are blocked": func(w *watched) {
			holdAll(w)
			w.store.fail = func(context.Context) error {
				if w.at()%(15*time.Second) == 0 {
					return busyFault.Fail
				}
				return nil
			}
		},
	} {
		for name, call := range calls {
			bubble(t, situation+", "+name, func(t *testing.T) {
				w := newWatched(t)
				begin(w)
				w.callFor(36*time.Second, call)
				require.Zero(t, w.counted())
				require.NotRegexp(t, "locks can", w.lines())
			})
		}
	}
}

func TestOneBlockedRowIsCountedOnlyIfNothingElseWorks(t *testing.T) {
	for name, fault := range map[string]faultstore.Fault{"it hangs": hangFault, "it is busy": busyFault} {
		fault.Name = "one"
		bubble(t, name+" beside rare grants", func(t *testing.T) {
			w := newWatched(t)
			w.faults.Add(fault)
			w.callFor(3*time.Second, lockOneName)
			time.Sleep(time.Second) // the request is canceled a little after its caller has left
			for range 2 {
				require.NoError(t, lockBriefly(t.Context(), w, "other"))
				w.callFor(15*time.Second, lockOneName)
			}
			require.Zero(t, w.counted())

			w.callFor(time.Minute, lockOneName)
			require.Positive(t, w.counted())
		})
		bubble(t, name+" beside renewals", func(t *testing.T) {
			w := newWatched(t)
			defer mustLock(t, w.locks, "other", WithTTL(6*time.Second)).Unlock()
			w.faults.Add(fault)
			w.callFor(30*time.Second, lockOneName)
			require.Zero(t, w.counted())
		})
		bubble(t, name+" for a second time", func(t *testing.T) {
			w := newWatched(t)
			for range 2 {
				w.faults.Add(fault)
				w.callFor(12*time.Second, lockOneName)
				require.Positive(t, w.counted())
				w.repair()
				w.callFor(6*time.Second, lockOneName)
			}
		})
	}
}

func TestBlockedStandbyIsLoggedWhileOtherNamesAreGranted(t *testing.T) {
	bubble(t, "a frozen leader blocks the row", func(t *testing.T) {
		w := newWatched(t)
		w.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "scheduler", Fail: busyFault.Fail})
		var standby sync.WaitGroup
		standby.Go(func() { assert.NoError(t, w.locks.Do(t.Context(), "scheduler", workFor(0), WithStandby())) })
		serveFor := func(d time.Duration) {
			for range d / time.Second {
				require.NoError(t, lockBriefly(t.Context(), w, "order"))
				time.Sleep(time.Second)
			}
		}

		serveFor(4 * time.Second)
		require.NotRegexp(t, "locks can", w.lines(), "a slow commit lasts as long")

		serveFor(30 * time.Second)
		require.Len(t, w.lines(), 1)
		require.Regexp(t, `WARN .*locks cannot be taken" name=scheduler .*lock timeout`, w.lines()[0])

		serveFor(time.Minute)
		require.Len(t, w.lines(), 2)
		require.NotRegexp(t, "taken again", w.lines())
		require.Zero(t, w.counted(), "one row is no outage")

		w.repair()
		standby.Wait()
		synctest.Wait()
		require.Len(t, w.lines(), 3)
		require.Contains(t, w.lines()[2], "locks can be taken again")
	})
}

func TestSeveralBlockedRowsAreNotCountedBesideGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		for i := range 4 {
			w.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: nth(i), Fail: busyFault.Fail})
		}
		w.callFor(12*time.Second, lockBriefly)
		require.Positive(t, w.counted(), "so far, the whole table may be blocked")

		require.NoError(t, lockBriefly(t.Context(), w, "other"))
		w.callFor(12*time.Second, lockBriefly)
		require.Zero(t, w.counted())

		w.faults.Add(busyFault)
		w.callFor(3*time.Second, lockOneName)
		require.Positive(t, w.counted(), "a further name is blocked")
	})
}

func TestRefusalsAndRenewalsDoNotHideAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		defer mustLock(t, w.locks, "renewed", WithTTL(6*time.Second)).Unlock()
		defer mustLock(t, w.healthy(Config{}), "one").Unlock()
		w.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "one"}) // exempts the name from the next fault
		w.faults.Add(busyFault)
		both := func(ctx context.Context, w *watched, name string) error {
			return errors.Join(lockBriefly(ctx, w, name), lockOneName(ctx, w, name))
		}

		// The second round repeats the names of the first, and the last has more names than the client remembers.
		for _, d := range []time.Duration{12 * time.Second, 12 * time.Second, 2 * time.Minute} {
			w.callFor(d, both)
			require.Positive(t, w.counted())
			require.NotRegexp(t, "taken again", w.lines())
		}

		time.Sleep(3 * time.Minute)
		w.callFor(3*time.Second, lockOneName)
		require.Regexp(t, "taken again", w.lines(), "nothing has failed for a long time")
	})
}

func TestOnlyErrorsOfTheCurrentOutageAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		failOnce := downFault
		failOnce.Times = 1
		for range 2 {
			w.faults.Add(failOnce)
			require.NoError(t, lockBriefly(t.Context(), w, "one"))
		}
		require.Empty(t, w.lines())

		w.faults.Add(hangFault)
		w.callFor(12*time.Second, lockBriefly)
		require.NotContains(t, w.lines()[0], errDown.Error())

		w.faults.Clear()
		w.faults.Add(failOnce)
		w.faults.Add(hangFault)
		w.callFor(time.Minute, lockBriefly)
		require.Contains(t, w.lines()[1], errDown.Error())
	})
}

func TestStallIsReportedAfterFiveSeconds(t *testing.T) {
	lock := func(w *watched, wait time.Duration) {
		_, err := w.locks.Lock(w.t.Context(), "one", WithWait(wait))
		require.Error(w.t, err)
		time.Sleep(time.Second) // the request is canceled a little after its caller has left
	}
	for name, c := range map[string]struct {
		calls func(*watched)
		cause string // empty if nothing is reported
	}{
		"one long wait": {func(w *watched) { lock(w, 5*time.Second) }, "does not respond"},
		"one timeout":   {func(w *watched) { lock(w, 0) }, "timed out.*does not respond"},
		"after a lock timeout": {func(w *watched) {
			w.repair()
			w.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: busyFault.Fail, Times: 1})
			w.faults.Add(hangFault)
			lock(w, 5*time.Second)
		}, "does not respond.*an earlier attempt.*lock timeout"},
		"two short waits, far apart": {func(w *watched) {
			lock(w, time.Second)
			time.Sleep(3 * time.Minute)
			lock(w, time.Second)
		}, ""},
		"two short waits, two minutes apart": {func(w *watched) {
			lock(w, time.Second)
			time.Sleep(2 * time.Minute)
			lock(w, time.Second)
		}, "does not respond"},
		"Close": {func(w *watched) {
			var closing sync.WaitGroup
			defer closing.Wait()
			closing.Go(func() {
				time.Sleep(6 * time.Second)
				_ = w.locks.Close(w.t.Context())
			})
			lock(w, time.Minute)
		}, ""},
	} {
		bubble(t, name, func(t *testing.T) {
			w := newWatched(t)
			w.faults.Add(hangFault)
			c.calls(w)

			if c.cause == "" {
				require.Zero(t, w.counted())
				require.Empty(t, w.lines())
				return
			}
			require.EqualValues(t, 1, w.counted())
			require.Regexp(t, "WARN .*locks cannot be taken.*"+c.cause, w.lines())
		})
	}
}
