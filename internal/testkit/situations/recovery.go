package situations

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// The manual's figures for the sessions of a process with a few calls per second.
const (
	usualSessions = 3
	stallSessions = 12
)

const (
	// maxAttempts is how often a process may try to connect in one second, apart from its reads. While a store has no
	// connection at all, each read makes one attempt.
	maxAttempts = 60

	// maxRoundTrips is what a starter may need in one second. It needs far more if it renews its locks one by one.
	maxRoundTrips = 50

	// never is how long a test waits for the recovery.
	never = 2 * time.Minute
)

// Recover runs traffic, causes the cell's fault, ends it, and checks that the calls work again and stay that way.
//
// Only fake time can show how soon that happens. In real time the machine may be busy, so the test waits for a series
// of successful calls, and only tells "soon" from "never".
func (f Fleet) Recover(t *testing.T, c Cell) {
	life, stop := context.WithCancel(t.Context())
	w := &workload{
		t:        t,
		db:       f.DB,
		deadline: time.Second,
		life:     life,
		faulty:   make(chan struct{}),
		failures: map[callKind]failure{},
		pending:  map[string]time.Time{},
	}
	defer w.running.Wait()
	defer stop()
	defer f.Proxy.CutForgotten() // or the pools would wait for them when they close

	f.Proxy.Delay(c.roundTrip/2, c.roundTrip/2)
	for range c.traffic.processes {
		w.start(f.Open(c.Pool), c.traffic)
	}
	m := &meter{fleet: f}
	m.watch(8 * time.Second) // the first renewals then fall into the fault
	usual := f.Sessions()

	end := f.inject(c)
	close(w.faulty)
	m.watch(c.length)
	end()
	late, err := m.awaitRecovery(w, c)

	n := c.traffic.processes
	t.Logf("late=%.1fs usual=%.1f peak=%.1f attempts=%d lost=%d trips=%d",
		late.Seconds(), float64(usual)/float64(n), float64(m.sessions)/float64(n), m.attempts/n, w.lost.Load(), m.roundTrips/n)
	assert.Less(t, late, never, "calls keep failing: %v", err)
	assert.LessOrEqual(t, m.attempts/n, maxAttempts+2*int(time.Second/c.traffic.readEvery), "attempts to connect in one second")
	if c.keepsLocks() {
		assert.Zero(t, w.lost.Load(), "lost locks")
	}
	if c.length == long {
		assert.Positive(t, w.lost.Load(), "the fault has had no effect")
	}
	if c.traffic == quiet {
		allowed := n * stallSessions
		if !f.FakeTime {
			allowed += allowed / 2 // a busy machine prolongs the stall
		}
		assert.LessOrEqual(t, m.sessions, allowed, "sessions during and after the fault")
	}
	if !f.FakeTime {
		return
	}

	assert.LessOrEqual(t, late, c.recoveryLimit(), "the last failure: %v", err)
	switch c.traffic {
	case quiet:
		assert.LessOrEqual(t, usual, n*usualSessions, "sessions before the fault")
	case starter:
		assert.LessOrEqual(t, m.roundTrips, maxRoundTrips, "round trips in one second")
	}
}

// meter records the highest load that the stores put on the server.
type meter struct {
	fleet      Fleet
	sessions   int
	attempts   int // to connect, in one second
	roundTrips int // in one second
}

// watch lets some seconds pass.
func (m *meter) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		attempts := m.fleet.Proxy.Attempts()
		roundTrips := m.fleet.Proxy.RoundTrips()
		time.Sleep(time.Second)

		perSecond := func(n int) int { return int(float64(n) / time.Since(began).Seconds()) }
		m.attempts = max(m.attempts, perSecond(m.fleet.Proxy.Attempts()-attempts))
		m.roundTrips = max(m.roundTrips, perSecond(m.fleet.Proxy.RoundTrips()-roundTrips))
		m.sessions = max(m.sessions, m.fleet.Sessions())
	}
}

// awaitRecovery is called when the fault has ended. It returns how much later the last call began that failed, and its
// error.
func (m *meter) awaitRecovery(w *workload, c Cell) (late time.Duration, _ error) {
	kinds := []callKind{lockCall, txCall, healthCall}
	if c.traffic != reader || c.Pool != smallPool { // that pool cannot serve so many reads, but locks must still work
		kinds = append(kinds, readCall)
	}
	steady := 5 * time.Second
	if m.fleet.FakeTime {
		steady = 25 * time.Second // every statement and ping on a dead connection has timed out by then
	}

	ended := time.Now()
	for {
		m.watch(time.Second)
		last, complete := w.lastFailure(kinds)
		late = max(0, last.began.Sub(ended))
		if complete.Sub(ended) >= late+steady {
			return late, last.err
		}
		if time.Since(ended) > never {
			return time.Since(ended), last.err
		}
	}
}
