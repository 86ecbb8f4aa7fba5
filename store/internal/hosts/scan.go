package hosts

import (
	"context"
	"net"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// tick is how often a running scan advances its time. It counts ticks instead of reading the clock, so that a pause of
// this process is not mistaken for the silence of a host.
const tick = 25 * time.Millisecond

// scan carries out the verdicts of [situation.decide], in rounds. A round queries the hosts and ends with a decision. If a
// host has not responded by then, the next round keeps waiting for the same probe instead of starting another. A host that
// hangs therefore gets no further connections.
//
// All fields, including those of the probes, are guarded by list.mu.
type scan struct {
	list   *List
	probes []*probe      // one for each host; nil if the host has not been asked
	wake   chan struct{} // signals that a report has changed, or that a call needs a scan

	inRound bool
	age     time.Duration // since the start of the last round
	careful bool          // a slow host has turned out to be a second primary, so this round waits longer
	writes  bool          // test commits were allowed when this round began
}

// probe is the examination of one host.
type probe struct {
	report
	test   chan bool // receives once per connection: true for a test, false to disconnect
	writes bool      // the test may commit; set before test receives
}

// startScan starts a scan, or wakes the one that is running. It is called with mu held.
func (l *List) startScan() {
	switch {
	case l.scan != nil:
		l.scan.signal()
	case l.ctx.Err() == nil:
		l.scan = &scan{
			list:   l,
			probes: make([]*probe, len(l.config.Names)),
			wake:   make(chan struct{}, 1),
			age:    overdueAfter,
		}
		l.goroutines.Go(l.scan.run)
	}
}

func (s *scan) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *scan) run() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()

	var elapsed time.Duration
	for s.advance(elapsed) {
		select {
		case <-ticker.C:
			elapsed = tick
		case <-s.wake:
			elapsed = 0
		case <-s.list.ctx.Done():
			return
		}
	}
}

// advance lets time pass, and takes the next step. It returns false when the scan is over.
func (s *scan) advance(elapsed time.Duration) bool {
	l := s.list
	l.mu.Lock()
	defer l.mu.Unlock()

	s.age += elapsed
	pending := false
	for _, p := range s.probes {
		if p != nil && p.isPending() {
			pending = true
			p.silence += elapsed
		}
	}

	if !s.inRound {
		s.careful = s.foundLatePrimary()
		retryDue := s.isOverdue() && s.age >= overdueAfter
		routineDue := l.route != nil && l.scanIsDue()
		recheckDue := l.memory.isWaiting() && s.age >= scanEvery
		needed := s.careful || l.choice != nil || retryDue || routineDue || recheckDue
		if !needed {
			return s.idle(pending)
		}

		s.inRound = true
		s.age = 0
		s.writes = l.writes.Load()
	}

	s.act(s.situation())
	return true
}

// idle reports whether the scan must keep running between two rounds.
func (s *scan) idle(pending bool) bool {
	if s.isOverdue() {
		return true
	}
	s.dropFinished() // these reports would be out of date in a later round

	// Even an idle store must notice that its primary is back. Otherwise the waiting period would run out, and the store
	// would follow a stray primary as soon as the next outage begins.
	if pending || s.list.memory.isWaiting() {
		return true
	}

	s.list.scan = nil
	return false
}

func (s *scan) isOverdue() bool { return s.list.route != nil && s.list.route.overdue > 0 }

// foundLatePrimary reports whether a host that was too slow for the last round has turned out to be a primary that is
// independent of the chosen host, or one for which the store is waiting.
func (s *scan) foundLatePrimary() bool {
	l := s.list
	for _, p := range s.probes {
		isPrimary := p != nil && p.hasNode() && !p.isPending() && p.node.Role == Primary
		if !isPrimary {
			continue
		}

		independent := !p.node.SharesLocks(l.inUse, len(s.probes))
		awaited := !l.memory.waiting.IsZero() && l.memory.isFamiliar(p.node)
		if independent || awaited {
			return !s.isOverdue() // while a call is overdue, a new primary is expected: it is the result of the failover
		}
	}
	return false
}

func (s *scan) situation() *situation {
	l := s.list
	now := &situation{
		reports: make([]report, len(s.probes)),
		memory:  l.memory,
		current: l.current,
		inUse:   l.inUse,
		doubted: l.doubted,
		overdue: s.isOverdue(),
		careful: s.careful || l.split,
		waited:  l.memory.waitLeft() == 0,
	}
	for host, p := range s.probes {
		if p != nil {
			now.reports[host] = p.report
		}
	}
	return now
}

// act carries out one verdict.
func (s *scan) act(now *situation) {
	l := s.list
	v := now.decide()
	switch v.action {
	case wait:
	case describe:
		for _, host := range v.hosts {
			p := &probe{stage: dialing, test: make(chan bool, 1)}
			s.probes[host] = p
			l.goroutines.Go(func() { s.examine(host, p) })
		}
	case commit:
		for _, host := range v.hosts {
			p := s.probes[host]
			p.stage = committing
			p.silence = 0
			p.writes = l.writes.Load() && now.mayWrite(host)
			p.test <- true
		}
	case keep:
		l.conclude(nil)
		s.endRound()
	case use:
		l.use(v.hosts[0], now.reports[v.hosts[0]].node)
		s.endRound()
	case split:
		err := l.errSplitBrain(now, v.hosts)
		l.split = true
		l.memory.waiting = time.Time{}
		l.leave(err)
		// If the store's first write has joined a round that could only read, it waits for a round with test commits.
		if s.writes == l.writes.Load() {
			l.conclude(err)
		}
		s.endRound()
	case postpone:
		l.memory.beginWaiting()
		s.actWithoutHost(now, nil)
	case noUsableHost:
		s.actWithoutHost(now, now.where(func(_ int, r report) bool { return r.isPending() }))
	}
}

// actWithoutHost handles a round that has found no usable host. It ends the round, unless a pending host may still turn out
// to be usable.
func (s *scan) actWithoutHost(now *situation, pending []int) {
	l := s.list
	if pending != nil && s.age < overdueAfter {
		return
	}

	reasons := l.reasons(now)
	err := joinReasons(reasons)
	if l.current != noHost {
		refused := now.reports[l.current].node.Refusal != nil
		if refused || !now.isFamiliar(l.current) {
			l.leave(err)
		}
	}

	// The calls of Choose keep waiting for a pending host, which may be a primary that is slow.
	hopeless := reasons[0].relevance == misconfigured && !now.awaitsReport(nil)
	if pending == nil || !l.doubted || hopeless {
		l.conclude(err)
	}
	s.endRound()
}

func (s *scan) endRound() {
	s.inRound = false
	s.dropFinished()
}

// dropFinished disconnects from the hosts that have responded, so that the next round asks them again.
func (s *scan) dropFinished() {
	for host, p := range s.probes {
		if p == nil || p.isPending() {
			continue
		}
		if p.stage == described {
			p.test <- false
		}
		s.probes[host] = nil
	}
}

// examine asks a host, on a goroutine of its own.
//
// A connection that breaks does not show that its host is down: an operator may have terminated just this session, and the
// scan would then overlook a primary. So a host that has accepted the connection gets a second one.
func (s *scan) examine(host int, p *probe) {
	err := s.ask(host, p)
	if err != nil && s.list.config.Meaning(err).Kind == servererr.Outage {
		restarted := s.restart(p)
		if restarted {
			err = s.ask(host, p)
		}
	}
	if err != nil {
		s.record(p, report{stage: failed, err: err})
	}
}

// ask connects to a host and records its Node. It then makes a test commit if the scan wants one.
func (s *scan) ask(host int, p *probe) error {
	l := s.list
	ctx, cancel := context.WithTimeout(l.ctx, limits.Silence)
	defer cancel()

	began := time.Now()
	session, err := l.config.Open(ctx, host, func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.config.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		s.heard(p, connected)
		return socket{conn, func() { s.heard(p, responding) }}, nil
	})
	if err != nil {
		return err
	}
	defer session.Close()

	r := report{stage: described, node: session.Node, took: time.Since(began)}
	s.record(p, r)

	select {
	case wanted := <-p.test:
		if !wanted {
			return nil
		}
	case <-l.ctx.Done():
		return nil
	}

	ctx, cancel = context.WithTimeout(l.ctx, limits.Silence)
	defer cancel()
	test := session.Read
	if p.writes {
		test = session.Commit
	}
	if err := test(ctx); err != nil {
		return err
	}

	r.stage = committed
	s.record(p, r)
	return nil
}

// restart prepares a failed probe for another connection. It returns false if the host did not accept the first one, or
// has already been given up as silent.
func (s *scan) restart(p *probe) bool {
	s.list.mu.Lock()
	defer s.list.mu.Unlock()
	if p.stage == dialing || p.silence >= overdueAfter || s.list.ctx.Err() != nil {
		return false
	}
	p.report = report{stage: min(p.stage, responding)}
	return true
}

// heard records that a host has accepted the connection or has sent data, and resets its silence.
func (s *scan) heard(p *probe, reached stage) {
	s.list.mu.Lock()
	defer s.list.mu.Unlock()
	p.stage = max(p.stage, reached)
	p.silence = 0
}

// record stores the result of a step, and wakes the scan.
func (s *scan) record(p *probe, r report) {
	s.list.mu.Lock()
	defer s.list.mu.Unlock()
	p.report = r
	s.signal()
}

// socket reports when its host has sent something.
type socket struct {
	net.Conn
	received func()
}

func (s socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if n > 0 {
		s.received()
	}
	return n, err
}
