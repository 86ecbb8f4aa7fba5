package heartbeat

import (
	"cmp"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
)

// model is a client without goroutines. It does what the planner says, with a store that gives random outcomes, and
// checks at each step that the planner follows its rules.
type model struct {
	t       *testing.T
	rng     *rand.Rand
	plan    planner
	now     time.Duration
	events  []event
	targets []*modelLease
	leaseOf map[*schedule]*modelLease
	stable  bool // no failures, and no targets are added or removed

	silent, recovers time.Duration // between these times, the store does not respond

	rounds map[int]int // regular rounds, by group
	reach  map[string]int
}

type event struct {
	at time.Duration
	do func()
}

// modelLease is a target of the model, with what the model knows about it.
type modelLease struct {
	schedule *schedule
	deadline time.Duration
	over     bool // removed or lost

	sends    int
	ready    time.Duration // when it could be renewed again
	last     time.Duration // when the last successful request was sent
	failures int
	failed   failure
	failedAt time.Duration
	flying   bool
	resting  bool
}

func newModel(t *testing.T, seed uint64) *model {
	rng := rand.New(rand.NewPCG(seed, 1))
	return &model{t: t, rng: rng, plan: planner{random: rng.Float64}, leaseOf: map[*schedule]*modelLease{}, rounds: map[int]int{}, reach: map[string]int{}}
}

func (m *model) check(ok bool, format string, args ...any) {
	if !ok {
		m.t.Helper()
		require.FailNow(m.t, fmt.Sprintf(format, args...), "at %v", m.now)
	}
}

func (m *model) after(d time.Duration, do func()) {
	m.events = append(m.events, event{m.now + d, do})
}

// add adds a lease that was granted some time ago.
func (m *model) add(interval, trust, ago time.Duration) *modelLease {
	l := &modelLease{ready: m.now, last: m.now - ago, deadline: m.now - ago + trust}
	l.schedule = &schedule{interval: interval, trust: trust}
	m.targets = append(m.targets, l)
	m.leaseOf[l.schedule] = l
	m.plan.add(l.schedule, l.last)
	return l
}

func (m *model) remove(l *modelLease) {
	l.over = true
	m.plan.remove(l.schedule)
}

// run runs the model until a time, from event to event.
func (m *model) run(until time.Duration) {
	for {
		rounds, wake := m.plan.next(m.now)
		for _, r := range rounds {
			m.round(r)
		}
		m.check(wake > m.now, "the planner returns a wake time that has passed: %v", wake)
		for _, e := range m.events {
			wake = min(wake, e.at)
		}
		if wake > until {
			m.now = until
			return
		}
		m.now = wake
		var due []event
		m.events = slices.DeleteFunc(m.events, func(e event) bool {
			if e.at <= m.now {
				due = append(due, e)
			}
			return e.at <= m.now
		})
		slices.SortStableFunc(due, func(a, b event) int { return cmp.Compare(a.at, b.at) })
		for _, e := range due {
			e.do()
		}
	}
}

func (m *model) round(r round) {
	group := bits.Len64(uint64(r[0].schedule.interval))
	var candidates []candidate
	repeats := r[0].schedule.failures > 0
	for _, t := range r {
		e := t.schedule
		l := m.leaseOf[e]
		m.check(bits.Len64(uint64(e.interval)) == group, "a round mixes groups")
		m.check(repeats == (e.failures > 0), "a round mixes retries with due targets")
		m.taken(l)
		if left := l.deadline - m.now; left > 0 {
			candidates = append(candidates, candidate{t, left})
		} else {
			m.remove(l)
			m.reach["out of trust"]++
		}
	}
	if !repeats {
		m.rounds[group]++
	}
	calls := batches(candidates)
	m.check(len(calls) == (len(candidates)+store.MaxBatch-1)/store.MaxBatch, "%d calls for %d targets", len(calls), len(candidates))
	n, before := 0, time.Duration(0)
	for _, b := range calls {
		m.check(len(b.schedules) <= store.MaxBatch, "a batch of %d", len(b.schedules))
		n += len(b.schedules)
		for i, e := range b.schedules {
			left := m.leaseOf[e].deadline - m.now
			m.check(left >= before, "a less urgent target is sent first")
			before = left
			if i == 0 {
				m.check(b.timeout <= limits.MaxCall && b.timeout <= left, "limit %v with %v left", b.timeout, left)
				m.check(b.timeout <= max(left/3, min(limits.MinCall, left/2)) || e.timeouts > 0, "limit %v with %v left, and nothing has timed out", b.timeout, left)
			}
		}
		m.send(b)
	}
	m.check(n == len(candidates), "%d of %d targets sent", n, len(candidates))
}

// taken checks the bounded-load rule for one target when it is sent.
func (m *model) taken(l *modelLease) {
	const rounding = 2 * time.Nanosecond
	e := l.schedule
	m.check(!l.over, "a removed or lost target is renewed")
	m.check(!l.flying, "a target is sent again although its call is still in flight")
	tenth := time.Duration(float64(e.interval) / 10)
	switch {
	case l.resting:
	case l.failures == 0:
		left := max(l.last+e.trust-l.ready, 0)
		latest := max(l.last+e.interval+tenth, l.ready+min(tenth, left/50))
		m.check(m.now <= latest+rounding, "a target with R %v is sent %v after its last success and %v after it was ready",
			e.interval, m.now-l.last, m.now-l.ready)
	default:
		backoff := min(25*time.Millisecond<<(min(l.failures, 10)-1), time.Second, e.interval)
		if e.timeouts >= manyTimeouts {
			backoff = call.MaxRelief
			m.reach["hangs for long"]++
		}
		half := l.failed.left / 2
		waited := m.now - l.failedAt
		earliest := l.failed.after + backoff/2
		if earliest > half {
			earliest = half / 2 // so that the last retries of several leases can share a call
		}
		m.check(waited >= earliest, "retried too early, after %v; back-off %v", waited, backoff)
		m.check(waited <= min(l.failed.after+backoff, half)+rounding, "retried too late, after %v; back-off %v, half of the time left %v", waited, backoff, half)
	}
	l.flying, l.resting = true, false
	l.sends++
}

func (m *model) send(b batch) {
	sent := m.now
	latency := time.Duration(m.rng.ExpFloat64() * float64(b.timeout) / 4)
	luck := m.rng.Float64()
	if m.stable {
		latency, luck = min(latency, b.timeout/2), 1
	}
	if m.silent <= m.now && m.now < m.recovers {
		latency = b.timeout
	}
	respond := func(end callEnd) func() {
		return func() { m.respond(b, sent, end, luck < 0.2, end == late && m.rng.IntN(3) == 0) }
	}
	if latency < b.timeout {
		m.after(latency, respond(returned))
		return
	}
	m.after(b.timeout, respond(hung))
	if m.rng.IntN(3) > 0 {
		m.after(b.timeout+time.Duration(m.rng.ExpFloat64()*float64(b.timeout)), respond(late))
	} // otherwise it hangs forever
}

// respond returns a random result for each row.
func (m *model) respond(b batch, sent time.Duration, end callEnd, trouble, whole bool) {
	var outcomes []outcome
	after := time.Duration(m.rng.IntN(2)) * m.rng.N(10*time.Second)
	for _, e := range b.schedules {
		l := m.leaseOf[e]
		if end != late {
			l.flying = false
		}
		a := outcome{schedule: e, verdict: renewed}
		switch {
		case l.over:
			continue
		case end == hung || end != late && trouble && m.rng.IntN(2) == 0:
			a.verdict = failed
			a.failure = failure{left: l.deadline - m.now, after: after, timedOut: end == hung}
		case whole:
			a.verdict = nothing
		case !m.stable && m.rng.IntN(500) == 0:
			m.remove(l)
			m.reach["lost"]++
			continue
		}
		m.learn(l, a, sent, end)
		outcomes = append(outcomes, a)
	}
	m.plan.record(m.now, sent, end, outcomes)
}

func (m *model) learn(l *modelLease, a outcome, sent time.Duration, end callEnd) {
	switch {
	case a.verdict == renewed && sent > l.last:
		if m.now < l.deadline {
			l.deadline = max(l.deadline, sent+l.schedule.trust)
		}
		if end == late {
			m.reach["saved late"]++
		}
		l.last, l.failures, l.resting = sent, 0, false
		l.ready = m.now
	case a.verdict == failed && a.failure.left < limits.MinCall:
		m.reach["given up"]++
		l.failures, l.resting = 0, true
	case a.verdict == failed:
		l.failures++
		l.failed, l.failedAt = a.failure, m.now
	}
}

func logUniform(rng *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), rng.Float64()))
}

func TestPlanKeepsItsPromisesWhateverHappens(t *testing.T) {
	const seeds = 150
	ran, reached := 0, map[string]int{}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			ran++
			m := newModel(t, seed)
			longest := logUniform(m.rng, 100*time.Millisecond, time.Minute)
			for range 1 + m.rng.IntN(60) {
				interval := logUniform(m.rng, 20*time.Millisecond, longest)
				trust := time.Duration(float64(interval) * (1.7 + 3*m.rng.Float64()))
				m.after(m.rng.N(3*longest), func() {
					l := m.add(interval, trust, m.rng.N(trust-interval))
					if m.rng.IntN(3) == 0 {
						m.after(m.rng.N(10*longest), func() { m.remove(l) })
					}
				})
			}
			m.silent, m.recovers = 10*longest, 13*longest
			m.run(20 * longest)
			for what, n := range m.reach {
				reached[what] += n
			}
			for _, l := range m.targets {
				m.remove(l)
			}
			_, wake := m.plan.next(m.now)
			m.check(wake == never, "without targets the planner wakes at %v", wake)
		})
	}
	if ran < seeds {
		return // -run has selected only some subtests
	}
	for _, what := range []string{"out of trust", "hangs for long", "lost", "saved late", "given up"} {
		assert.NotZero(t, reached[what], "the rare case %q was not reached", what)
	}
}

func TestPlanBoundsTheRounds(t *testing.T) {
	for seed := range pace.ExhaustiveOrQuick[uint64](20, 5) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			m := newModel(t, seed)
			m.stable = true
			shortest := map[int]time.Duration{}
			for range 1 + m.rng.IntN(1200) {
				interval := logUniform(m.rng, time.Second, 16*time.Second)
				group := bits.Len64(uint64(interval))
				if s, ok := shortest[group]; !ok || interval < s {
					shortest[group] = interval
				}
				m.add(interval, 3*interval, m.rng.N(interval/2))
			}
			m.run(20 * time.Second) // after the first round of each target
			clear(m.rounds)
			before := map[*modelLease]int{}
			for _, l := range m.targets {
				before[l] = l.sends
			}
			const span = 200 * time.Second
			m.run(m.now + span)
			for group, n := range m.rounds {
				periods := float64(span) / float64(shortest[group])
				assert.InDelta(t, periods, n, 0.1*periods+2, "rounds of the group with R ≥ %v", shortest[group])
			}
			for _, l := range m.targets {
				own := float64(span) / float64(l.schedule.interval)
				assert.GreaterOrEqual(t, float64(l.sends-before[l]), own/1.1-1, "R %v", l.schedule.interval)
				assert.LessOrEqual(t, float64(l.sends-before[l]), 2*own/0.9+2, "R %v", l.schedule.interval)
			}
		})
	}
}

func TestPlanLeavesLongIntervalsAloneBesideAShortOne(t *testing.T) {
	m := newModel(t, 1)
	m.stable = true
	const n = 10_000
	for range n {
		m.add(10*time.Second, 27*time.Second, m.rng.N(time.Second))
	}
	short := m.add(66*time.Millisecond, 150*time.Millisecond, 0)
	m.run(100 * time.Second)
	for _, l := range m.targets[:n] {
		require.InDelta(t, 10, l.sends, 1.5)
	}
	assert.InDelta(t, 100_000/66, short.sends, 30)
}

func TestPlanOfANewTargetMovesTheRound(t *testing.T) {
	m := newModel(t, 3)
	m.stable = true
	m.add(15*time.Second, 40*time.Second, 0)
	m.run(time.Second)
	late := m.add(9*time.Second, 25*time.Second, 7*time.Second)
	m.run(time.Second + 9*time.Second*11/10 - 7*time.Second + time.Nanosecond)
	assert.Equal(t, 1, late.sends, "sent at most 1.1 R after its acquisition")
	assert.Zero(t, m.targets[0].sends, "the other target could wait for the next round")
}

func TestPlanAfterClocksWereSet(t *testing.T) {
	p := planner{random: func() float64 { return 0.5 }}
	e := &schedule{interval: 10 * time.Second, trust: 27 * time.Second}
	p.add(e, 0)
	p.reschedule(e, time.Second, 26*time.Second)
	_, wake := p.next(time.Second)
	assert.Equal(t, 10*time.Second, wake, "no clock was set")

	p.reschedule(e, time.Second, 21*time.Second)
	_, wake = p.next(time.Second)
	assert.Equal(t, 5*time.Second, wake, "the wall clock went forward by 5 s, so trust ends 5 s earlier")

	p.reschedule(e, time.Second, 9*time.Second)
	rounds, _ := p.next(time.Second)
	assert.Len(t, rounds, 1, "the target is due at once")

	p.record(2*time.Second, time.Second, returned, []outcome{{schedule: e, verdict: failed, failure: failure{left: 20 * time.Second, after: 8 * time.Second}}})
	p.reschedule(e, 2*time.Second, 2*time.Second)
	_, wake = p.next(2 * time.Second)
	assert.Equal(t, 3*time.Second, wake, "a retry comes after at most half of the time left")
}

func TestWhatFailsInDifferentCallsIsRepeatedTogether(t *testing.T) {
	p := planner{random: func() float64 { return 0.9 }}
	fails := func(at time.Duration) {
		e := &schedule{interval: time.Second, trust: 3 * time.Second}
		p.add(e, -100*time.Millisecond)
		p.next(time.Second)
		p.record(time.Second+at, time.Second, returned, []outcome{{schedule: e, verdict: failed, failure: failure{left: time.Second}}})
	}
	fails(0)
	fails(10 * time.Millisecond)
	fails(15 * time.Millisecond)
	_, wake := p.next(time.Second + 15*time.Millisecond)
	require.Equal(t, time.Second+23750*time.Microsecond, wake, "the planner wakes when the first retry is due")
	rounds, _ := p.next(wake)
	require.Len(t, rounds, 1)
	assert.Len(t, rounds[0], 2, "the second target has waited for half of its back-off, the third has not")
}

func TestLimit(t *testing.T) {
	for left, want := range map[time.Duration]time.Duration{
		0:                     0,
		8 * time.Millisecond:  4 * time.Millisecond,
		20 * time.Millisecond: 10 * time.Millisecond,
		27 * time.Millisecond: 10 * time.Millisecond,
		90 * time.Millisecond: 30 * time.Millisecond,
		15 * time.Second:      5 * time.Second,
		23 * time.Hour:        10 * time.Second,
	} {
		assert.Equal(t, want, timeout(left, 0), "%v left", left)
	}
	assert.Equal(t, 5*time.Second, timeout(10*time.Second, 1), "three attempts of the same length")
	assert.Equal(t, 5*time.Second, timeout(5*time.Second, 2))
	assert.Equal(t, time.Second, timeout(time.Second, 7))
}
