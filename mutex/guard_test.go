package mutex

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// guardState is a state of a guard, the way to reach it, and the results that are expected in it.
type guardState struct {
	state  string
	reach  func(r *guardRig, cancel context.CancelCauseFunc)
	err    []error // errors.Is(Err, …) is true for all of these; empty: Err is nil
	cause  error   // the context's cause; nil: the context is live
	unlock []error
	notErr error
}

// TestGuardStates checks the states of a guard: see "States" in the godoc of package guard.
func TestGuardStates(t *testing.T) {
	errSignal := errors.New("terminated")
	checkGuardStates(t, []guardState{
		{state: "live", reach: func(*guardRig, context.CancelCauseFunc) {}},
		{
			state: "parent ended, draining",
			reach: func(_ *guardRig, cancel context.CancelCauseFunc) { cancel(errSignal) },
			err:   []error{context.Canceled, errSignal}, cause: errSignal, notErr: store.ErrLost,
		},
		{
			state: "MaxHold over, draining",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				for range 5 {
					time.Sleep(time.Second)
					r.Raise(r.clock())
				}
			},
			err: []error{context.DeadlineExceeded}, cause: context.DeadlineExceeded, notErr: store.ErrLost,
		},
		{
			state: "lost while draining",
			reach: func(r *guardRig, cancel context.CancelCauseFunc) {
				cancel(errSignal)
				synctest.Wait()
				r.Lose(Taken, store.ErrLost)
			},
			err: []error{store.ErrLost}, cause: errSignal, unlock: []error{store.ErrLost},
		},
		{
			state: "lost while draining after MaxHold",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				for range 5 {
					time.Sleep(time.Second)
					r.Raise(r.clock())
				}
				time.Sleep(guardTrust)
			},
			err: []error{store.ErrLost}, cause: context.DeadlineExceeded, unlock: []error{store.ErrLost},
		},
		{
			state: "lost and MaxHold over, noticed at the same time",
			reach: func(r *guardRig, _ context.CancelCauseFunc) { r.move(time.Minute, 0) },
			err:   []error{store.ErrLost}, cause: context.DeadlineExceeded, unlock: []error{store.ErrLost},
		},
		{
			state: "lost after the client was closed",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.Close()
				time.Sleep(guardTrust)
			},
			err: []error{store.ErrLost}, cause: ErrClosed, unlock: []error{store.ErrLost},
		},
		{
			state: "closed and unlocked",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.Close()
				_ = r.g.Unlock()
			},
			err: []error{ErrUnlocked}, cause: ErrClosed, notErr: store.ErrLost,
		},
		{
			state: "closed, and the release finds an expired row",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.Close()
				r.responses = append(r.responses, says(ownRow))
				_ = r.g.Unlock()
			},
			err: []error{store.ErrLost}, cause: ErrClosed, unlock: []error{store.ErrLost},
		},
		{
			state:  "lost",
			reach:  func(r *guardRig, _ context.CancelCauseFunc) { r.Lose(Gone, store.ErrLost) },
			err:    []error{store.ErrLost},
			cause:  store.ErrLost,
			unlock: []error{store.ErrLost},
		},
		{
			state: "client closed",
			reach: func(r *guardRig, _ context.CancelCauseFunc) { r.Close() },
			err:   []error{ErrClosed}, cause: ErrClosed, notErr: store.ErrLost,
		},
		{
			state: "unlocked",
			reach: func(r *guardRig, _ context.CancelCauseFunc) { _ = r.g.Unlock() },
			err:   []error{ErrUnlocked}, cause: ErrUnlocked, notErr: store.ErrLost,
		},
	})
}

func TestGuardStatesAfterAFailedRelease(t *testing.T) {
	checkGuardStates(t, []guardState{
		{
			state: "the release finds another owner's row",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.responses = append(r.responses, says(store.Lease{Owner: "other/1"}))
				_ = r.g.Unlock()
			},
			err: []error{store.ErrLost}, cause: ErrUnlocked, unlock: []error{store.ErrLost},
		},
		{
			state: "the release finds an expired row",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.responses = append(r.responses, says(ownRow))
				_ = r.g.Unlock()
			},
			err: []error{store.ErrLost}, cause: ErrUnlocked, unlock: []error{store.ErrLost},
		},
		{
			state: "release not confirmed",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				for range 100 {
					r.responses = append(r.responses, fails(true))
				}
				_ = r.g.Unlock()
			},
			err: []error{ErrUnlocked}, cause: ErrUnlocked, unlock: []error{store.ErrUnavailable, store.ErrUnclear}, notErr: store.ErrLost,
		},
		{
			state: "release refused by the configuration",
			reach: func(r *guardRig, _ context.CancelCauseFunc) {
				r.responses = append(r.responses, func() (store.Result, error) {
					return store.Result{}, &store.MisconfiguredError{Remedy: "grant DELETE"}
				})
				_ = r.g.Unlock()
				require.Equal(r.t, 1, r.sent, "a retry would not help")
			},
			err: []error{ErrUnlocked}, cause: ErrUnlocked, unlock: []error{store.ErrMisconfigured}, notErr: store.ErrLost,
		},
	})
}

// checkGuardStates brings a guard into each state, and checks what Err, the context and Unlock report.
func checkGuardStates(t *testing.T, states []guardState) {
	for _, tc := range states {
		bubble(t, tc.state, func(t *testing.T) {
			parent, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			r := newGuardRig(t, parent, func(s *guardSetup) {
				if strings.Contains(tc.state, "MaxHold") {
					s.options = []Option{WithMaxHold(4500 * time.Millisecond)}
				}
			})
			tc.reach(r, cancel)
			err := r.g.Err()
			if len(tc.err) == 0 {
				require.NoError(t, err)
				require.NoError(t, r.g.Context().Err())
			}
			for _, want := range tc.err {
				require.ErrorIs(t, err, want)
			}
			if tc.notErr != nil {
				require.NotErrorIs(t, err, tc.notErr)
			}
			require.LessOrEqual(t, classesOf(err), 1)
			if tc.cause != nil {
				require.Error(t, r.g.Context().Err())
				require.ErrorIs(t, context.Cause(r.g.Context()), tc.cause)
			}
			for range 2 { // the second call repeats the result
				unlockErr := r.g.Unlock()
				if len(tc.unlock) == 0 {
					require.NoError(t, unlockErr)
				}
				for _, want := range tc.unlock {
					require.ErrorIs(t, unlockErr, want)
				}
				require.LessOrEqual(t, classesOf(unlockErr), 1)
			}
			r.wg.Wait()
			require.Zero(t, r.g.Remaining())
			require.False(t, r.renewing())
			losses, released := r.seen()
			require.Equal(t, 1, released)
			if len(tc.unlock) > 0 && errors.Is(tc.unlock[0], store.ErrLost) {
				require.Equal(t, 1, losses)
			} else {
				require.Zero(t, losses)
			}
		})
	}
}

func TestOrderOfEvents(t *testing.T) {
	bubble(t, "the grant is reported before the loss, whenever the machine is suspended", func(t *testing.T) {
		for n, slept := int64(1), true; slept; n++ {
			var reads atomic.Int64
			r, clk := newRig(t), &clocks{}
			var events []eventKind
			add := func(k eventKind) func(Event) { return func(Event) { events = append(events, k) } }
			c, err := newClient(r.mem, Config{Hooks: Hooks{Acquired: add(evAcquired), Lost: add(evLost)}}, func() clock.Instant {
				if reads.Add(1) == n {
					clk.move(time.Minute, 0)
				}
				return clk.now()
			})
			require.NoError(t, err)
			g, err := c.Lock(t.Context(), "job")
			require.NoError(t, err)
			slept = reads.Load() >= n
			_ = g.Unlock()
			require.NoError(t, c.Close(t.Context()))
			require.Equal(t, evAcquired, events[0], "suspended at reading %d", n)
		}
	})
}

// slowErr is a user's context whose Err may take long, for example because it uses a mutex.
type slowErr struct {
	context.Context
	unblock chan struct{}
}

func (s slowErr) Err() error { <-s.unblock; return s.Context.Err() }

func TestSlowParentContext(t *testing.T) {
	bubble(t, "the Err of the parent takes long", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p := slowErr{ctx, make(chan struct{}, 1000)}
		p.unblock <- struct{}{}
		time.AfterFunc(20*time.Second, func() { close(p.unblock) })
		r := newGuardRig(t, p)
		require.LessOrEqual(t, r.doneAt(), guardTrust)
	})
}
