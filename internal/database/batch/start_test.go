package batch_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	"github.com/aaravsoft/leasehold/store"
)

// startedCall is a call that is canceled with its context.
type startedCall struct{ ctx context.Context }

func (c startedCall) Context() context.Context { return c.ctx }
func (c startedCall) Canceled() bool           { return c.ctx.Err() != nil }
func (c startedCall) OnCancel(withdraw func()) { context.AfterFunc(c.ctx, withdraw) }

// start is like call, but uses Start.
func (r *rig) start(ctx context.Context, request string) <-chan error {
	done := make(chan error, 1)
	r.Start(startedCall{ctx}, request, func(response string, err error) {
		if err == nil {
			assert.Equal(r.t, request+"!", response)
		}
		done <- err
	})
	synctest.Wait()
	return done
}

func TestWaitingRecordsNeedNoGoroutine(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		first := r.start(t.Context(), "first")
		before := goroutines.Bubble()
		a, b := r.start(t.Context(), "a"), r.start(t.Context(), "b")
		assert.Equal(t, before, goroutines.Bubble())
		r.expect("first") <- nil
		r.expect("a", "b") <- nil
		require.NoError(t, errors.Join(<-first, <-a, <-b))
	})
}

func TestRecordsAndBlockedCallersAreBatched(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		first, a, b := r.start(t.Context(), "first"), r.call(t.Context(), "a"), r.start(t.Context(), "b")
		r.expect("first") <- nil
		end := r.expect("a", "b")
		c, d := r.start(t.Context(), "c"), r.call(t.Context(), "d")
		end <- nil
		r.expect("c", "d") <- nil
		require.NoError(t, errors.Join(<-first, <-a, <-b, <-c, <-d))
	})
}

func TestCanceledRecordIsSentOnlyIfItWasTaken(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithCancel(t.Context())
		taken, queued, stays := r.start(ctx, "taken"), r.start(ctx, "queued"), r.start(t.Context(), "stays")
		cancel()
		err := <-queued
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.NotErrorIs(t, err, store.ErrUnclear)
		r.expect("taken") <- nil
		r.expect("stays") <- nil
		require.NoError(t, errors.Join(<-taken, <-stays))
	})
}

func TestPanicEndsAllRecordsOfTheStatement(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		_, sender, other := r.start(t.Context(), "first"), r.start(t.Context(), "a"), r.start(t.Context(), "b")
		r.expect("first") <- nil
		r.expect("a", "b") <- errPanic
		var panicked *call.PanicError
		require.ErrorAs(t, <-sender, &panicked)
		assert.Contains(t, string(panicked.Stack), "withRig", "the stack leads to the panic")
		require.ErrorIs(t, <-other, store.ErrUnclear)

		later := r.start(t.Context(), "later")
		r.expect("later") <- nil
		require.NoError(t, <-later)
	})
}

// The stores mark the error of a second statement as an unknown outcome, which must not affect the other callers.
func TestEachRecordGetsAnErrorOfItsOwn(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		_, a, b, c := r.start(t.Context(), "first"), r.start(t.Context(), "a"), r.start(t.Context(), "b"), r.start(t.Context(), "c")
		r.expect("first") <- nil
		r.expect("a", "b", "c") <- &store.UnavailableError{}
		assert.Len(t, map[error]bool{<-a: true, <-b: true, <-c: true}, 3)
	})
}
