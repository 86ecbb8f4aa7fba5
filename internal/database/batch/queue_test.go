package batch_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/store"
)

// rig is a queue whose statements the test ends one by one. The response to "a" is "a!".
type rig struct {
	batch.Queue[string, string]
	t       *testing.T
	connect func(context.Context) error
	sent    chan statement
}

type statement struct {
	requests []string
	end      chan error
}

var errPanic = errors.New("makes Send panic")

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, connect: context.Context.Err, sent: make(chan statement, 100)}
		r.Op, r.Key, r.Slots = "acquire", strings.ToLower, 1
		r.Send = func(ctx context.Context, take func() []string) (responses []string, err error) {
			if err := r.connect(ctx); err != nil {
				return nil, err
			}
			s := statement{take(), make(chan error)}
			r.sent <- s
			if err = <-s.end; errors.Is(err, errPanic) {
				panic(err)
			}
			for _, request := range take() {
				responses = append(responses, request+"!")
			}
			return responses, err
		}
		test(t, r)
	})
}

// call starts a call, checks its response, and delivers its error.
func (r *rig) call(ctx context.Context, request string) <-chan error {
	done := make(chan error, 1)
	go func() {
		defer func() {
			if recover() != nil {
				done <- errPanic
			}
		}()
		response, err := r.Do(ctx, request)
		if err == nil {
			assert.Equal(r.t, request+"!", response)
		}
		done <- err
	}()
	synctest.Wait()
	return done
}

// expect waits for the next statement, and returns the channel that ends it.
func (r *rig) expect(requests ...string) chan<- error {
	r.t.Helper()
	s := <-r.sent
	require.Equal(r.t, requests, s.requests)
	return s.end
}

func TestLoneCallerWaitsForNothing(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Overdue = time.Second
		began := time.Now()
		a := r.call(t.Context(), "a")
		r.expect("a") <- nil
		require.NoError(t, <-a)
		assert.Zero(t, time.Since(began))
	})
}

func TestWaitingCallersAreBatchedInOrder(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		var names []string
		for i := range store.MaxBatch + 3 {
			names = append(names, fmt.Sprint(i))
			r.call(t.Context(), names[i])
		}
		r.expect(names[0]) <- nil
		r.expect(names[1 : 1+store.MaxBatch]...) <- nil
		r.expect(names[1+store.MaxBatch:]...) <- nil
	})
}

func TestEqualKeysAreNeverBatched(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		for _, name := range []string{"first", "a", "A", "b", "b", "c"} {
			r.call(t.Context(), name)
		}
		r.expect("first") <- nil
		r.expect("a", "b", "c") <- nil
		r.expect("A", "b") <- nil
	})
}

func TestCallerWhoLeavesDuringTheLoginIsNotSent(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect = func(ctx context.Context) error { time.Sleep(time.Second); return ctx.Err() }
		ctx, cancel := context.WithCancel(t.Context())
		sender, left, stays := r.call(ctx, "sender"), r.call(ctx, "left"), r.call(t.Context(), "stays")
		cancel()
		err := <-left
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, store.ErrUnclear)
		require.ErrorIs(t, <-sender, context.Canceled)
		r.expect("stays") <- nil
		require.NoError(t, <-stays)
	})
}

func TestCallerWhoWasSentGetsItsLateResponse(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithCancel(t.Context())
		_, a, b := r.call(ctx, "first"), r.call(ctx, "a"), r.call(ctx, "b")
		r.expect("first") <- nil
		end := r.expect("a", "b")
		cancel()
		synctest.Wait()
		require.Empty(t, b)
		end <- nil
		require.NoError(t, errors.Join(<-a, <-b))
	})
}

func TestLostResponseIsUnclearForEachCaller(t *testing.T) {
	for _, lost := range []error{&store.UnavailableError{Unclear: true, Err: context.Canceled}, errPanic} {
		withRig(t, func(t *testing.T, r *rig) {
			ctx, cancel := context.WithCancel(t.Context())
			short, stop := context.WithTimeout(t.Context(), time.Second)
			defer stop()
			_, sender, calm, hasty := r.call(ctx, "first"), r.call(ctx, "a"), r.call(t.Context(), "b"), r.call(short, "c")
			r.expect("first") <- nil
			end := r.expect("a", "b", "c")
			r.call(t.Context(), "later")
			cancel()
			<-short.Done()
			end <- lost
			require.ErrorIs(t, <-sender, lost)
			err := <-calm
			require.ErrorIs(t, err, store.ErrUnclear)
			require.NotErrorIs(t, err, context.Canceled, "the sender's context is not this caller's")
			err = <-hasty
			require.ErrorIs(t, err, store.ErrUnclear)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			r.expect("later") <- nil
		})
	}
}

func TestDeadConnectionsDoNotStopTheQueue(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Slots, r.Overdue = 2, time.Second
		for _, seconds := range []int{0, 0, 1, 2, 4, 8, 16, 20, 20} {
			began := time.Now()
			r.call(t.Context(), "dead")
			defer close(r.expect("dead"))
			assert.Equal(t, time.Duration(seconds)*time.Second, time.Since(began))
		}
		began := time.Now()
		for range 3 {
			a := r.call(t.Context(), "a")
			r.expect("a") <- nil
			require.NoError(t, <-a)
		}
		assert.Equal(t, 20*time.Second, time.Since(began), "only the first call waits")
	})
}

func TestSlowServerGetsNoFurtherStatements(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Overdue = time.Second
		r.call(t.Context(), "a")
		time.Sleep(3 * time.Second)
		r.expect("a") <- nil
		r.call(t.Context(), "b")
		end := r.expect("b")
		r.call(t.Context(), "c")
		time.Sleep(6 * time.Second)
		require.Empty(t, r.sent)
		end <- nil
		r.expect("c") <- nil
	})
}

func TestSmallStatementDoesNotStartBesideALargeOne(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Slots = 2
		connected := make(chan struct{})
		r.connect = func(context.Context) error { <-connected; return nil }
		for _, name := range []string{"a", "b", "c", "d"} {
			r.call(t.Context(), name)
		}
		close(connected)
		defer close(r.expect("a", "b", "c", "d"))
		r.call(t.Context(), "e")
		r.call(t.Context(), "f")
		r.expect("e", "f") <- nil
	})
}

// The callers that a large statement has served come back one by one. The first two must not fill both slots.
func TestSmallStatementsDoNotFillTheSlotsAfterALargeOne(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Slots = 2
		connected := make(chan struct{})
		r.connect = func(context.Context) error { <-connected; return nil }
		for _, name := range []string{"a", "b", "c", "d"} {
			r.call(t.Context(), name)
		}
		close(connected)
		r.expect("a", "b", "c", "d") <- nil
		synctest.Wait()

		r.call(t.Context(), "e")
		defer close(r.expect("e"))
		r.call(t.Context(), "f")
		r.call(t.Context(), "g")
		r.expect("f", "g") <- nil
	})
}

// Users may open one store for many tests. A channel that is kept for the next caller would crash the second of them.
func TestQueueOutlivesASynctestBubble(t *testing.T) {
	q := batch.Queue[string, string]{Slots: 1, Send: func(_ context.Context, take func() []string) ([]string, error) { return take(), nil }}
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			response, err := q.Do(t.Context(), "a")
			require.NoError(t, err)
			assert.Equal(t, "a", response)
		})
	}
}
