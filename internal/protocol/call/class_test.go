package call_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

func TestError(t *testing.T) {
	engine := &net.OpError{Op: "read", Err: io.EOF}
	for _, inner := range []error{
		&store.UnavailableError{Op: "renew", Unclear: true, Err: engine},
		&store.MisconfiguredError{Remedy: "grant it", Err: engine},
		fmt.Errorf("%w: %w", store.ErrLost, engine),
		fmt.Errorf("deep: %w", &store.UnavailableError{Err: engine}),
	} {
		err := call.WithoutClass(inner)
		require.Equal(t, inner.Error(), err.Error())
		for _, class := range []error{store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrUnclear, store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound} {
			require.NotErrorIs(t, err, class)
		}
		require.ErrorIs(t, err, io.EOF)
		var op *net.OpError
		require.ErrorAs(t, err, &op)
		require.Same(t, engine, op)
		var unavailable *store.UnavailableError
		require.NotErrorAs(t, err, &unavailable)
		require.Nil(t, unavailable)
	}
	require.NoError(t, call.WithoutClass(nil))
	require.Same(t, io.EOF, call.WithoutClass(io.EOF))
}

func TestEnded(t *testing.T) {
	signal := errors.New("terminated")
	loss := &store.UnavailableError{Err: io.EOF}
	canceled := func(cause error) context.Context {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		return ctx
	}
	late, cancel := context.WithTimeoutCause(t.Context(), 0, fmt.Errorf("late: %w", context.DeadlineExceeded))
	defer cancel()
	for name, tc := range map[string]struct {
		ctx context.Context
		is  []error
	}{
		"no cause":               {canceled(nil), []error{context.Canceled}},
		"a signal":               {canceled(signal), []error{context.Canceled, signal}},
		"wraps it":               {late, []error{context.DeadlineExceeded}},
		"an outer lock was lost": {canceled(loss), []error{context.Canceled, io.EOF}},
	} {
		t.Run(name, func(t *testing.T) {
			err := call.ContextError(tc.ctx)
			for _, want := range tc.is {
				require.ErrorIs(t, err, want)
			}
			require.NotErrorIs(t, err, store.ErrUnavailable)
		})
	}
}
