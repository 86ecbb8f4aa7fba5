package leader_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func client(t *testing.T, st store.Store) *mutex.Client {
	locks, err := mutex.New(st, mutex.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
	return locks
}

// campaign starts a candidate, and returns when it leads or waits.
func campaign(t *testing.T, st store.Store, lead func(context.Context) error, opts ...mutex.Option) (stop func()) {
	locks := client(t, st)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, leader.Run(ctx, locks, "job", lead, opts...)) })
	synctest.Wait()
	t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func untilTheEnd(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func depose(t *testing.T, st *memory.Store) {
	row, err := st.Get(t.Context(), "job")
	require.NoError(t, err)
	_, err = st.Break(t.Context(), "job", row.Owner)
	require.NoError(t, err)
}

func TestOneLeadsAfterEachLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		var leaders, terms atomic.Int32
		for range 2 {
			campaign(t, st, func(ctx context.Context) error {
				terms.Add(1)
				assert.EqualValues(t, 1, leaders.Add(1))
				defer leaders.Add(-1)
				return untilTheEnd(ctx)
			}, mutex.WithWait(time.Second))
		}
		for range 9 {
			depose(t, st)
			time.Sleep(13 * time.Second) // a renewal, and a pause that does not grow
			require.EqualValues(t, 1, leaders.Load())
		}
		require.EqualValues(t, 10, terms.Load())
	})
}

func TestPausesGrowWhileTheWorkFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pauses []time.Duration
		ended := time.Now()
		stop := campaign(t, memory.New(), func(context.Context) error {
			if pauses = append(pauses, time.Since(ended)); len(pauses) == 8 {
				time.Sleep(time.Minute)
			}
			ended = time.Now()
			return mutex.ErrMisconfigured // an error of the work never ends Run
		})
		time.Sleep(5 * time.Minute)
		stop()
		for i, most := range []float64{0, 2, 4, 8, 16, 32, 60, 60, 1, 2} {
			assert.InDelta(t, most*3/4, pauses[i].Seconds(), most/4, "pause %d", i)
		}
	})
}

func TestRunEndsIfWaitingCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, began := client(t, memory.New()), time.Now()
		require.ErrorIs(t, leader.Run(t.Context(), locks, "", untilTheEnd), mutex.ErrInvalid)
		require.ErrorIs(t, leader.Run(t.Context(), locks, "job", nil), mutex.ErrInvalid)
		time.AfterFunc(time.Second, func() { assert.NoError(t, locks.Close(context.Background())) })
		require.ErrorIs(t, leader.Run(t.Context(), locks, "job", untilTheEnd), mutex.ErrClosed)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestRunNoticesCloseDuringAPauseAndLogsWhyTheWorkFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		locks, err := mutex.New(memory.New(), mutex.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		began := time.Now()
		time.AfterFunc(10*time.Minute, func() { assert.NoError(t, locks.Close(context.Background())) })
		require.ErrorIs(t, leader.Run(t.Context(), locks, "job", func(context.Context) error { return errors.New("no disk") }), mutex.ErrClosed)
		require.Equal(t, 10*time.Minute, time.Since(began))
		require.Regexp(t, `ERROR .*work has failed" name=job pause=\S+ err="no disk"`, log.String())
	})
}

func TestCandidatesOutlastARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := faultstore.Wrap(memory.New())
		var leaders atomic.Int32
		for _, opts := range [][]mutex.Option{nil, nil, {mutex.WithMinHold(time.Second)}} {
			campaign(t, st, func(ctx context.Context) error {
				leaders.Add(1)
				defer leaders.Add(-1)
				return untilTheEnd(ctx)
			}, opts...)
		}
		st.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.MisconfiguredError{Remedy: "create the table"}})
		time.Sleep(20 * time.Minute)
		require.Zero(t, leaders.Load())
		require.ErrorIs(t, leader.Run(t.Context(), client(t, st), "job", untilTheEnd), mutex.ErrMisconfigured, "for this one it has never worked")
		st.Clear()
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 1, leaders.Load())
	})
}

// observed is a store whose Get takes 10 ms, and can fail.
type observed struct {
	*memory.Store
	reads atomic.Int32
	down  atomic.Bool
}

func (o *observed) Get(ctx context.Context, name string) (store.Lease, error) {
	o.reads.Add(1)
	time.Sleep(10 * time.Millisecond)
	if o.down.Load() {
		return store.Lease{}, errors.New("no route")
	}
	return o.Store.Get(ctx, name)
}

func observe(t *testing.T) (*observed, *leader.Observer) {
	st := &observed{Store: memory.New()}
	observer, err := leader.NewObserver(st, "job")
	require.NoError(t, err)
	return st, observer
}

func TestEachChangeIsYieldedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, observer := observe(t)
		ctx, cancel := context.WithCancel(t.Context())
		var seen []string
		var watching sync.WaitGroup
		watching.Go(func() {
			for term, err := range observer.Changes(ctx) {
				if errors.Is(err, store.ErrUnavailable) {
					term.Note = "unavailable"
				}
				seen = append(seen, term.Note)
			}
		})
		var stop func()
		for _, step := range []func(){
			func() { stop = campaign(t, st, untilTheEnd, mutex.WithMetadata("a")) },
			func() { campaign(t, st, untilTheEnd, mutex.WithMetadata("b"), mutex.WithTTL(time.Hour)) },
			func() { st.down.Store(true) },
			func() { st.down.Store(false) },
			func() { stop() },
			func() { depose(t, st.Store) },
			cancel,
		} {
			time.Sleep(2500 * time.Millisecond)
			step()
		}
		watching.Wait()
		require.Equal(t, []string{"", "a", "unavailable", "a", "b", ""}, seen)
	})
}

func TestChangesEndsWhenItsLoopIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		observer, err := leader.NewObserver(memory.New(), "job")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		for range observer.Changes(ctx) {
			break
		}
		assert.NoError(t, ctx.Err(), "the loop must end before its context does")
	})
}

func TestCallersShareOneRequestASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, observer := observe(t)
		row, err := st.Acquire(t.Context(), store.Claim{Name: "job", Owner: "a/1", TTL: time.Minute, Metadata: "a"})
		require.NoError(t, err)
		hasty, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = observer.Current(hasty)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				for range 100 {
					term, err := observer.Current(t.Context())
					assert.NoError(t, err)
					assert.Equal(t, leader.Term{Owner: "a/1", Since: row.Acquired.UTC(), Note: "a"}, term)
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		callers.Wait()
		time.Sleep(time.Minute)
		require.EqualValues(t, 10, st.reads.Load())
		term, err := observer.Current(t.Context())
		require.NoError(t, err)
		require.Zero(t, term, "the lease has expired")
	})
}

func TestTermsAreEqualInAnyTimeZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := zoned{memory.New()}
		observer, err := leader.NewObserver(st, "job")
		require.NoError(t, err)
		campaign(t, st, untilTheEnd)
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		changes := 0
		for range observer.Changes(ctx) {
			changes++
		}
		require.Equal(t, 1, changes)
	})
}

// zoned is a store that makes a new time.Location for each row, as time.Parse does.
type zoned struct{ *memory.Store }

func (z zoned) Get(ctx context.Context, name string) (store.Lease, error) {
	row, err := z.Store.Get(ctx, name)
	row.Acquired = row.Acquired.In(time.FixedZone("IST", 19800))
	return row, err
}

// replicated is a store with a replica that can be behind or down.
type replicated struct {
	*memory.Store
	behind bool
	down   error
}

func (r *replicated) Confirm(_ context.Context, leases []store.Lease) ([]time.Time, error) {
	if r.behind || r.down != nil {
		return []time.Time{{}}, r.down
	}
	return []time.Time{leases[0].Expires}, nil
}

func TestObserverNamesNoLeaderWhoCannotLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := &replicated{Store: memory.New()}
		_, err := st.Acquire(t.Context(), store.Claim{Name: "job", Owner: "a/1", TTL: time.Minute})
		require.NoError(t, err)
		observer, err := leader.NewObserver(st, "job")
		require.NoError(t, err)
		down := &store.UnavailableError{Err: errors.New("no route")}
		for i, step := range []struct {
			behind    bool
			down, err error
			owner     string
		}{{down: down, err: store.ErrUnavailable}, {behind: true}, {owner: "a/1"}, {down: down, owner: "a/1"}} {
			st.behind, st.down = step.behind, step.down
			term, err := observer.Current(t.Context())
			require.ErrorIs(t, err, step.err, "step %d", i)
			require.Equal(t, step.owner, term.Owner, "step %d", i)
			time.Sleep(time.Second)
		}
	})
}

func TestNewObserverSaysWhatIsWrong(t *testing.T) {
	_, err := leader.NewObserver(memory.New(), "")
	require.ErrorIs(t, err, store.ErrInvalid)
	_, err = leader.NewObserver(struct{ store.Store }{memory.New()}, "job")
	require.ErrorIs(t, err, store.ErrMisconfigured)
}
