package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/store"
)

// attempts is the maximum number of attempts of one call, if a row changes during each statement.
const attempts = 3

var errBusy = errors.New("another session has locked or changed the row")

// Acquire implements [store.Store]. Concurrent calls share a statement. A claim that meets a place in line, or has to
// take one, needs a statement of its own.
func (s *Store) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := c.Validate(); err != nil {
		return store.Lease{}, err
	}
	if c.Predecessor != "" {
		return s.passOn(ctx, c)
	}
	if c.Waited < time.Millisecond { // a claim that has waited has probably met a place, so a shared statement would not decide it
		queue := s.grants
		if c.Waits {
			queue = s.inserts
		}
		switch a, err := queue.Do(ctx, c); {
		case err != nil:
			return store.Lease{}, err
		case a.state == "granted":
			s.sweeper.Start(s.sweep)
			return a.lease, nil
		case a.state == "held":
			return store.Lease{}, a.refusal(c)
		}
	}
	lease, err := s.acquireAlone(ctx, c)
	return lease, s.explainTimeout(ctx, c.Name, err)
}

// passOn decides a claim with a predecessor.
func (s *Store) passOn(ctx context.Context, c store.Claim) (store.Lease, error) {
	a, err := s.passes.Do(ctx, c)
	if err == nil && a.state != "granted" {
		err = &store.HeldError{Lease: store.Lease{Name: c.Name}}
	}
	return a.lease, err
}

// acquireAlone decides any claim, with a statement of its own.
func (s *Store) acquireAlone(ctx context.Context, c store.Claim) (store.Lease, error) {
	sent := c
	for range attempts {
		a, err := s.acquire(ctx, sent)
		busy, _ := errors.AsType[*store.UnavailableError](err)
		switch {
		case busy != nil && busy.Busy && sent.Waits:
			sent.Waits = false // another session may have locked the place: answer without writing it (rule S16)
		case err != nil:
			return store.Lease{}, err
		case a.state == "granted":
			s.sweeper.Start(s.sweep)
			return a.lease, nil
		case a.state != "":
			return store.Lease{}, a.refusal(c)
		}
	}
	return store.Lease{}, &store.UnavailableError{Op: "acquire", Busy: true, Err: errBusy}
}

// sweep deletes some expired rows. Errors do not matter, because there will be another sweep.
func (s *Store) sweep(ctx context.Context) (more bool) {
	const most = 2000
	deleted := 0
	err := s.pool.query(ctx, call{op: "sweep", other: true, ends: true, planned: true, sql: s.sql.sweep, args: []any{most}},
		func(rows pgx.Rows) error { return rows.Scan(&deleted) })
	return err == nil && deleted == most
}

// attempt is the answer of a statement to a claim that asks for a name.
type attempt struct {
	row
	state string // "granted", "held", "done" or "reserved"; "" if the claim is undecided
	next  bool
	again *time.Time
}

func (s *Store) acquire(ctx context.Context, c store.Claim) (a attempt, err error) {
	err = s.pool.query(ctx, call{op: "acquire", other: true, planned: true, sql: s.sql.acquire, args: []any{
		c.Name, c.Owner, c.TTL.Milliseconds(), note(c), c.Place(), waitedOf(c), c.Waits, patience(c.TTL),
	}}, func(rows pgx.Rows) error {
		var token int64
		err := a.scan(rows, []any{&a.state}, &token, &a.next, &a.again)
		a.lease.Token, a.lease.Version = uint64(token), uint64(token)
		return err
	})
	return a, err
}

func (a *attempt) refusal(c store.Claim) *store.HeldError {
	refusal := &store.HeldError{Lease: a.lease, Reserved: a.state == "reserved", Next: a.next}
	switch {
	case !c.Waits || a.next:
	case refusal.Done():
		refusal.Again = min(a.lease.Left, time.Second)
	case a.again != nil:
		refusal.Again = a.again.Sub(a.now)
	default:
		refusal.Again = 100 * time.Millisecond // another claim has just taken the place
	}
	return refusal
}

// Queues implements [store.Queuer].
func (s *Store) Queues() bool { return true }

// Passes implements [store.Passer].
func (s *Store) Passes(st store.Store) bool { return st == s }

// patience returns how long a statement waits for rows that another session has locked. It is a twentieth of the lease;
// an attempt may take nearly a third.
func patience(ttl time.Duration) string {
	return fmt.Sprintf("%dms", min(max(ttl/20, 10*time.Millisecond), 2*time.Second).Milliseconds())
}
