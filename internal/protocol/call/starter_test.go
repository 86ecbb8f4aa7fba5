package call_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	"github.com/aaravsoft/leasehold/store"
)

// collecting is a store with a starter that only collects the calls, so that the test can end them.
type collecting struct {
	store.Store
	call.StarterField
	calls chan *call.Acquisition
}

func newCollecting() *collecting {
	s := &collecting{calls: make(chan *call.Acquisition, 1000)}
	s.StarterField = call.NewStarterField(s, func() call.Starter {
		return call.Starter{StartAcquire: func(c *call.Acquisition) { s.calls <- c }}
	})
	return s
}

// outcomes is a receiver that delivers the error of each outcome.
type outcomes struct{ done, late chan error }

func newOutcomes() outcomes { return outcomes{make(chan error, 1000), make(chan error, 1000)} }

func (o outcomes) Done(_ store.Lease, err error) { o.done <- err }
func (o outcomes) Late(_ store.Lease, err error) { o.late <- err }

var grant = store.Lease{Name: claim.Name, Owner: claim.Owner, Token: 3}

func TestCallsOfAStarterNeedNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, got := newCollecting(), newOutcomes()
		calls, before := call.New(st), goroutines.Bubble()
		for range 100 {
			calls.StartAcquire(limit, claim, got)
		}
		assert.Equal(t, before, goroutines.Bubble())
		for range 100 {
			(<-st.calls).Succeed(grant)
			require.Len(t, got.done, 1, "the goroutine that has the response delivers it")
			require.NoError(t, <-got.done)
		}
	})
}

type refusing struct{ *collecting }

func (refusing) Acquire(context.Context, store.Claim) (store.Lease, error) {
	return store.Lease{}, store.ErrHeld
}

func TestWrapperDoesNotInheritTheStarter(t *testing.T) {
	for _, wrapper := range []store.Store{refusing{newCollecting()}, &refusing{newCollecting()}, refusing{nil}, &refusing{nil}} {
		_, err := call.New(wrapper).Acquire(t.Context(), limit, claim, nil)
		require.ErrorIs(t, err, store.ErrHeld)
	}
}

func TestStarterThatRespondsLate(t *testing.T) {
	for name, tt := range map[string]struct {
		cancel bool
		after  time.Duration
		want   error
	}{
		"the timeout is reached": {after: limit, want: store.ErrLimit},
		"the caller cancels":     {cancel: true, after: 25 * time.Millisecond, want: context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st, got, began := newCollecting(), newOutcomes(), time.Now()
				c := call.New(st).StartAcquire(limit, claim, got)
				if tt.cancel {
					c.Cancel()
				}
				err := <-got.done
				assert.Equal(t, tt.after, time.Since(began))
				require.ErrorIs(t, err, call.ErrHung)
				require.ErrorIs(t, err, store.ErrUnclear)
				require.ErrorIs(t, err, tt.want)
				require.Error(t, c.Context().Err(), "a context that is created late is canceled too")

				(<-st.calls).Succeed(grant)
				require.NoError(t, <-got.late)
				assert.Empty(t, got.done)
			})
		})
	}
}

func TestCallThatIsWithdrawnWasNotSent(t *testing.T) {
	for _, canceledFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			st, got := newCollecting(), newOutcomes()
			c := call.New(st).StartAcquire(limit, claim, got)
			if canceledFirst {
				c.Cancel()
				synctest.Wait()
			}
			c.OnCancel(sync.OnceFunc(func() {
				c.Go(func(context.Context) (store.Lease, error) { return store.Lease{}, &store.UnavailableError{} })
			}))
			c.Cancel()
			err := <-got.done
			require.ErrorIs(t, err, context.Canceled)
			require.NotErrorIs(t, err, store.ErrUnclear)
		})
	}
}

func TestGrantOfAStarterIsChecked(t *testing.T) {
	st, got := newCollecting(), newOutcomes()
	call.New(st).StartAcquire(limit, claim, got).Succeed(store.Lease{Owner: "somebody/else"})
	require.ErrorContains(t, <-got.done, "the store has a bug")
}

// freezable is a user's context whose Value method blocks while frozen is set.
type freezable struct {
	context.Context
	frozen *atomic.Bool
	thaw   chan struct{}
}

func (f freezable) Value(key any) any {
	if f.frozen.Load() {
		<-f.thaw
	}
	return f.Context.Value(key)
}

func TestCompletingACallRunsNoMethodOfTheCallersContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := newCollecting()
		ctx := freezable{t.Context(), new(atomic.Bool), make(chan struct{})}
		go func() { _, _ = call.New(st).Acquire(ctx, limit, claim, nil) }()
		synctest.Wait()
		ctx.frozen.Store(true)
		(<-st.calls).Succeed(grant) // it would deadlock the bubble
		close(ctx.thaw)
	})
}

// A client starts and cancels calls with a mutex held that the receiver needs.
func TestReceiverNeverRunsOnTheGoroutineOfTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unbuffered := outcomes{done: make(chan error)}
		st := &fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { return grant, nil }}
		for _, timeout := range []time.Duration{0, limit} {
			call.New(st).StartAcquire(timeout, claim, ignoringLate{unbuffered}).Cancel()
			<-unbuffered.done
		}
	})
}

type ignoringLate struct{ outcomes }

func (ignoringLate) Late(store.Lease, error) {}

// A call that is canceled at the moment at which it may start must pass its room in the limiter on.
func TestRoomOfACanceledCallGoesToTheNextOne(t *testing.T) {
	for range 100 { // the order of the two events varies
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			var started atomic.Int64
			calls, got := call.New(deaf(free, &started)), newOutcomes()
			fill(t, calls, "acquire")
			first := calls.StartAcquire(limit, claim, got)
			calls.StartAcquire(limit, claim, got)
			first.Cancel()
			free <- struct{}{} // one hung call returns
			synctest.Wait()
			require.EqualValues(t, call.MaxHung+1, started.Load())
		})
	}
}
