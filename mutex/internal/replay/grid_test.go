package replay

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex/internal/gate"
	"github.com/aaravsoft/leasehold/store"
)

var cells = flag.Int("cells", 0, "the number of cells of TestGrid")

// TestGrid draws random situations and checks the limiter in each. A cell has two parts: a load that is played with and
// without the limiter, and a [change] of the server.
func TestGrid(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	exceptions := map[string]int{}
	for i := range uint64(cmp.Or(*cells, pace.Scale(200, 10))) {
		c, moved := draw(*seed+i), drawChange(*seed+i)
		repeat := fmt.Sprint("repeat: go test ./mutex/internal/replay -run TestGrid -cells 1 -seed ", c.seed)
		for _, fault := range c.judge(exceptions) {
			t.Errorf("%s\n%+v\n%s", fault, c, repeat)
		}
		for _, fault := range moved.judge(exceptions) {
			t.Errorf("%s\n%+v\n%s", fault, moved, repeat)
		}
	}
	t.Log("cells that needed an exception:", exceptions)
}

// These cells once failed. In the first two, the low throughput during a drain was mistaken for an overload. In the
// others, a flooded slow server delivered next to nothing.
func TestGridCellsThatOnceFailed(t *testing.T) {
	for _, seed := range []uint64{100726, 100901, 70039, 70092, 70115, 70280, 200594, 300649, 400266} {
		assert.Empty(t, draw(seed).judge(map[string]int{}), "seed %d", seed)
	}
	for seed, cause := range map[uint64]string{
		2001317: "a few requests that waited for locked rows made the store look slow",
		3006340: "the releases of late grants were not counted",
		3024868: "the cleanups after a flood suggested a high throughput",
		900487:  "requests and releases took turns, and the server was idle in between",
		3021798: "grants reached the replicas after their callers had left",
	} {
		assert.Empty(t, draw(seed).judge(map[string]int{}), "seed %d: %s", seed, cause)
	}
	// In the first two of these changes, the limiter kept flooding a slow server. In the third, the baseline never rose.
	for _, seed := range []uint64{200380, 301169, 400764} {
		assert.Empty(t, drawChange(seed).judge(map[string]int{}), "seed %d", seed)
	}
}

// verdict collects what the limiter has done wrong in one cell.
type verdict struct {
	faults     []string
	exceptions map[string]int // how often each exception was needed, in all cells
}

// exception is a kind of situation in which the limiter cannot keep a bound, and the floor that it must keep instead.
type exception struct {
	kind    string
	applies bool
	floor   float64
}

// atLeast checks that got reaches the bound, or else the floor of an exception that applies.
func (v *verdict) atLeast(what string, got, bound float64, exceptions ...exception) {
	if got >= bound {
		return
	}
	for _, e := range exceptions {
		if e.applies && got >= e.floor {
			v.exceptions[e.kind]++
			return
		}
	}
	v.faults = append(v.faults, fmt.Sprintf("%s is %.3f, and should be at least %.3f", what, got, bound))
}

// judge returns what the limiter has done wrong in a cell, and counts the exceptions that it needed.
func (c cell) judge(exceptions map[string]int) (faults []string) {
	v, with := verdict{exceptions: exceptions}, c.play(true)
	if with.overlaps > 0 || len(with.server.rows) > 0 {
		v.faults = append(v.faults, fmt.Sprintf("%d names had two holders, and %d rows are left", with.overlaps, len(with.server.rows)))
	}
	v.atLeast("the time that the slowest release or renewal had to spare, in seconds,", (unlockLimit - with.slowest).Seconds(), 0,
		exception{"an Unlock waits behind the first flood", c.floods(), -c.floodTime().Seconds()})
	c.judgeAgainstNoLimiter(&v, with)
	if c.times > 1 {
		c.judgeOverload(&v, with)
	}
	for i := range v.faults {
		v.faults[i] += fmt.Sprint("; served in each second: ", with.ended)
	}
	return v.faults
}

// judgeAgainstNoLimiter checks that the limiter does no harm at a load that a client without one serves completely.
func (c cell) judgeAgainstNoLimiter(v *verdict, with *result) {
	served := float64(with.served) / float64(with.sent)
	if served >= 0.99 && with.meanWait() <= gate.Slack {
		return // no result without the limiter could fault this one
	}
	without := c.play(false)
	if without.halted {
		return
	}
	// Without a limiter, the whole backlog is acquired before anything is released. The limiter interleaves both, so the
	// last callers wait up to twice as long.
	v.atLeast("the share of callers who are served", served, 0.99,
		exception{"a backlog takes more than half of the callers' time", without.strain > 0.5, 0.5},
		c.outdatedBaseline(0.5))
	if served >= 0.99 {
		allowed := 3*without.meanWait() + gate.Slack
		v.atLeast("the allowed minus the actual mean wait, in seconds,", (allowed - with.meanWait()).Seconds(), 0,
			exception{"a new client meets a high load on an uneven network", !c.known && c.disturbance == "jitter", -1},
			c.outdatedBaseline(-c.lasts.Seconds()/2))
	}
}

// judgeOverload checks that an overloaded server stays busy with useful work, and serves everybody soon afterwards.
func (c cell) judgeOverload(v *verdict, with *result) {
	secondHalf := with.ended[(loadBegins+c.lasts/2)/time.Second : (loadBegins+c.lasts)/time.Second]
	v.atLeast("the share of the capacity that is served", mean(secondHalf)/float64(c.capacity), 0.7,
		exception{"a slow server is flooded", c.floods(), 0.5},
		exception{"each burst finds its lane still overloaded", c.shape == "bursts" && c.how.deadline+c.how.wait == time.Second, 0.6},
		c.outdatedBaseline(0.35))
	v.atLeast("the share of callers who are served after the overload", 1-float64(with.failedAfter)/float64(with.sentAfter), 0.99)
}

// outdatedBaseline is the exception for a server that moves away under load. Until the next measurement of the baseline, the
// limiter takes a part of the new latency for a queue. A [change] checks that this ends within a minute.
func (c cell) outdatedBaseline(floor float64) exception {
	return exception{"the server has just moved away", c.disturbance == "further" && c.times >= 0.9, floor}
}

// floods reports whether the load of the first second is more work than an Unlock can wait for, and arrives before any
// response can warn the limiter. That happens with a distant server, with a burst, and if the server slows down then.
func (c cell) floods() bool {
	unwarned := c.meanRoundTrip() > gate.Slack || c.disturbance == "long tails" || c.shape == "bursts" || c.disturbance == "slower"
	return c.floodTime() > unlockLimit && unwarned
}

// floodTime returns how long the server needs for the requests of the first second, of which the limiter admits two full
// statements at most. A request whose caller has left costs three calls: itself, its cleanup, and the release of its late grant.
func (c cell) floodTime() time.Duration {
	requests := min(c.times*float64(c.capacity), 2*store.MaxBatch)
	return time.Duration(3 * requests / float64(2*c.capacity) * float64(time.Second))
}

func mean(counts []int) float64 {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return float64(sum) / float64(len(counts))
}

const (
	loadBegins = 3 * time.Second // before this, there are few callers or none
	recovery   = 3 * time.Second // after the load, callers arrive at a third of the capacity or less
	aftermath  = 2 * time.Second // after the recovery, every caller must be served again

	work        = 5 * ms
	unlockLimit = 5 * time.Second // how long an Unlock waits for its response; a renewal waits longer
)

// A cell is one random situation: a server, a disturbance, a load, and the patience of the callers. Each caller locks a
// name of its own.
type cell struct {
	seed        uint64
	capacity    int // locks per second
	batches     bool
	distance    time.Duration
	disturbance string
	severity    time.Duration // of the disturbance

	known bool    // the client has used the server before the load begins
	times float64 // the load as a multiple of the capacity
	lasts time.Duration
	shape string
	how   patience
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// logScale returns the number that lies the given part of the way from least to most, on a logarithmic scale.
func logScale[T int | time.Duration](part float64, least, most T) T {
	return T(float64(least) * math.Pow(float64(most)/float64(least), part))
}

func drawPatience(r *rand.Rand) patience {
	return pick(r, patience{deadline: time.Second}, patience{deadline: 2 * time.Second}, patience{deadline: 5 * time.Second},
		patience{wait: time.Second}, patience{try: true}, patience{})
}

func draw(seed uint64) cell {
	r := rand.New(rand.NewPCG(seed, 1))
	c := cell{
		seed:        seed,
		capacity:    logScale(math.Pow(r.Float64(), 2), 50, 20_000), // fast servers are rare, because they take long to simulate
		batches:     r.IntN(2) == 0,
		distance:    logScale(math.Sqrt(r.Float64()), ms, 250*ms).Round(ms),
		disturbance: pick(r, "calm", "jitter", "long tails", "stalls", "further", "nearer", "slower", "slow names", "lag"),
		severity:    logScale(r.Float64(), 100*ms, 400*ms).Round(ms),
		known:       r.IntN(4) > 0,
		times:       pick(r, 0.01, 0.1, 0.3, 0.6, 0.9, 1.2, 2, 4, 10),
		shape:       pick(r, "steady", "steady", "random", "bursts", "batch"),
		how:         drawPatience(r),
	}
	if c.batches { // two statements of a kind are in flight, so the network may be the limit
		c.capacity = min(c.capacity, int(store.MaxBatch/c.meanRoundTrip().Seconds()))
	}
	if c.times > 2 {
		c.times = max(min(c.times, 20_000/float64(c.capacity)), 2)
	}
	if c.lasts = 8 * time.Second; c.capacity < 500 && c.times > 1 { // one statement of such a server can take seconds
		c.lasts = 20 * time.Second
	}
	if c.floods() { // the second half, which is judged, begins when the server has worked off the flood
		c.lasts = max(c.lasts, 2*(c.floodTime()+recovery).Round(time.Second))
	}
	return c
}

func (c cell) meanRoundTrip() time.Duration {
	switch c.disturbance {
	case "jitter", "long tails":
		return c.distance + c.severity/2
	case "further", "nearer":
		return 250 * ms
	}
	return c.distance
}

// build returns the world of a cell, with its disturbance scheduled.
func (c cell) build() *world {
	w := newWorld(c.seed)
	s := &w.server
	s.cost, s.batches, s.roundTrip = time.Second/time.Duration(2*c.capacity), c.batches, always(c.distance)
	const change = loadBegins + time.Second
	switch c.disturbance {
	case "jitter":
		s.roundTrip = w.between(c.distance, c.distance+c.severity)
	case "long tails":
		s.roundTrip = func() time.Duration {
			return c.distance + min(time.Duration(float64(c.severity/4)*math.Exp(w.NormFloat64())), 3*c.severity)
		}
	case "stalls":
		w.after(time.Second, func() { s.stall(c.severity) })
		w.after(change, func() { s.stall(4 * c.severity) })
	case "further":
		w.after(change, func() { s.roundTrip = always(250 * ms) })
	case "nearer":
		s.roundTrip = always(250 * ms)
		w.after(change, func() { s.roundTrip = always(c.distance) })
	case "slower":
		s.cost /= 4
		w.after(change, func() { s.cost *= 4 })
	case "slow names":
		s.locked = func() time.Duration { return pick(w.Rand, 0, 0, 0, 0, 0, 0, 0, 0, 0, 4*c.severity) }
	case "lag":
		w.after(change, func() { s.lag = c.severity })
	}
	if c.disturbance == "long tails" || c.disturbance == "slow names" { // some of these responses are too late for any client
		w.after(loadBegins+c.lasts, func() { s.roundTrip, s.locked = always(c.distance), nil })
	}
	return w
}

// result is what has happened in a cell.
type result struct {
	*world
	sent, served           int
	sentAfter, failedAfter int     // after the recovery
	ended                  []int   // the callers that were served, by the second of their Unlock
	strain                 float64 // the largest share of its time that any caller spent waiting
}

// play simulates a cell with or without the limiter. Without it, play stops at the first caller who is not served.
func (c cell) play(gated bool) *result {
	loadEnds := loadBegins + c.lasts
	cellEnds := loadEnds + recovery + aftermath
	r := &result{world: c.build(), ended: make([]int, cellEnds/time.Second)}
	p := r.process(0)
	if !gated {
		p.gate = nil
	}
	lock := func(how patience) {
		r.sent++
		after := r.at >= loadEnds+recovery
		if after {
			r.sentAfter++
		}
		p.lock(strconv.Itoa(r.sent), how, work, func(served bool) {
			r.halted = r.halted || !gated && (!served || r.slowest > unlockLimit)
			switch {
			case served:
				if r.served++; r.at < cellEnds {
					r.ended[r.at/time.Second]++
				}
			case after:
				r.failedAfter++
			}
		})
	}
	var arrive func()
	arrive = func() {
		rate, callers := c.rate(r.at), 1
		pause := float64(time.Second) / rate
		switch loaded := r.at >= loadBegins && r.at < loadEnds; {
		case loaded && c.shape == "random":
			pause *= r.ExpFloat64()
		case loaded && c.shape == "bursts":
			callers, pause = int(math.Ceil(rate)), float64(time.Second)
		}
		for range callers {
			lock(c.how)
		}
		if r.at < cellEnds {
			r.after(time.Duration(pause), arrive)
		}
	}
	if c.known {
		arrive()
	} else {
		r.after(loadBegins, arrive)
	}
	if c.shape == "batch" {
		r.after(loadBegins+2*time.Second, func() {
			for range 2 * c.capacity {
				lock(patience{})
			}
		})
	}
	for at := time.Duration(0); at < cellEnds; at += time.Second {
		r.after(at, func() { // a renewal
			r.server.alone(&call{execute: func() {}, responded: func() { r.slowest = max(r.slowest, r.at-at) }})
		})
	}
	r.run(10 * time.Minute)
	for _, h := range r.holds {
		r.strain = max(r.strain, h.strain)
	}
	return r
}

// rate returns how many callers arrive per second at the given time.
func (c cell) rate(at time.Duration) float64 {
	times := c.times
	if at < loadBegins {
		times = min(times, 0.1)
	} else if at >= loadBegins+c.lasts {
		times = min(times, 0.3)
	}
	return max(times*float64(c.capacity), 2)
}

func (r *result) meanWait() time.Duration {
	var sum time.Duration
	for _, h := range r.holds {
		sum += h.waited
	}
	return sum / time.Duration(max(len(r.holds), 1))
}
