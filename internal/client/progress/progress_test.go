package progress_test

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/lease"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// errTimeout has an Op that suggests the wrong conclusion.
var errTimeout = &store.UnavailableError{Op: "commit", Unclear: true, Err: errors.New("no response")}

// failing is a store whose reads and renewals always fail, and whose other calls fail once it is down.
type failing struct {
	*memory.Store
	down atomic.Bool
	fail func(op string) error
}

func (s *failing) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if s.down.Load() {
		return store.Lease{}, s.fail("acquire")
	}
	return s.Store.Acquire(ctx, c)
}

func (s *failing) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if s.down.Load() {
		return nil, s.fail("release")
	}
	return s.Store.Release(ctx, claims)
}

func (s *failing) Renew(context.Context, []store.Claim) ([]store.Result, error) {
	return nil, s.fail("renew")
}

func (s *failing) Get(context.Context, string) (store.Lease, error) {
	return store.Lease{}, s.fail("get")
}

func (s *failing) List(context.Context, string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, s.fail("list")) }
}

func errorOf[T any](_ T, err error) error { return err }

// failures returns the errors of many calls during an outage.
func failures(t *testing.T, fail func(op string) error) map[string]error {
	ctx, st := t.Context(), &failing{Store: memory.New(), fail: fail}
	c, err := mutex.New(st, mutex.Config{NoBreaker: true})
	require.NoError(t, err)
	defer c.Close(ctx)
	g, err := c.Lock(ctx, "held")
	require.NoError(t, err)
	l, err := lease.New(st, "lease", "me", time.Minute)
	require.NoError(t, err)
	require.NoError(t, l.TryAcquire(ctx))
	observer, err := leader.NewObserver(st, "a")
	require.NoError(t, err)

	st.down.Store(true)
	defer st.down.Store(false)
	_, _, holder := c.Holder(ctx, "a")
	errs := map[string]error{
		"Holder": holder, "History": errorOf(c.History(ctx, "a")), "Resume": c.Resume(ctx, "a"),
		"TryLock": errorOf(c.TryLock(ctx, "a")), "Current": errorOf(observer.Current(ctx)),
		"Unlock": g.Unlock(), "Health": c.Health(ctx).Store,
	}
	errs["TryRenew"] = l.TryRenew(ctx)
	errs["TryRelease"] = l.TryRelease(ctx)
	errs["TryAcquire"] = l.TryAcquire(ctx)
	return errs
}

// isRetried reports whether a job that has failed with err runs again.
func isRetried(t *testing.T, err error) bool {
	c, job := mutextest.New(t, mutex.Config{}).Client, func(context.Context) error { return err }
	ran, _ := c.Once(t.Context(), "job", time.Hour, job, mutex.WithReopenOnFailure())
	require.True(t, ran)
	ran, _ = c.Once(t.Context(), "job", time.Hour, job)
	return ran
}

func TestJobKeepsItsRetryUnlessItMayHaveCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for call, err := range failures(t, func(string) error { return errTimeout }) {
			require.ErrorIs(t, err, store.ErrUnavailable, call)
			require.True(t, isRetried(t, err), call)
			require.False(t, isRetried(t, errors.Join(err, errTimeout)), call)
		}
	})
}

func TestStateDoesNotHideTheStoresError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for call, err := range failures(t, func(string) error { return errTimeout }) {
			require.ErrorAs(t, err, new(*store.UnavailableError), call)
			require.ErrorIs(t, err, errTimeout.Err, call)
		}
	})
}

func TestStateOfAnErrorThatNoCallHasMarked(t *testing.T) {
	for op, want := range map[string]struct{ failed, unclear progress.State }{
		"acquire": {progress.Unstated, progress.Unstated},
		"renew":   {progress.Unstated, progress.Started},
		"release": {progress.Started, progress.Started},
		"commit":  {progress.Unstated, progress.Unknown},
		"":        {progress.Unstated, progress.Unknown},
	} {
		require.Equal(t, want.failed, progress.Of(&store.UnavailableError{Op: op}), op)
		require.Equal(t, want.unclear, progress.Of(&store.UnavailableError{Op: op, Unclear: true}), op)
	}
}

func TestErrIsTheDriversError(t *testing.T) {
	for _, unclear := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := failures(t, func(op string) error { return &store.UnavailableError{Op: op, Unclear: unclear, Err: errTimeout.Err} })
			for call, err := range all {
				down, ok := errors.AsType[*store.UnavailableError](err)
				require.True(t, ok, call)
				require.Same(t, errTimeout.Err, down.Err, call)
				require.True(t, isRetried(t, err), call)
			}
		})
	}
}
