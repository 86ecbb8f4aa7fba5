package tenure

import (
	"context"
	"time"
)

// PassTo ends the tenure, and asks the store once to give its row to a new one, whose process has waited this long. It
// reports whether that has succeeded within limit. Then the next Acquire of the successor returns the grant without a
// request. Otherwise the caller goes on with Release.
//
// The statement may be applied at any later time. That is safe: no work depends on this tenure's row any more, and for the
// successor it is an Acquire without an answer.
func (t *Tenure) PassTo(successor *Tenure, waited, limit time.Duration) bool {
	t.end()
	claim := successor.claim
	claim.Predecessor, claim.Waited = t.claim.Owner, waited
	ctx, leave := context.WithTimeout(context.Background(), limit) // not as the call's limit: the breaker would count a failure
	defer leave()
	a := successor.send(ctx, claim)
	successor.keep(a)
	mayBeApplied := successor.Doubtful()

	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleted = t.valid && mayBeApplied // so a Release that finds the row gone reports no loss
	if a.Kind == Granted {
		t.state = t.state.on(evRelease)
	}
	return a.Kind == Granted
}

// keep leaves a grant for the next Acquire. After any other answer, even a late one, that Acquire sends its own request.
func (t *Tenure) keep(a Answer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = nil
	if a.Kind == Granted {
		t.last = &request{sent: a.Sent, late: make(chan *Answer, 1)}
		t.last.late <- &a
	}
}
