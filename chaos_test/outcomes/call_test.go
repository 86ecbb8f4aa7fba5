package outcomes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// call is one call of the library. It records both what the library has reported and what the work has really done.
type call struct {
	span   // from just before the call until just after it
	run    *run
	dice   dice
	client *client
	id     string // the metadata of its claims
	what   string
	name   string
	opts   []mutex.Option
	tick   int           // from 1 for a call of the job
	pause  time.Duration // of a Pause
	err    error

	ownParent bool // its DoTx gets a parent context that carries no guard

	// If the work was called:
	guard    *mutex.Guard
	ctx      context.Context
	names    []string // the rows that it holds
	work     span
	ended    atomic.Pointer[time.Time] // when its context was canceled
	plan     string
	complete bool  // it has neither failed nor left early
	failure  error // what it has returned
	cause    error // why its context had ended when it returned, or nil
	lost     bool  // the library has reported a loss

	tx           *transaction
	request      *request
	outer, inner *call // if one call is in the work of another, for a further lock
}

// span is a time between two readings of the clock.
type span struct{ from, to time.Time }

func (s span) overlaps(o span) bool { return latest(s.from, o.from).Before(earliest(s.to, o.to)) }

func (s span) contains(o span) bool { return !o.from.Before(s.from) && !o.to.After(s.to) }

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

var calls atomic.Int64

func (r *run) newCall(d dice, by *client, what, name string) *call {
	id := fmt.Sprint("call ", calls.Add(1))
	return &call{
		from: time.Now(), run: r, dice: d.fork(), client: by, id: id, what: what, name: name,
		opts: []mutex.Option{mutex.WithMetadata(id)},
	}
}

func (c *call) returns(err error) {
	c.to, c.err = time.Now(), err
	c.lost = c.ran() && (c.lost || errors.Is(err, mutex.ErrLost) || errors.Is(c.guard.Err(), mutex.ErrLost))
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.calls = append(c.run.calls, c)
}

// transaction returns the transaction of the call or of its inner call. It is zero if there is none.
func (c *call) transaction() *transaction {
	if c.inner != nil {
		return c.inner.tx
	}
	return cmp.Or(c.tx, &transaction{})
}

func (c *call) ran() bool { return c.guard != nil }

// held returns the period during which the library told the work that it had the lock. In real time, the context of a
// lost lock may be canceled late, so there a lock counts only if it was never reported as lost.
func (c *call) held() span {
	switch ended := c.ended.Load(); {
	case !c.lost:
		return c.work
	case !c.run.exact:
		return span{}
	case ended != nil:
		return span{c.work.from, earliest(c.work.to, *ended)}
	}
	return c.work
}

func (c *call) excludes(o *call) bool {
	return c != o && slices.ContainsFunc(c.names, func(name string) bool { return slices.Contains(o.names, name) })
}

// look is one reading of the job's row on the primary. It is made without any faults.
type look struct {
	span
	row store.Lease
}

func (r *run) look() {
	from := time.Now()
	row, err := r.table.Get(context.Background(), r.job.name)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return // the primary is down
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.looks = append(r.looks, look{span{from, time.Now()}, row})
}

func (l look) paused() bool { return l.row.Left > 0 && (&mutex.HeldError{Lease: l.row}).Paused() }

func (r *run) format(s span) string {
	return fmt.Sprintf("%.3f–%.3f", s.from.Sub(r.began).Seconds(), s.to.Sub(r.began).Seconds())
}

func (r *run) describe(c *call) string {
	text := fmt.Sprintf("%s %s: %s %s (%s)", r.format(c.span), c.client.instance, c.what, c.name, c.id)
	if c.pause > 0 {
		text += fmt.Sprint(" for ", c.pause)
	}
	if c.ran() {
		text += fmt.Sprintf(", work %s as %s (%s; complete: %v, returns %v, its context: %v)",
			r.format(c.work), c.guard.Owner(), c.plan, c.complete, c.failure, c.cause)
	}
	if t := c.transaction(); !t.commit.IsZero() {
		text += fmt.Sprintf(", commit at %.3f (%s; booked: %v)", t.commit.Sub(r.began).Seconds(), cmp.Or(t.fault, "no fault"), t.booked)
	}
	if q := c.request; q != nil {
		text += fmt.Sprintf(", status %d, Retry-After %q, body %q", q.status, q.retryAfter, q.body)
	}
	return strings.ReplaceAll(fmt.Sprint(text, " → ", c.err), "\n", "; ")
}

// story returns a timeline of everything that happened to a call's name, from shortly before the call until shortly
// after it.
func (r *run) story(about *call) string {
	type line struct {
		at   time.Time
		text string
	}
	var lines []line
	name, around := cmp.Or(about.name, r.job.name), span{about.from.Add(-interval), about.to.Add(interval)}
	add := func(s span, text string) {
		if s.to.After(around.from) && s.from.Before(around.to) {
			lines = append(lines, line{s.to, text})
		}
	}
	add(r.failover, r.format(r.failover)+" failover")
	for _, c := range r.calls {
		if c.name == name || c.name == "" || c.excludes(about) {
			add(c.span, r.describe(c))
		}
	}
	for _, s := range r.statements {
		for _, c := range s.claims {
			if strings.Contains(c.Name, name) {
				add(s.span, fmt.Sprintf("%s     %s %s %s %v %s [%s] → %v", r.format(s.span), s.op, c.Name, c.Owner, c.TTL, c.Metadata, s.fault, s.err))
			}
		}
	}
	for _, l := range r.looks {
		if name == r.job.name {
			add(l.span, fmt.Sprintf("%s     the row: %s, %v left, %s", r.format(l.span), l.row.Owner, l.row.Left, l.row.Metadata))
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	var text strings.Builder
	for _, l := range lines {
		fmt.Fprintln(&text, l.text)
	}
	return text.String()
}
