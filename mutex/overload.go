package mutex

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/internal/tenure"
	"github.com/aaravsoft/leasehold/mutex/internal/gate"
	"github.com/aaravsoft/leasehold/store"
)

// admission is the shell around the client's [gate.Gate].
type admission struct {
	door   door
	full   atomic.Uint32 // the latest [gate.Gate.Full]
	warned atomic.Int64  // when the log last said that callers are turned away, in Unix nanoseconds

	// Client.mu guards these:
	gate.Gate
	probe *time.Timer // runs while tickets wait
}

// door is locked before Client.mu by callers who come or leave. So at most one of them waits for that mutex, and answers
// and Unlocks never queue behind thousands.
type door struct {
	mu      sync.Mutex
	callers atomic.Int64 // inside, or waiting
	waited  atomic.Int64 // how long the latest one has waited; zero unless there is a crowd
}

// crowd is more callers than one statement serves. If fewer wait for long, the machine is busy with something else.
const crowd = store.MaxBatch + 1

func (d *door) lock() {
	if d.callers.Add(1) < crowd {
		d.mu.Lock()
		return
	}
	came := time.Now()
	d.mu.Lock()
	d.waited.Store(int64(time.Since(came)))
}

func (d *door) unlock() {
	if d.callers.Add(-1) < crowd {
		d.waited.Store(0)
	}
	d.mu.Unlock()
}

// turnAway reports whether a new caller has no chance to be served in time. Such a caller joins no queue: under overload
// the processor is scarce too, and waiting in vain would take it from those who can be served.
func (c *Client) turnAway(ctx context.Context, wait time.Duration) bool {
	full, atDoor := gate.Full(c.gate.full.Load()), time.Duration(c.gate.door.waited.Load())
	if full == 0 && atDoor == 0 {
		return false
	}
	deadline, limited := ctx.Deadline()
	left := time.Until(deadline)
	if wait >= 0 && (!limited || wait < left-maxGrace) {
		left, limited = max(wait+maxGrace, wait), true // the sum may overflow
	}
	if !limited || !full.For(left) && left >= gate.Ample(atDoor) {
		return false
	}
	backoff.Sleep(ctx, gate.Slack) // or a caller that tries again in a loop would add to the overload
	return true
}

// admit reports whether the queue may send a request now. If not, it advances again when it may.
//
// One request serves any of the callers. If they differ much, the queue waits in two lanes, and takes the first turn that
// comes. With one lane, hasty callers would keep a patient one from being served, or it would take them behind a batch.
func (l *waitList) admit(now time.Time, patient, newest gate.Need) bool {
	g, differ := &l.client.gate, !newest.Resembles(patient)
	admitted := g.Admit(now, &l.ticket, patient) || differ && g.Admit(now, &l.hastyTicket, newest)
	if admitted {
		g.Leave(&l.ticket)
	}
	if admitted || !differ {
		g.Leave(&l.hastyTicket)
	}
	return admitted
}

// leaveGateUnless ends the queue's wait for the gate, unless it still has a request to send.
func (l *waitList) leaveGateUnless(gated bool) {
	if !gated {
		l.client.gate.Leave(&l.ticket)
		l.client.gate.Leave(&l.hastyTicket)
	}
	l.client.followGate()
}

// measure tells the gate how long an answer took. Called with Client.mu held.
func (c *Client) measure(r gate.Request, a tenure.Answer) {
	switch took := c.clk.Now().Since(a.Sent); a.Kind {
	case tenure.Granted:
		c.gate.Answered(time.Now(), r, gate.Granted, took)
	case tenure.Refused:
		c.gate.Answered(time.Now(), r, gate.Refused, took)
	default:
		if a.Kind == tenure.Failed && (errors.Is(a.Err, context.Canceled) || errors.Is(a.Err, store.ErrLimit)) {
			c.gate.Unanswered(time.Now(), took)
		}
	}
}

// beginRelease counts a release at the gate, until endRelease.
func (c *Client) beginRelease() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gate.Release()
}

// endRelease lets others go. Called with Client.mu held.
func (c *Client) endRelease() {
	c.gate.Released()
	c.openGate()
}

// makeRoom reports that a request is over, and lets others go. Called with Client.mu held.
func (c *Client) makeRoom() {
	c.gate.End()
	c.openGate()
}

func (c *Client) openGate() {
	if c.gate.Waiting() == 0 {
		return
	}
	now := time.Now()
	for t := c.gate.Next(now); t != nil; t = c.gate.Next(now) {
		t.Wake()
	}
	c.followGate()
}

// followGate is called after each change of the gate. It keeps a timer running exactly while tickets wait, because no
// request in flight may ever be answered.
func (c *Client) followGate() {
	g := &c.gate
	switch waiting := g.Waiting() > 0; {
	case !waiting && g.probe != nil:
		g.probe.Stop()
		g.probe = nil
		g.full.Store(0)
	case waiting && g.probe == nil:
		var probe *time.Timer
		probe = time.AfterFunc(g.UntilProbe(time.Now()), func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.openGate(); g.probe == probe {
				probe.Reset(g.UntilProbe(time.Now()))
			}
		})
		g.probe = probe
	case waiting:
		g.full.Store(uint32(g.Full(time.Now())))
	}
}

var errOverloaded = &store.UnavailableError{Op: "acquire", Err: store.ErrOverloaded}

// turnedAwayError is errOverloaded for a name. Its text is made on demand: under overload the processor is scarce.
type turnedAwayError struct{ name string }

func (e *turnedAwayError) Error() string {
	return fmt.Sprintf("mutex: lock %q: %v", e.name, errOverloaded)
}
func (e *turnedAwayError) Unwrap() error { return errOverloaded }

// keptBack returns an error if the gate is the reason why the callers have no lock. An answer of the store says more, unless
// the gate has kept the next request back for long.
func (l *waitList) keptBack() error {
	switch g := &l.client.gate; {
	case !l.ticket.Waits(), l.last != nil && !g.Delays(time.Now(), &l.ticket):
		return nil
	case !g.Silent():
		return errOverloaded
	case errors.Is(l.last, ErrUnavailable): // it says more about the outage
		return nil
	}
	return &store.UnavailableError{Op: "acquire", Err: errNoAnswer}
}

// reportOverload reports a caller that was turned away. The log gets a warning from time to time.
func (c *Client) reportOverload(name string, started time.Time, err error) {
	if !c.events.wants(evRefused) || !errors.Is(err, store.ErrOverloaded) {
		return
	}
	c.events.emit(evRefused, Event{Name: name, Waited: time.Since(started), Err: errOverloaded})
	now, last := time.Now().UnixNano(), c.gate.warned.Load()
	if log := c.cfg.Logger; log != nil && time.Duration(now-last).Abs() >= warnEvery && c.gate.warned.CompareAndSwap(last, now) {
		c.events.call(func() { log.Warn("leasehold: the store is overloaded, and callers are turned away") })
	}
}
