package guard

import (
	"context"
	"errors"
	"flag"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// bubble runs f as a subtest in fake time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// rig is a guard with clocks that the test can move. Its TTL is 3 s, so its trust window ends 2.7 s after the request.
type rig struct {
	*Control
	g     *Guard
	start time.Time

	mu              sync.Mutex
	suspended, step time.Duration
	events          []string // "lost" and "release", in order
	causeAtRelease  error    // of the guard's context

	lastReading  time.Duration
	sameReadings int    // how often the clock has been read since time last passed
	onSpin       func() // called when sameReadings reaches maxSameReadings
}

const trust = 2700 * time.Millisecond

// A working guard stays far below these limits in every test.
const (
	maxLifetime     = 10 * time.Minute
	maxSameReadings = 1000
)

type setup struct {
	Grant
	read    func() clock.Instant
	latency time.Duration // how long the grant takes
}

func newRig(t *testing.T, parent context.Context, change ...func(*setup)) *rig {
	t.Helper()
	spinning := make(chan struct{})
	r := &rig{start: time.Now(), onSpin: sync.OnceFunc(func() { close(spinning) })}
	s := setup{read: r.now, Name: "job", TTL: 3 * time.Second, Release: func(context.Context) error {
		r.causeAtRelease = context.Cause(r.g.Context())
		r.note("release")
		return nil
	}}
	for _, c := range change {
		c(&s)
	}
	s.Sent = clock.Stamp(clock.New(s.read), s.read())
	time.Sleep(s.latency)
	r.g, r.Control = New(parent, s.Grant)
	r.OnChange(func(before, after State) {
		if before.Loss != after.Loss {
			r.note("lost")
		}
	})
	t.Cleanup(func() { _ = r.g.Unlock() })

	cancel := r.end // a test may replace that field
	var watchdog sync.WaitGroup
	watchdog.Go(func() { r.watch(t, spinning, cancel) })
	t.Cleanup(watchdog.Wait)
	return r
}

// watch fails the test and ends the guard if its timer is broken. The test would otherwise hang, because synctest finds
// no deadlock while any timer keeps firing.
func (r *rig) watch(t *testing.T, spinning <-chan struct{}, cancel context.CancelCauseFunc) {
	select {
	case <-t.Context().Done():
		return
	case <-spinning:
		t.Error("the guard's timer fires again and again, although no time passes")
		_ = flag.Set("test.failfast", "true") // later tests would hang, because some of their guards have no rig
	case <-time.After(maxLifetime):
		if r.g.Context().Err() != nil {
			return
		}
		t.Errorf("the guard's context is still live after %v", maxLifetime)
	}
	cancel(nil)
	_ = r.g.Unlock()
}

func (r *rig) renew(sent clock.Instant) { r.Report(clock.Stamp(nil, sent), nil) }
func (r *rig) lose(why Reason)          { r.Report(Now(), &LostError{Reason: why}) }
func (r *rig) deadline() clock.Instant  { return r.now().Add(r.Remaining()) }
func (r *rig) at() time.Duration        { return time.Since(r.start) }
func (r *rig) doneAt() time.Duration    { <-r.g.Context().Done(); return r.at() }

func (r *rig) now() clock.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Duration(time.Now().UnixNano())
	if now != r.lastReading {
		r.lastReading = now
		r.sameReadings = 0
	}
	r.sameReadings++
	if r.sameReadings == maxSameReadings {
		r.onSpin()
	}
	return clock.Instant{Mono: now, Suspended: r.suspended, Wall: now + r.suspended + r.step}
}

func (r *rig) move(suspend, step time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspended += suspend
	r.step += step
}

func (r *rig) note(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, event)
}

// seen returns the events, when all goroutines are blocked.
func (r *rig) seen() []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

func reasonOf(t *testing.T, err error) Reason {
	t.Helper()
	var lost *LostError
	require.ErrorAs(t, err, &lost)
	return lost.Reason
}

// classesOf returns the number of classes that an error has.
func classesOf(err error) (n int) {
	for _, class := range []error{
		store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound,
	} {
		if errors.Is(err, class) {
			n++
		}
	}
	return n
}

// nosyError is the cause of a guard's end whose text calls the guard.
type nosyError struct{ g *Guard }

func (e nosyError) Error() string { return "with " + e.g.Remaining().String() + " left" }
