package dashboard

import "time"

const (
	// After a reading, the store is left alone for restFactor times as long as the reading took.
	restFactor = 10

	// maxFailureRest limits the rest after a failure. An attempt that hangs for readLimit, this rest and the next reading
	// together let the page recover within 10 s after an outage.
	maxFailureRest = 2 * time.Second

	// A wait for one response that takes longer than usualWait is a stall, such as a login after a restart.
	usualWait = 500 * time.Millisecond
)

// pace decides when the next reading may begin, so that all readings together keep a connection busy for at most a tenth of
// the time. Waiting for a store that is down does not count, because the page would then miss the end of the outage.
type pace struct {
	restUntil time.Time
	stalled   bool // the last reading has succeeded after a stall
}

// succeeded notes a successful reading. slowest is its longest wait for a response.
func (p *pace) succeeded(began, ended time.Time, slowest time.Duration) {
	took := ended.Sub(began)
	stalled := slowest > usualWait

	// A single stall is a short outage. If the next reading stalls too, the store is slow, and all of its time counts.
	if stalled && !p.stalled {
		took -= slowest - usualWait
	}
	p.stalled = stalled
	p.restUntil = ended.Add(restFactor * took)
}

// failed notes a reading that has failed.
func (p *pace) failed(began, ended time.Time) {
	p.stalled = false
	p.restUntil = ended.Add(min(restFactor*ended.Sub(began), maxFailureRest))
}
