// Package tune recommends the TTL, the renewal interval and the other settings of a [mutex.Client].
//
// These settings are a trade-off: a longer TTL lets a lock survive a longer database outage, but also lets a crashed
// holder block other processes for longer. [Recommend] computes them from the latencies that you have measured and the
// failures that your locks must survive. For example, if renewals take up to 40 ms and a failover takes 15 seconds:
//
//	advice, err := tune.Recommend(tune.Measured{Answer: 40 * time.Millisecond}, tune.Goals{Outage: 15 * time.Second})
//	if err != nil {
//		return err // the goals contradict each other
//	}
//	locks, err := mutex.New(st, advice.Config)
//
// The command "leasehold bench" measures a store and prints what this package recommends.
package tune

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Measured describes the worst latencies of a store and of this machine. Use the slowest values of a busy hour, not the
// averages.
type Measured struct {
	Answer time.Duration // the latency of a renewal
	Timer  time.Duration // how late a timer of this process fires
	Lag    time.Duration // the replication lag, or zero without replicas
}

// Goals describes the failures that locks must survive, and the expected load. A zero field selects its default.
type Goals struct {
	// Outage is how long the store may be unreachable without the loss of a lock. The default is 10 seconds, because
	// many failovers take that long.
	Outage time.Duration

	// Takeover is the longest time for which a crashed holder may block other processes. By default there is no limit,
	// and the time follows from the other goals.
	Takeover time.Duration

	// Stop is how long the work needs to stop after its context is canceled.
	Stop time.Duration

	// Skew is the maximum clock skew between the database's nodes.
	Skew time.Duration

	Held int // the number of locks that one process holds at once; the default is 500
	Rate int // the number of locks that one process acquires per second; the default is 10
}

// Advice contains the settings that [Recommend] has chosen, and the reasons for them.
type Advice struct {
	Config      mutex.Config // sets TTL, Renew and Margin, and also ConfirmTimeout if Measured.Lag is set
	Connections int          // a sufficient limit for the store's connections; never below the default of any store

	Takeover time.Duration // a crashed holder blocks the others for at most this long

	// Reasons explain each setting, in the order of the fields above.
	Reasons []Reason
}

// Reason explains one setting in text that is meant for people.
type Reason struct {
	Setting string // the name of the setting, such as "TTL"
	Value   string // the recommended value, such as "28s"
	Why     string
	Worst   string // the worst case with this value
}

const (
	defaultOutage = 10 * time.Second
	defaultHeld   = 500
	defaultRate   = 10

	// leastSilence is the shortest time without a response that a lock must survive. Even on a good machine, a process
	// can pause and a packet can be lost.
	leastSilence = 500 * time.Millisecond
	// pauses is the backoff between the attempts of a renewal.
	pauses = 100 * time.Millisecond
	// notice is the longest time between the expiry of the holder's row and a waiter's next poll.
	notice = 50 * time.Millisecond

	// Concurrent requests are batched, so any number of callers needs at most maxStatements connections: two each for
	// grants, releases and minimum holds, and as many again for contended names.
	maxStatements = 12

	maxCount = 1_000_000
	fastest  = 20 // at most this many renewals are sent in the longest outage that a lock survives
)

// Recommend returns settings that meet the goals, provided that the store and the machine are at most twice as slow as
// measured.
//
// It returns an error that matches [store.ErrInvalid] if a value is negative or too large, or if the goals contradict
// each other. For example, a lock cannot both survive an outage of a minute and be free ten seconds after a crash. In
// that case, the error says which goals would be possible.
func Recommend(m Measured, g Goals) (Advice, error) {
	times := []time.Duration{m.Answer, m.Timer, m.Lag, g.Outage, g.Takeover, g.Stop, g.Skew}
	if slices.Min(times) < 0 || min(g.Held, g.Rate) < 0 {
		return Advice{}, fmt.Errorf("%w: a measured value or a goal is negative", store.ErrInvalid)
	}
	if slices.Max(times) > limits.MaxTTL || max(g.Held, g.Rate) > maxCount {
		return Advice{}, fmt.Errorf("%w: a measured value or a goal is too great: "+
			"times can be up to %v, numbers up to %d", store.ErrInvalid, limits.MaxTTL, maxCount)
	}

	g = g.withDefaults()
	unhurried := g
	unhurried.Takeover = 0
	if a, _ := solve(m, unhurried); a.Config.TTL > limits.MaxTTL {
		return Advice{}, fmt.Errorf("%w goals: they need a TTL of %v, and %v is the longest",
			store.ErrInvalid, a.Config.TTL, limits.MaxTTL)
	}

	a, ok := solve(m, g)
	if !ok {
		return Advice{}, contradiction(m, g)
	}

	// Each batch of renewals can need three connections, one for each attempt. A Lock and its Unlock each use a
	// connection for one round trip, until there are so many that they are batched.
	batches := (g.Held + store.MaxBatch - 1) / store.MaxBatch
	inFlight := math.Ceil(2 * float64(g.Rate) * m.Answer.Seconds())
	needed := 3*batches + int(min(max(1, inFlight), maxStatements))

	// A limit below the default saves nothing, because a store opens only the connections that it needs. It would take away
	// those that replace a silent connection.
	a.Connections = max(needed, limits.DefaultConns)
	a.Reasons = reasons(a, m, g)
	return a, nil
}

// solve computes the durations. It returns false if the takeover would take too long.
func solve(m Measured, g Goals) (Advice, bool) {
	slow := 2 * (m.Answer + m.Lag)

	// In the worst case, the outage starts just when a renewal is sent. The rest of the trust window is divided into
	// three attempts of equal length, or more if they would exceed limits.MaxCall. Attempts during the outage can be lost
	// on dead connections, so the last attempt must begin after the outage, and must have enough time for a slow response.
	silence := max(g.Outage*3/2+3*slow+pauses, leastSilence)

	// A waiter's request may be in flight when the row expires, and still be refused, so a takeover can need two
	// requests.
	blocked := notice + 2*slow
	least := g.Stop + g.Skew + 2*m.Timer // the minimum Margin

	// A renewal is sent at most 1.1 intervals after the last one. With the default ratios, TTL/3 and TTL/10, this
	// leaves 8/15 of the TTL.
	ttl := roundUp(silence * 15 / 8)
	renew := ttl / 3
	margin := ttl / 10
	if renew > limits.MaxRenew || margin < least {
		renew = roundDown(min(renew, limits.MaxRenew))
		margin = roundUp(max(margin, least))
		ttl = roundUp(silence + renew*11/10 + margin)
	}

	most := roundDown(max(g.Takeover-blocked, 0))
	if g.Takeover > 0 && ttl > most {
		ttl = most
		margin = roundUp(max(most/10, least))
		renew = roundDown((ttl - margin - silence) * 10 / 11)
		if renew < silence/fastest {
			return Advice{}, false
		}
	}

	a := Advice{Config: mutex.Config{TTL: ttl, Renew: renew, Margin: margin}, Takeover: ttl + blocked}
	if m.Lag > 0 {
		a.Config.ConfirmTimeout = roundUp(max(2*slow, min(time.Second, silence/2)))
	}
	return a, true
}

// contradiction returns an error that says how to change one of the goals.
func contradiction(m Measured, g Goals) error {
	longer := g
	for {
		longer.Takeover = roundUp(longer.Takeover * 21 / 20)
		if _, ok := solve(m, longer); ok {
			break
		}
	}

	shorter := g
	for shorter.Outage > time.Millisecond {
		shorter.Outage = max(roundDown(shorter.Outage*19/20), time.Millisecond)
		if _, ok := solve(m, shorter); ok {
			break
		}
	}

	err := fmt.Errorf("%w goals: a lock that survives %v without a response from this store "+
		"can block the others for %v after a crash, not only for %v",
		store.ErrInvalid, text(g.Outage), longer.Takeover, text(g.Takeover))
	if _, ok := solve(m, shorter); ok {
		err = fmt.Errorf("%w; allow that, or ask for an outage of at most %v", err, shorter.Outage)
	}
	return err
}

func (g Goals) withDefaults() Goals {
	if g.Outage == 0 {
		g.Outage = defaultOutage
	}
	if g.Held == 0 {
		g.Held = defaultHeld
	}
	if g.Rate == 0 {
		g.Rate = defaultRate
	}

	return g
}

// roundUp and roundDown round to two significant digits, so that the settings are easy to read.
func roundUp(d time.Duration) time.Duration {
	down := roundDown(d)
	if down < d {
		return down + unit(d)
	}
	return d
}

func roundDown(d time.Duration) time.Duration { return d.Truncate(unit(d)) }

func unit(d time.Duration) time.Duration {
	u := time.Millisecond
	for d >= 100*u {
		u *= 10
	}
	return u
}
