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

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex/internal/gate"
	"github.com/aaravsoft/leasehold/store"
)

var cells = flag.Int("cells", 0, "the number of cells of TestGrid")

// knownMisses has the cells that serve too little, by seed, and the part of the capacity that each must still serve.
var knownMisses = map[uint64]float64{
	38:  0.45, // a flood on a server that needs seconds for a full statement
	114: 0.6,  // each burst finds the lane still overloaded by the one before
}

// TestGrid draws cells, and plays each with and without the gate.
func TestGrid(t *testing.T) {
	n := 10
	if pace.Full() && !testing.Short() {
		n = 200
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	verdicts := map[string]int{}
	for i := range uint64(cmp.Or(*cells, n)) {
		c := draw(*seed + i)
		for _, fault := range c.judge(verdicts) {
			t.Errorf("%s\n%+v\nrepeat: go test ./mutex/internal/replay -run TestGrid -cells 1 -seed %d", fault, c, c.seed)
		}
	}
	t.Log(verdicts)
}

// judge returns what the gate has done wrong in a cell, and counts what it was judged on.
func (c cell) judge(verdicts map[string]int) (faults []string) {
	with, without := c.play(true), c.play(false)
	fault := func(format string, values ...any) {
		faults = append(faults, fmt.Sprintf(format, values...)+fmt.Sprint("; served in each second: ", with.ended))
	}
	if with.overlaps > 0 || len(with.server.rows) > 0 {
		fault("%d names had two holders, and %d rows are left", with.overlaps, len(with.server.rows))
	}
	switch {
	case with.slowest <= unlockLimit:
	case c.floods():
		verdicts["not met: an Unlock fails in the first flood"]++
	default:
		fault("a release or a renewal took %v", with.slowest)
	}
	if !without.halted {
		switch enough, slow := with.served*100 >= with.sent*99, with.meanWait() > 3*without.meanWait()+gate.Slack; {
		case enough && slow && !c.known && c.weather == "jitter":
			verdicts["not met: a new client on an uneven network needs seconds to reach a high load"]++
		case enough && slow:
			fault("callers wait for %v, and without a gate for %v", with.meanWait(), without.meanWait())
		case enough:
			verdicts["healthy"]++
		case without.strain > 0.5:
			// Without a gate all requests of a backlog go before its releases. The gate lets them alternate.
			verdicts["not met: the backlog takes more than half of the callers' time"]++
		default:
			fault("%d of %d callers are served, and all without a gate", with.served, with.sent)
		}
	}
	if c.times > 1 {
		verdicts["overloaded"]++
		secondHalf := with.ended[(loadBegins+c.lasts/2)/time.Second : (loadBegins+c.lasts)/time.Second]
		if part := mean(secondHalf) / float64(c.capacity); part < 0.7 && part > 0.5 && c.floods() {
			verdicts["not met: the first flood lowers the service for long"]++
		} else if least, known := knownMisses[c.seed]; part < 0.7 && known && part > least {
			verdicts["not met: a known miss"]++
		} else if part < 0.7 {
			fault("%.0f %% of the capacity are served", 100*part)
		}
		if with.failedAfter*100 > with.sentAfter {
			fault("%d of %d callers fail after the overload", with.failedAfter, with.sentAfter)
		}
	}
	return faults
}

// floods reports whether the load of the first second, which no answer can warn of, is more work than an Unlock can wait for.
// Answers come that late from a distant server, and after a burst.
func (c cell) floods() bool {
	return c.times > unlockLimit.Seconds() && (c.meanRoundTrip() > gate.Slack || c.shape == "bursts")
}

func mean(counts []int) float64 {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return float64(sum) / float64(len(counts))
}

const (
	loadBegins = 3 * time.Second // before the load there is a trickle, or nothing
	recovery   = 3 * time.Second // after it there is a third of the capacity, or less
	aftermath  = 2 * time.Second // and then all must be served again

	work        = 5 * ms
	unlockLimit = 5 * time.Second // how long an Unlock waits for its answer; a renewal has longer
)

// cell is one situation: a server, its weather, a load, and the patience of the callers. Each has a name of its own.
type cell struct {
	seed     uint64
	capacity int // locks a second
	shares   bool
	distance time.Duration
	weather  string
	severity time.Duration // of the weather

	known bool    // the client has used the server before the load begins
	times float64 // the load as a multiple of the capacity
	lasts time.Duration
	shape string
	how   patience
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// logScale returns the number that is this part of the way from least to most, on a logarithmic scale.
func logScale[T int | time.Duration](part float64, least, most T) T {
	return T(float64(least) * math.Pow(float64(most)/float64(least), part))
}

func draw(seed uint64) cell {
	r := rand.New(rand.NewPCG(seed, 1))
	c := cell{
		seed:     seed,
		capacity: logScale(math.Pow(r.Float64(), 2), 50, 20_000), // fast servers are rare, because they take long to simulate
		shares:   r.IntN(2) == 0,
		distance: logScale(math.Sqrt(r.Float64()), ms, 250*ms).Round(ms),
		weather:  pick(r, "calm", "jitter", "long tails", "stalls", "further", "nearer", "slower", "slow names", "lag"),
		severity: logScale(r.Float64(), 100*ms, 400*ms).Round(ms),
		known:    r.IntN(4) > 0,
		times:    pick(r, 0.01, 0.1, 0.3, 0.6, 0.9, 1.2, 2, 4, 10),
		shape:    pick(r, "steady", "steady", "random", "bursts", "batch"),
		how: pick(r, patience{deadline: time.Second}, patience{deadline: 2 * time.Second}, patience{deadline: 5 * time.Second},
			patience{wait: time.Second}, patience{try: true}, patience{}),
	}
	if c.shares { // two statements of a kind are in flight, so the network may be the limit
		c.capacity = min(c.capacity, int(store.MaxBatch/c.meanRoundTrip().Seconds()))
	}
	if c.times > 2 {
		c.times = max(min(c.times, 20_000/float64(c.capacity)), 2)
	}
	if c.lasts = 8 * time.Second; c.capacity < 500 && c.times > 1 { // one statement of such a server can take seconds
		c.lasts = 20 * time.Second
	}
	return c
}

func (c cell) meanRoundTrip() time.Duration {
	switch c.weather {
	case "jitter", "long tails":
		return c.distance + c.severity/2
	case "further", "nearer":
		return 250 * ms
	}
	return c.distance
}

// build returns the world of a cell, with its weather.
func (c cell) build() *world {
	w := newWorld(c.seed)
	s := &w.server
	s.cost, s.shares, s.roundTrip = time.Second/time.Duration(2*c.capacity), c.shares, always(c.distance)
	const change = loadBegins + time.Second
	switch c.weather {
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
	if c.weather == "long tails" || c.weather == "slow names" { // some of these answers are too late for any client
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
	strain                 float64 // the greatest part of its time that a caller has needed
}

// play runs a cell. Without a gate it stops at the first caller who is not served.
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
			r.server.alone(&call{execute: func() {}, answered: func() { r.slowest = max(r.slowest, r.at-at) }})
		})
	}
	r.run(10 * time.Minute)
	for _, h := range r.holds {
		r.strain = max(r.strain, h.strain)
	}
	return r
}

// rate returns how many callers come in a second.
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
