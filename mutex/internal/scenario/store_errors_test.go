package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// policy says what an error of the store leads to.
type policy struct {
	op      string
	class   string
	err     error
	retried bool
	counted bool // the circuit breaker counts it as a failure
	sees    string
	is      error // the class of that error; nil: no error
}

var policies = []policy{
	{"Lock", "held", &store.HeldError{Lease: store.Lease{Name: "job", Owner: "a/b", Left: time.Hour}}, true, false, "ErrHeld when the wait is over", ErrHeld},
	{"Lock", "unavailable", &store.UnavailableError{Err: errDown}, true, true, "ErrUnavailable when the wait is over", ErrUnavailable},
	{"Lock", "unclear", &store.UnavailableError{Unclear: true, Err: errDown}, true, true, "ErrUnavailable when the wait is over; a cleanup follows", ErrUnclear},
	{"Lock", "invalid", fmt.Errorf("%w: odd", store.ErrInvalid), false, false, "ErrInvalid at once", ErrInvalid},
	{"Lock", "misconfigured", &store.MisconfiguredError{Remedy: "create it"}, false, false, "ErrMisconfigured at once; a cleanup follows", ErrMisconfigured},
	{"TryLock", "held", &store.HeldError{Lease: store.Lease{Name: "job", Owner: "a/b", Left: time.Hour}}, false, false, "ErrHeld at once", ErrHeld},
	{"TryLock", "unavailable", &store.UnavailableError{Err: errDown}, false, true, "ErrUnavailable at once", ErrUnavailable},
	{"TryLock", "unclear", &store.UnavailableError{Unclear: true, Err: errDown}, false, true, "ErrUnavailable at once; a cleanup follows", ErrUnclear},
	{"TryLock", "invalid", fmt.Errorf("%w: odd", store.ErrInvalid), false, false, "ErrInvalid at once", ErrInvalid},
	{"TryLock", "misconfigured", &store.MisconfiguredError{Remedy: "create it"}, false, false, "ErrMisconfigured at once; a cleanup follows", ErrMisconfigured},
	{"renewal", "lost", nil, false, false, "LostError when the response arrives", ErrLost},
	{"renewal", "unavailable", &store.UnavailableError{Err: errDown}, true, true, "LostError when the trust window ends", ErrLost},
	{"renewal", "unclear", &store.UnavailableError{Unclear: true, Err: errDown}, true, true, "LostError when the trust window ends", ErrLost},
	{"renewal", "invalid", fmt.Errorf("%w: odd", store.ErrInvalid), true, false, "LostError when the trust window ends", ErrLost},
	{"renewal", "misconfigured", &store.MisconfiguredError{Remedy: "grant it"}, true, false, "LostError when the trust window ends", ErrLost},
	{"Unlock", "lost", nil, false, false, "LostError at once", ErrLost},
	{"Unlock", "unavailable", &store.UnavailableError{Err: errDown}, true, true, "ErrUnavailable at its timeout; retried in the background", ErrUnavailable},
	{"Unlock", "unclear", &store.UnavailableError{Unclear: true, Err: errDown}, true, true, "ErrUnavailable at its timeout; retried in the background", ErrUnclear},
	{"Unlock", "invalid", fmt.Errorf("%w: odd", store.ErrInvalid), false, false, "ErrInvalid at once; retried in the background", ErrInvalid},
	{"Unlock", "misconfigured", &store.MisconfiguredError{Remedy: "grant DELETE"}, false, false, "ErrMisconfigured at once; retried in the background", ErrMisconfigured},
}

// TestReactionToEachErrorClass runs every policy.
func TestReactionToEachErrorClass(t *testing.T) {
	for _, p := range policies {
		bubble(t, p.op+" "+p.class, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			op := map[string]faultstore.Op{"Lock": faultstore.Acquire, "TryLock": faultstore.Acquire, "renewal": faultstore.Renew, "Unlock": faultstore.Release}[p.op]
			var g *Guard
			if op != faultstore.Acquire {
				g = mustLock(t, c, "job")
			}
			failures := 0
			r.faults.Add(faultstore.Fault{Ops: op, Fail: p.err, Before: func() { failures = max(failures, stateOf(c).Breaker.Failures) }})
			if p.err == nil { // lost
				_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: g.Owner()}})
				require.NoError(t, err)
			}
			var err error
			began := r.at()
			switch p.op {
			case "Lock":
				_, err = c.Lock(t.Context(), "job", WithWait(900*time.Millisecond))
			case "TryLock":
				_, err = c.TryLock(t.Context(), "job")
			case "renewal":
				<-g.Context().Done()
				err = g.Err()
			case "Unlock":
				err = g.Unlock()
			}
			calls, took := r.faults.Calls(op), r.at()-began
			if op == faultstore.Release {
				time.Sleep(2 * three().TTL) // the release is retried until the row has expired
			}
			synctest.Wait()
			failures = max(failures, stateOf(c).Breaker.Failures)
			require.ErrorIs(t, err, p.is)
			require.Equal(t, p.retried, calls > 1, "retried")
			require.Equal(t, p.counted, failures > 0, "counted")
			if strings.HasSuffix(strings.Split(p.sees, ";")[0], "at once") {
				require.Zero(t, took)
			}
			if strings.Contains(p.sees, "a cleanup follows") {
				require.Positive(t, r.faults.Calls(faultstore.Release))
			}
			if strings.Contains(p.sees, "retried in the background") {
				require.Greater(t, r.faults.Calls(faultstore.Release), calls)
			}
			if p.sees == "LostError when the trust window ends" {
				require.Equal(t, threeTrust, r.at())
			}
			r.faults.Clear()
			_ = g.Unlock()
		})
	}

	bubble(t, "a caller's ended context", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 50 * time.Millisecond})
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			_, err := c.Lock(ctx, "job")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
			time.Sleep(100 * time.Millisecond)
		}
		require.Zero(t, stateOf(c).Breaker.Failures)
	})
}

func TestContentionIsQuiet(t *testing.T) {
	bubble(t, "a renewal that failed because of other sessions", func(t *testing.T) {
		r := newRig(t)
		var log strings.Builder // written by one goroutine at a time
		cfg := three()
		cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelInfo}))
		c := r.client(cfg)
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 1, Fail: &store.UnavailableError{Op: "renew", Unclear: true, Busy: true, Err: errors.New("deadlock victim")}})
		time.Sleep(2 * time.Second)
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Close(t.Context()))
		assert.Empty(t, log.String())
	})
}
