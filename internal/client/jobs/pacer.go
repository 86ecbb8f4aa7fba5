package jobs

import (
	"context"
	"sync"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
)

// pacer keeps the writes of records from adding to an outage. While the store is unavailable, all writers share one
// backoff, so a thousand pending records cause no more attempts than one. The first response releases all of them.
type pacer struct {
	mu     sync.Mutex
	outage *outage // nil while the store responds
}

type outage struct {
	over     chan struct{}
	turn     chan struct{} // the writer that has sent to it sleeps for the next backoff, and owns attempts
	attempts int
}

// observe notes the result of an attempt.
func (p *pacer) observe(unavailable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case unavailable && p.outage == nil:
		p.outage = &outage{over: make(chan struct{}), turn: make(chan struct{}, 1)}
	case !unavailable && p.outage != nil:
		close(p.outage.over)
		p.outage = nil
	}
}

// wait returns when the caller may make an attempt, or when ctx is canceled.
func (p *pacer) wait(ctx context.Context) {
	p.mu.Lock()
	o := p.outage
	p.mu.Unlock()

	if o == nil {
		return
	}
	select {
	case o.turn <- struct{}{}:
		backoff.Sleep(ctx, backoff.Jitter(backoff.Retries.Delay(o.attempts)))
		o.attempts++
		<-o.turn
	case <-o.over:
	case <-ctx.Done():
	}
}
