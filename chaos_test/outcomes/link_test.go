package outcomes

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// link is the faulty network between one client and the table. It records what really happens to each statement.
type link struct {
	run    *run
	client *client
	table  store.Store // the way to the run's table for Acquire and Release; see [run.batches]

	mu        sync.Mutex
	dice      dice
	trouble   fault // of all statements, until it ends
	ends      time.Time
	latency   time.Duration // the most that any statement is delayed, without counting as a fault
	noRecords bool          // writes of job records are refused
	stall     time.Duration // if not zero, the next refusal is followed by slow responses for this long
}

// fault is what happens to a statement.
type fault string

const (
	none         fault = ""
	refused      fault = "refused"
	requestLost  fault = "request lost"
	responseLost fault = "response lost"
	late         fault = "late" // the client gets an error at once, and the statement is applied later
	slowRequest  fault = "slow request"
	slowResponse fault = "slow response"
)

// statement is a call of the store. Its span ends when the table has responded.
type statement struct {
	span
	client   *client
	op       string
	claims   []store.Claim
	fault    fault
	arrived  time.Time // at the table
	err      error     // the table's response
	outlives bool      // it has reached the table after its caller had stopped waiting
}

var errNetwork = errors.New("the network is broken")

// suffer gives all statements the same fault for d. If the fault is a delay, they are all delayed until d is over.
func (l *link) suffer(f fault, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trouble, l.ends = f, time.Now().Add(d)
}

// slowDown delays each statement by up to latency. That widens the gaps between the steps of a call.
func (l *link) slowDown(latency time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latency = latency
}

// stallAfterRefusal holds up all responses for d, beginning when a name is next refused. So a caller that has decided to wait
// acts on outdated news.
func (l *link) stallAfterRefusal(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stall = d
}

// refuseRecords makes all further writes of job records fail, while locks keep working.
func (l *link) refuseRecords() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noRecords = true
}

// noteRefusal starts the stall, if one is due.
func (l *link) noteRefusal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stall > 0 {
		l.trouble, l.ends, l.stall = slowResponse, time.Now().Add(l.stall), 0
	}
}

// draw returns the fault of the next statement, and its delay.
func (l *link) draw(claims []store.Claim) (fault, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch d := l.dice; {
	case l.noRecords && len(claims) > 0 && claims[0].Record:
		return refused, 0
	case time.Now().Before(l.ends):
		return l.trouble, time.Until(l.ends)
	case d.chance(l.run.faults):
		return oneOf(d, refused, requestLost, responseLost, late, slowRequest, slowResponse), d.N(oneOf(d, ttl/4, ttl, interval))
	case l.latency > 0:
		return none, d.N(l.latency)
	}
	return none, 0
}

// send carries a statement to the table, and its response back. Like some drivers, it ignores a cancellation once the
// statement has been sent.
func send[T any](ctx context.Context, l *link, op string, claims []store.Claim, apply func(context.Context) (T, error)) (response T, err error) {
	if ctx.Err() != nil {
		return response, &store.UnavailableError{Op: op, Err: ctx.Err()}
	}
	r, s := l.run, &statement{client: l.client, op: op, claims: claims, from: time.Now()}
	var delay time.Duration
	s.fault, delay = l.draw(claims)
	r.depart()
	travel := func(delay time.Duration) (T, error) {
		time.Sleep(time.Millisecond + delay)
		s.arrived = time.Now()
		response, err := apply(context.WithoutCancel(ctx))
		s.outlives = s.fault == late || ctx.Err() != nil
		r.arrive(s, err)
		return response, err
	}
	switch s.fault {
	case none, slowRequest:
		return travel(delay)
	case slowResponse:
		defer time.Sleep(delay)
		return travel(0)
	case responseLost:
		_, _ = travel(0)
	case late:
		go func() { _, _ = travel(delay) }() // settle waits for it
	case refused, requestLost:
		time.Sleep(time.Millisecond)
		r.arrive(s, errNetwork)
	}
	return response, &store.UnavailableError{Op: op, Unclear: s.fault != refused, Err: errNetwork}
}

func (r *run) depart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flying++
}

func (r *run) arrive(s *statement, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flying--
	if s.to, s.err = time.Now(), err; len(s.claims) > 0 && !r.judging { // reads change nothing
		r.statements = append(r.statements, s)
	}
}

func (l *link) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	row, err := send(ctx, l, "acquire", []store.Claim{c}, func(ctx context.Context) (store.Lease, error) { return l.table.Acquire(ctx, c) })
	if errors.Is(err, store.ErrHeld) && c.Name == l.run.job.name && c.TTL > ttl { // the job's claim, not a reader's
		l.noteRefusal()
	}
	return row, err
}

func (l *link) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(ctx, l, "renew", claims, func(ctx context.Context) ([]store.Result, error) { return l.run.table.Renew(ctx, claims) })
}

func (l *link) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(ctx, l, "release", claims, func(ctx context.Context) ([]store.Result, error) { return l.table.Release(ctx, claims) })
}

func (l *link) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	return send(ctx, l, "finish", []store.Claim{c}, func(ctx context.Context) (store.Lease, error) { return l.run.table.Finish(ctx, c, hold) })
}

func (l *link) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	return send(ctx, l, "break", []store.Claim{{Name: name, Owner: owner}}, func(ctx context.Context) (store.Lease, error) {
		return l.run.table.Break(ctx, name, owner)
	})
}

func (l *link) Get(ctx context.Context, name string) (store.Lease, error) {
	return send(ctx, l, "get", nil, func(ctx context.Context) (store.Lease, error) { return l.run.table.Get(ctx, name) })
}

func (l *link) Survey(ctx context.Context, names []string) (store.Survey, error) {
	return send(ctx, l, "survey", nil, func(ctx context.Context) (store.Survey, error) { return l.run.table.Survey(ctx, names) })
}

func (l *link) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	return send(ctx, l, "confirm", nil, func(ctx context.Context) ([]time.Time, error) { return l.run.table.Confirm(ctx, leases) })
}

func (l *link) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		rows, err := send(ctx, l, "list", nil, func(ctx context.Context) (rows []store.Lease, _ error) {
			for row, err := range l.run.table.List(ctx, prefix) {
				if err != nil {
					return nil, err
				}
				rows = append(rows, row)
			}
			return rows, nil
		})
		if err != nil {
			yield(store.Lease{}, err)
		}
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}
}

func (l *link) Replicas() int { return l.run.table.Replicas() }

func (l *link) Passes(st store.Store) bool { return st == l }

// Unwrap exposes the optional interfaces of the wrapped store. One of them is Fence, which uses the connection of its
// transaction.
func (l *link) Unwrap() store.Store { return l.run.table }
