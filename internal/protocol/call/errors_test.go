package call_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

var errEngine = &net.AddrError{Err: "the driver's own"}

func classes(err error) (found []error) {
	for _, class := range []error{
		store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound,
	} {
		if errors.Is(err, class) {
			found = append(found, class)
		}
	}
	return found
}

func TestStoreThatBreaksTheContract(t *testing.T) {
	none := func(context.Context, []store.Claim) ([]store.Result, error) { return nil, nil }
	fails := func(err error) *fake {
		return &fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{}, err }}
	}
	for name, tt := range map[string]struct {
		st   *fake
		kind string
	}{
		"panic":                   {&fake{renew: func(context.Context, []store.Claim) ([]store.Result, error) { panic("a bug") }}, "renew"},
		"panic of acquire":        {&fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { panic(io.EOF) }}, "acquire"},
		"Goexit":                  {&fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { runtime.Goexit(); panic(0) }}, "acquire"},
		"no results":              {&fake{renew: none}, "renew"},
		"no results of a release": {&fake{release: none}, "release"},
		"too many results": {&fake{renew: func(context.Context, []store.Claim) ([]store.Result, error) {
			return make([]store.Result, 2), nil
		}}, "renew"},
		"another owner's row as a grant": {&fake{acquire: func(context.Context, store.Claim) (store.Lease, error) {
			return store.Lease{Name: claim.Name, Owner: "other/1", Token: 8}, nil
		}}, "acquire"},
		"no row as a grant":                  {&fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{}, nil }}, "acquire"},
		"a nil refusal":                      {fails((*store.HeldError)(nil)), "acquire"},
		"a nil error":                        {fails((*net.OpError)(nil)), "acquire"},
		"no class":                           {fails(errEngine), "acquire"},
		"a context's error without a reason": {fails(context.Canceled), "acquire"},
		"two classes":                        {fails(&store.UnavailableError{Unclear: true, Err: &store.HeldError{}}), "acquire"},
	} {
		t.Run(name, func(t *testing.T) {
			err := kinds[tt.kind](call.New(tt.st), t.Context(), limit, func(error) { t.Error("late") })
			assert.Equal(t, []error{store.ErrUnavailable}, classes(err))
			require.ErrorIs(t, err, store.ErrUnclear)
			require.NotErrorIs(t, err, context.Canceled)
			require.NotErrorIs(t, err, call.ErrHung)
		})
	}
	t.Run("the panic is reported", func(t *testing.T) {
		err := kinds["acquire"](call.New(&fake{}), t.Context(), limit, nil)
		p, ok := errors.AsType[*call.PanicError](err)
		require.True(t, ok)
		assert.ErrorContains(t, p.Value.(error), "nil pointer")
		assert.Contains(t, string(p.Stack), "call_test.(*fake).Acquire")
	})
	t.Run("an error without a class stays reachable", func(t *testing.T) {
		err := kinds["acquire"](call.New(fails(fmt.Errorf("x: %w", errEngine))), t.Context(), limit, nil)
		require.ErrorIs(t, err, errEngine)
		addr, ok := errors.AsType[*net.AddrError](err)
		require.True(t, ok)
		assert.Same(t, errEngine, addr)
	})
	t.Run("an error of one claim", func(t *testing.T) {
		st := &fake{renew: func(context.Context, []store.Claim) ([]store.Result, error) {
			return []store.Result{
				{Err: errEngine}, {Lease: store.Lease{Owner: claim.Owner}}, {Err: store.ErrLost},
				{Err: (*store.UnavailableError)(nil)}, {Lease: store.Lease{Owner: "other/1"}},
			}, nil
		}}
		results, err := call.New(st).Renew(t.Context(), limit, []store.Claim{claim, claim, claim, claim, claim}, nil)
		require.NoError(t, err)
		for _, bug := range results[3:] {
			assert.Equal(t, []error{store.ErrUnavailable}, classes(bug.Err))
			require.ErrorContains(t, bug.Err, "the store has a bug")
		}
		assert.Equal(t, []error{store.ErrUnavailable}, classes(results[0].Err))
		require.ErrorIs(t, results[0].Err, errEngine)
		require.NoError(t, results[1].Err)
		assert.Equal(t, store.ErrLost, results[2].Err)
	})
}

// Errors with one class, and without a context's error, are returned unchanged.
func TestErrorsThatPassUntouched(t *testing.T) {
	for _, want := range []error{
		&store.HeldError{Lease: store.Lease{Name: "job"}},
		fmt.Errorf("%w: gone", store.ErrLost),
		fmt.Errorf("%w name", store.ErrInvalid),
		&store.MisconfiguredError{Remedy: "create the table"},
		&store.UnavailableError{Op: "acquire", Err: errEngine},
		&store.UnavailableError{Op: "acquire", Unclear: true, Err: errEngine},
	} {
		t.Run(want.Error(), func(t *testing.T) {
			st := &fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{}, want }}
			_, err := call.New(st).Acquire(t.Context(), limit, claim, nil)
			assert.Same(t, want, err)
		})
	}
}

func TestWithEarlierChangesOnlyTheTextOfACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, timeout := call.New(nil).Read(t.Context(), "read", time.Second, func(ctx context.Context) (int, error) {
			<-ctx.Done()
			return 0, &store.UnavailableError{Unclear: true, Busy: true, RetryAfter: time.Minute, Err: errEngine}
		})
		text := timeout.Error()
		earlier := &store.MisconfiguredError{Remedy: "grant UPDATE"}

		var got *store.UnavailableError
		require.ErrorAs(t, call.WithEarlier(timeout, earlier), &got)
		assert.ErrorContains(t, got, "grant UPDATE")
		assert.Equal(t, &store.UnavailableError{Op: "read", Unclear: true, Busy: true, RetryAfter: time.Minute, Err: got.Err}, got)
		assert.Equal(t, classes(timeout), classes(got))
		assert.ErrorIs(t, got, store.ErrLimit)
		assert.ErrorIs(t, got, errEngine)
		assert.EqualError(t, timeout, text)

		wrapped := fmt.Errorf("a wrapper: %w", timeout)
		assert.Same(t, wrapped, call.WithEarlier(wrapped, earlier))
		assert.Same(t, timeout, call.WithEarlier(timeout, nil))
	})
}
