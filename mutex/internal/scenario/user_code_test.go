package scenario_test

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// hostile is a user's context whose methods misbehave when act is set.
type hostile struct {
	context.Context
	act atomic.Pointer[func()]
}

func (h *hostile) misbehave() {
	if act := h.act.Load(); act != nil {
		(*act)()
	}
}

func (h *hostile) Value(key any) any { h.misbehave(); return h.Context.Value(key) }
func (h *hostile) Err() error        { h.misbehave(); return h.Context.Err() }

// misdeeds lists what user code can do instead of returning.
func misdeeds(unblock chan struct{}) map[string]func() {
	return map[string]func(){
		"blocks":             func() { <-unblock },
		"panics":             func() { panic("a bug in the user's code") },
		"ends its goroutine": runtime.Goexit,
		"takes a minute":     func() { time.Sleep(time.Minute) },
	}
}

// TestHostileContext checks contexts with misbehaving methods.
func TestHostileContext(t *testing.T) {
	for name := range misdeeds(nil) {
		bubble(t, "a context that "+name+" while the lock is held", func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			unblock := make(chan struct{})
			defer synctest.Wait()
			defer close(unblock)
			act := misdeeds(unblock)[name]

			other := mustLock(t, c, "other")
			for _, end := range []func(g *Guard){
				func(g *Guard) { assert.NoError(t, g.Unlock()) },
				func(g *Guard) {
					_, err := r.mem.Break(t.Context(), "job", g.Owner())
					assert.NoError(t, err)
					<-g.Context().Done()
					assert.ErrorIs(t, g.Unlock(), ErrLost)
				},
			} {
				ctx := &hostile{Context: t.Context()}
				g, err := c.Lock(ctx, "job")
				require.NoError(t, err)
				ctx.act.Store(&act)
				began := r.at()
				end(g)
				require.Less(t, r.at()-began, 2*time.Second)
				require.NoError(t, mustLock(t, c, "job").Unlock(), "the name is free")
				require.Less(t, r.at()-began, 2*time.Second)
			}
			time.Sleep(time.Minute)
			require.NoError(t, other.Err(), "other locks are still held")
			require.NoError(t, other.Unlock())
		})
	}

	bubble(t, "after a panic in Lock that the caller recovers, the name is free", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		panics := 0
		for last := false; !last; {
			ctx := &hostile{Context: t.Context()}
			var calls atomic.Int64
			worst := int64(panics + 1)
			act := func() {
				if calls.Add(1) == worst {
					panic("a bug in the user's code")
				}
			}
			ctx.act.Store(&act)
			func() {
				defer func() { _ = recover() }()
				g, err := c.Lock(ctx, "job")
				last = true
				assert.NoError(t, err)
				ctx.act.Store(nil)
				assert.NoError(t, g.Unlock())
			}()
			if !last {
				panics++
			}
			began := r.at()
			require.NoError(t, mustLock(t, c, "job").Unlock(), "after a panic in call %d", panics)
			require.Zero(t, r.at()-began)
		}
		require.GreaterOrEqual(t, panics, 3, "Lock has called the context's methods")
	})
}

// hostileHandler is a logger's handler.
type hostileHandler struct {
	slog.Handler
	act func()
}

func (h hostileHandler) Enabled(context.Context, slog.Level) bool { h.act(); return true }

// TestHostileCallbacks checks misbehaving hooks, loggers and callbacks.
func TestHostileCallbacks(t *testing.T) {
	for name := range misdeeds(nil) {
		bubble(t, "each callback "+name, func(t *testing.T) {
			r := newRig(t)
			unblock := make(chan struct{})
			defer close(unblock)
			act := misdeeds(unblock)[name]
			hook := func(Event) { act() }
			cfg := three()
			cfg.Hooks = Hooks{
				Waiting: hook, Acquired: hook, Refused: hook, Renewed: hook, AtRisk: hook, Lost: hook, Released: hook,
				Breaker: func(breaker.State) { act() },
			}
			cfg.Logger = slog.New(hostileHandler{slog.DiscardHandler, act})
			cfg.Breaker.OnChange = func(breaker.State) { act() }
			c := r.client(cfg)
			kept := mustLock(t, c, "kept")
			began := r.at()
			for range 100 {
				require.NoError(t, mustLock(t, c, "job").Unlock())
			}
			require.Zero(t, r.at()-began)
			r.outage(errDown)
			_, err := c.Lock(t.Context(), "job", WithWait(time.Second))
			require.ErrorIs(t, err, ErrUnavailable)
			r.faults.Clear()
			g := mustLock(t, c, "job", WithWait(2*time.Second))
			require.NoError(t, g.Unlock())
			time.Sleep(time.Minute)
			require.NoError(t, kept.Err())
			require.NoError(t, kept.Unlock())
			if name == "blocks" {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.ErrorContains(t, c.Close(ctx), "timed out waiting for callbacks")
				return
			}
			time.Sleep(24 * time.Hour) // wait for all events
		})
	}
}

// Some web frameworks hand out strings whose bytes the next request overwrites.
func TestCallerMayOverwriteItsStrings(t *testing.T) {
	buffer := []byte("job")
	s := unsafe.String(&buffer[0], len(buffer))
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).client(Config{Instance: s})
		note := WithMetadata(s)
		first := mustLock(t, c, s)
		copy(buffer, "xyz")
		require.Equal(t, "job", first.Name())
		require.NoError(t, first.Unlock())

		second := mustLock(t, c, "job", note)
		_, err := c.TryLock(t.Context(), "job")
		require.Regexp(t, `held by job/.*\("job"\)`, err)
		require.NoError(t, second.Unlock())
	})
}
