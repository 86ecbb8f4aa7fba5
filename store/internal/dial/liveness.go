package dial

import (
	"context"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// This file finds the connections of a pool that the network has dropped silently.
//
// When a NAT gateway or a proxy restarts, it forgets all connections at once and tells neither side. The client notices
// only that a call gets no response. If the pool went on handing out its idle connections, each of them would fail one
// more call.
//
// A late response does not prove that anything is dead, however. The server may be slow, and then the pool needs the
// connections that it has, because a new login would be slower still. So when a call is overdue, a [Monitor] does not
// close the idle connections. It takes them out of the pool and pings them. A live connection is back after one round
// trip. A dead one stays out until its ping fails, and meanwhile the next call opens a new connection.

const (
	// minOverdue is how long a call may take before it is overdue. On a slow or distant server the threshold rises to
	// four times the latency.
	minOverdue = 100 * time.Millisecond

	// minGrace is the shortest result of [Monitor.Grace].
	minGrace = 5 * minOverdue

	// interval is the minimum time between two checks. It bounds the pings when many calls wait for locked rows.
	interval = time.Second

	// purgeInterval is the minimum time between two purges. If an application's pool leads to a replica by mistake, every
	// lock fails, and must not cost the application its connections each time.
	purgeInterval = 5 * time.Second

	// fullPoolTimeout limits the pings in a pool that has no room for a new connection until a dead one is closed.
	// In any other pool a ping may take as long as a statement.
	fullPoolTimeout = time.Second
)

// Ping tests a connection that was taken out of its pool. It then returns the connection to the pool, or closes it.
type Ping func(context.Context)

// Monitor pings the idle connections of one pool when a call is overdue.
//
// A ping before each use would instead add a round trip to most locks of a quiet service.
type Monitor struct {
	takeIdle func(since time.Time) (pings []Ping, full bool)
	life     context.Context
	pings    sync.WaitGroup
	taking   chan struct{} // full while a check takes the idle connections

	mu      sync.Mutex
	overdue time.Duration // how long a call may take
	latest  time.Time     // when the latest call began
	checked time.Time     // when the latest check began
	purged  time.Time
	stopped bool
}

// NewMonitor returns a Monitor whose pings end when life is canceled.
//
// takeIdle takes the idle connections out of the pool, and returns a Ping for each of them. It also reports whether the
// pool has reached its maximum size. It should leave the connections that have responded after since. They have outlived
// whatever has hit the overdue calls, and while they were away for a ping, the next call would open one more connection
// to a server that is already slow.
func NewMonitor(life context.Context, takeIdle func(since time.Time) (pings []Ping, full bool)) *Monitor {
	return &Monitor{life: life, takeIdle: takeIdle, taking: make(chan struct{}, 1), overdue: minOverdue}
}

// Watch records that a call has begun. The caller must call done when the call has ended.
func (m *Monitor) Watch() (done func()) {
	began := time.Now()

	m.mu.Lock()
	defer m.mu.Unlock()

	m.latest = began
	untilNextCheck := interval - began.Sub(m.checked)
	timer := time.AfterFunc(max(m.overdue, untilNextCheck), func() { m.Check(began) })
	return func() {
		timer.Stop()

		m.mu.Lock()
		defer m.mu.Unlock()
		// The threshold at most doubles, so a single slow call does not delay the detection by seconds.
		m.overdue = max(minOverdue, min(4*time.Since(began), 2*m.overdue))
	}
}

// Grace returns how long a statement should run before its caller may cancel it.
//
// Cancellation usually closes the connection. In a backlog, each read is sent just before its deadline, so without a
// grace period the pool would do nothing but replace connections, and would never catch up.
func (m *Monitor) Grace() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return min(max(m.overdue, minGrace), SlowLogin)
}

// Check pings the idle connections, unless that has already been done since an overdue call began. It waits briefly for the
// first ping, so that the caller can use a live connection instead of opening another one.
func (m *Monitor) Check(began time.Time) {
	// The timer of Watch and the budget's probe often get here together. The second of them must wait until the first has
	// taken the idle connections, or the probe could get a dead one.
	m.taking <- struct{}{}
	since, due := m.beginCheck(began)
	if !due {
		<-m.taking
		return
	}
	defer m.pings.Done()

	pings, full := m.takeIdle(since)
	<-m.taking
	if len(pings) == 0 {
		return
	}

	first, ended := context.WithTimeout(m.life, minOverdue/2)
	defer ended()

	timeout := limits.Silence
	if full {
		timeout = fullPoolTimeout
	}

	for _, ping := range pings {
		m.pings.Go(func() {
			ctx, cancel := context.WithTimeout(m.life, timeout)
			defer cancel()
			ping(ctx)
			ended()
		})
	}

	<-first.Done()
}

// beginCheck reports whether a check is due for a call that began at the given time. If so, it adds the check to m.pings,
// and returns the time after which a response shows that a connection is alive.
func (m *Monitor) beginCheck(began time.Time) (since time.Time, due bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.stopped || !m.checked.Before(began) {
		return time.Time{}, false
	}

	m.checked = time.Now()
	m.pings.Add(1)

	// The network may have failed as late as when the call's response was due. A connection that responded between the
	// start of the call and that moment can be dead too.
	responseDue := began.Add(m.overdue / 2)
	if responseDue.After(m.latest) {
		return responseDue, true
	}
	return m.latest, true
}

// MayPurge reports whether the idle connections of an application's pool may be closed now, because one of them has led to a
// former primary. Such connections respond to pings, so each of them would otherwise fail one more call.
func (m *Monitor) MayPurge() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.purged) < purgeInterval {
		return false
	}
	m.purged = time.Now()
	return true
}

// Stop prevents further checks and waits for the running pings.
func (m *Monitor) Stop() {
	m.mu.Lock()
	m.stopped = true
	m.mu.Unlock()
	m.pings.Wait()
}
