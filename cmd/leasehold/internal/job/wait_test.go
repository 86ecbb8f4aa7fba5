//go:build linux || darwin || windows

package job

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// TestOpenWaits opens a store that is unavailable for a minute. Each attempt takes five seconds.
func TestOpenWaits(t *testing.T) {
	for name, test := range map[string]struct {
		wait, took time.Duration
		err        error
	}{
		"--try":            {0, 5 * time.Second, store.ErrUnavailable},
		"--wait 12s":       {12 * time.Second, 17 * time.Second, store.ErrUnavailable},
		"without a limit":  {-1, 65 * time.Second, nil},
		"it is terminated": {-1, 11500 * time.Millisecond, ExitError(143)},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			if name == "it is terminated" {
				r.signalAfter(test.took, syscall.SIGTERM)
			}
			began, open := time.Now(), r.Open
			r.Wait = test.wait
			r.Open = func(ctx context.Context) (Store, error) {
				defer time.Sleep(5 * time.Second)
				if time.Since(began) < time.Minute {
					return nil, &store.UnavailableError{Op: "open"}
				}
				return open(ctx)
			}
			require.ErrorIs(t, r.runWith(&fakeProcess{}), test.err)
			assert.Equal(t, test.took, r.took)
		})
	}
}

func TestWaiting(t *testing.T) {
	withRig(t, "each holder is named once", func(t *testing.T, r *rig) {
		r.hold("web1/1", time.Hour)
		time.AfterFunc(10*time.Second, func() {
			synctest.Wait()            // a request of this moment must not come between the next two lines
			r.rows.Step(2 * time.Hour) // the lock's row and our next-waiter row expire
			r.hold("web2/1", 20*time.Second)
		})
		require.NoError(t, r.runWith(&fakeProcess{}))
		lines := strings.Split(strings.TrimSpace(r.said.String()), "\n")
		require.Len(t, lines, 2)
		assert.Contains(t, lines[0], `waiting: "job" is held by web1/1`)
		assert.Contains(t, lines[1], `waiting: "job" is held by web2/1`)
	})

	withRig(t, "a run that is not next gets a lock that became free in time", func(t *testing.T, r *rig) {
		r.hold("web1/1", time.Hour)
		time.Sleep(5 * time.Second)
		_, err := r.rows.Acquire(t.Context(), store.Claim{Name: "job", Owner: "web2/1", TTL: time.Hour, Waits: true})
		require.ErrorIs(t, err, store.ErrHeld)
		time.AfterFunc(100*time.Millisecond, func() {
			both := []store.Claim{{Name: "job", Owner: "web1/1"}, {Name: store.Place("job"), Owner: "web2/1"}}
			_, err := r.rows.Release(t.Context(), both)
			assert.NoError(t, err)
		})

		r.Wait = 500 * time.Millisecond
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Equal(t, r.Wait, r.took)
	})

	withRig(t, "a nested run says that it may wait for a slot for ever", func(t *testing.T, r *rig) {
		r.hold("outer/1", time.Hour)
		_, err := r.rows.Acquire(t.Context(), store.Claim{Name: "job (2)", Owner: "other/1", TTL: time.Second})
		require.NoError(t, err)
		r.Slots, r.Environ = 2, func() []string { return []string{heldVar + "=outer/1"} }
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Contains(t, r.said.String(), "an enclosing run holds one")
	})

	withRig(t, "a wait without a response does not speak of a lock that it never had", func(t *testing.T, r *rig) {
		r.Wait = time.Second
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		require.ErrorIs(t, r.runWith(&fakeProcess{}), store.ErrUnavailable)
		assert.Contains(t, r.said.String(), `this run has not had the lock "job"`)
		r.faults.Clear()
		r.faults.Free()
		time.Sleep(time.Minute)
	})

	withRig(t, "a nested run does not wait for itself, even on a slow store", func(t *testing.T, r *rig) {
		r.hold("outer/1", time.Hour)
		r.Environ = func() []string { return []string{heldVar + "=outermost/1\nouter/1"} }
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: time.Second})
		require.ErrorIs(t, r.runWith(&fakeProcess{}), ErrNested)
		time.Sleep(time.Second) // for the last request to end
	})

	for range 30 { // the signal and the result of Lock arrive in any order
		withRig(t, "a signal at the grant leaves a scheduled job to others", func(t *testing.T, r *rig) {
			r.MinHold = time.Hour
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, After: func() { r.signals <- syscall.SIGTERM }})
			command := &fakeProcess{}
			require.Equal(t, ExitError(143), r.runWith(command))
			assert.False(t, command.ended)
			assert.False(t, r.isHeld())
		})
	}
}

type pooledStore struct {
	store.Store
	hangUps atomic.Int32
}

func (p *pooledStore) CloseIdleConnections() { p.hangUps.Add(1) }

type expensiveStore struct{ pooledStore }

func (*expensiveStore) ReconnectIsExpensive(context.Context) bool { return true }

func TestARunKeepsItsConnectionWhereReconnectingIsExpensive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st expensiveStore
		hooks := hangUpWhileFarBack(&st, mutex.Hooks{Refused: func(mutex.Event) {}})
		hooks.Refused(mutex.Event{Err: &store.HeldError{Again: 3 * time.Second}})
		time.Sleep(time.Second)
		assert.Zero(t, st.hangUps.Load())
	})
}

func TestOnlyARunFarBackInTheLineHangsUp(t *testing.T) {
	far, near, next := &store.HeldError{Again: 3 * time.Second}, &store.HeldError{Again: time.Second}, &store.HeldError{Next: true}
	for name, c := range map[string]struct {
		replies []error // nil is a grant
		hangUps int32
	}{
		"far back":                  {[]error{far}, 1},
		"far back for two slots":    {[]error{far, far}, 1},
		"next, and it polls slowly": {[]error{&store.HeldError{Next: true, Again: 4 * time.Second}}, 0},
		"second in line":            {[]error{near}, 0},
		"next for the second slot":  {[]error{far, next}, 0},
		"granted the second slot":   {[]error{far, nil}, 0},
		"the store is unavailable":  {[]error{store.ErrUnavailable}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var st pooledStore
			events := 0
			count := func(mutex.Event) { events++ }
			hooks := hangUpWhileFarBack(&st, mutex.Hooks{Refused: count, Acquired: count})
			for _, err := range c.replies {
				if err == nil {
					hooks.Acquired(mutex.Event{})
				} else {
					hooks.Refused(mutex.Event{Err: err})
				}
			}
			time.Sleep(time.Second)
			assert.Equal(t, c.hangUps, st.hangUps.Load(), name)
			assert.Len(t, c.replies, events, name)
		})
	}
}
