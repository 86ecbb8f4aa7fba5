package dashboard

import (
	"cmp"
	"time"
)

// After a reading, the store is left alone for restFactor times as long as the reading took.
const restFactor = 10

// A reading that has waited 5 s for the store would require a rest of 50 s, but the page should recover within 10 s after
// an outage. So such a wait counts only as shortWait. To make up for that, the readings of the next minutes are limited
// more strictly.
const (
	// shortWait is the time for which the stores let a statement run even if it is canceled, so giving up sooner would
	// save nothing.
	shortWait = 500 * time.Millisecond

	// After a failure, the rest is a little longer, and readings give up on a response after a short wait. They do so for
	// impatienceFactor times as long as the failed reading took. That period has to end, because the store may have
	// become permanently slow.
	failureRestFactor = 12
	impatienceFactor  = 60

	// If a reading succeeds after a stall, that stall counts only as shortWait. Further stalls then count in full, for
	// stallFactor times as long as the first one took.
	stallFactor = 120
)

// pace decides when the next reading may begin and how long it waits for a response, so that all readings together keep
// a connection busy for at most a tenth of the time.
type pace struct {
	restUntil      time.Time
	impatientUntil time.Time
	strictUntil    time.Time     // until then, stalls count in full
	latency        time.Duration // the store's response time when it is healthy, or zero if that is unknown
}

// usualWait returns the time within which a healthy store responds.
func (p *pace) usualWait() time.Duration { return min(max(shortWait, 2*p.latency), readLimit) }

// patience returns how long a reading that begins now waits for each response.
func (p *pace) patience(now time.Time) time.Duration {
	if now.Before(p.impatientUntil) {
		return p.usualWait()
	}
	return readLimit
}

// succeeded notes a successful reading. slowest is its longest wait for a response.
func (p *pace) succeeded(began, ended time.Time, slowest time.Duration) {
	p.latency = min(cmp.Or(p.latency, slowest), slowest)
	p.latency = max(p.latency, time.Nanosecond) // a coarse clock can measure zero, which would mean "unknown"

	charged := ended.Sub(began)
	if slowest > p.usualWait() && ended.After(p.strictUntil) {
		charged -= slowest - shortWait
		p.strictUntil = ended.Add(stallFactor * slowest)
	}
	p.restUntil = ended.Add(restFactor * charged)
}

// failed notes a reading that has failed.
func (p *pace) failed(began, ended time.Time) {
	took := ended.Sub(began)
	patience := p.patience(began)

	work := max(took-patience, 0) // no wait can have lasted longer than the patience
	charged := min(took, shortWait) + work
	p.restUntil = ended.Add(failureRestFactor * charged)

	if patience == readLimit && took > shortWait {
		p.impatientUntil = ended.Add(impatienceFactor * took)
	}
}
