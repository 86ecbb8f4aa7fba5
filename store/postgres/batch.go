package postgres

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/share"
)

// Renew implements [store.Store]. It takes a second round trip only if another session has locked some of the rows.
func (s *Store) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.renewals.do(ctx, claims, store.Claim.Validate)
}

// Release implements [store.Store]. Concurrent calls for one claim each share a statement. It takes a second round trip
// only if another session has locked some of the rows, if a single claim does not own its row, or if a grant has left
// its place behind.
func (s *Store) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.releases.do(ctx, claims, store.Claim.ValidateKey)
}

func (s *Store) newRenewals() *batch {
	return &batch{pool: s.pool, op: "renew", sql: s.sql.renew, args: func(claims []store.Claim, wait, _ string) []any {
		return []any{column(claims, millisOf), wait}
	}}
}

func (s *Store) newReleases() *batch {
	b := &batch{pool: s.pool, op: "release", sql: s.sql.release, channel: s.channel, args: func(claims []store.Claim, wait, channel string) []any {
		return []any{sparse(claims, func(c store.Claim) string { return unusualPlace(store.Claim{Name: c.Name}) }), wait, channel}
	}}
	return b.share(s.sql.delete, "busy")
}

// batch is an operation whose statement begins with batchSQL.
type batch struct {
	pool    *pool
	op      string
	sql     versions
	args    func(claims []store.Claim, wait, channel string) []any // the parameters from $3 on
	channel string                                                 // what the statement notifies
	queue   *share.Queue[store.Claim, outcome]                     // nil: calls share no statement
}

// outcome is the answer of such a statement for one claim.
type outcome struct {
	row
	state  string // "done", "lost" or "busy"; "" if the claim is not in the answer
	placed bool   // the claim was released, and its owner still has the name's place
}

// do answers the claims. Usually the first round trip answers all of them.
func (b *batch) do(ctx context.Context, claims []store.Claim, validate func(store.Claim) error) ([]store.Result, error) {
	results, open, err := store.ValidateBatch(claims, validate)
	if err != nil {
		return nil, err
	}
	var places []store.Claim
	var failure error = &store.UnavailableError{Op: b.op, Busy: true, Err: errBusy}
	for round := 0; round < attempts && len(open) > 0; round++ {
		outcomes, err := b.ask(ctx, round, column(open, func(i int) store.Claim { return claims[i] }))
		if err != nil && len(open) == len(claims) {
			return nil, err
		}
		if err != nil {
			failure = err
			break
		}
		var busy []int
		for n, i := range open {
			o := &outcomes[n]
			switch results[i].Lease = o.lease; o.state {
			case "done":
			case "busy":
				busy = append(busy, i)
			default:
				results[i].Err = store.Lost(claims[i], o.lease)
			}
			if o.placed {
				places = append(places, store.Claim{Name: store.Place(claims[i].Name), Owner: claims[i].Owner})
			}
		}
		open = busy
	}
	for _, i := range open {
		results[i] = store.Result{Err: failure}
	}
	if len(places) > 0 {
		// They would reserve free names for owners who never ask again (rule S15). After an error they expire soon.
		_, _ = b.send(ctx, b.sql.wait, briefly, func() []store.Claim { return places })
	}
	return results, nil
}

// ask chooses the statement for a round. The first round skips locked rows, unless waiting delays no other claim.
func (b *batch) ask(ctx context.Context, round int, claims []store.Claim) ([]outcome, error) {
	sql := b.sql.wait
	switch {
	case round > 0:
	case len(claims) > 1:
		sql = b.sql.skip
	case b.queue != nil:
		o, err := b.queue.Do(ctx, claims[0])
		return []outcome{o}, err
	}
	shortest := slices.MinFunc(claims, func(a, b store.Claim) int { return cmp.Compare(a.TTL, b.TTL) }).TTL
	wait := patience(cmp.Or(shortest, time.Minute)) // a release needs no TTL
	return b.send(ctx, sql, wait, func() []store.Claim { return claims })
}

// send sends a statement with the lock timeout wait. It takes the claims when it has a connection.
func (b *batch) send(ctx context.Context, sql, wait string, take func() []store.Claim) (outcomes []outcome, err error) {
	channel := b.channel
	c := call{op: b.op, planned: true, sql: sql, lateArgs: func() []any {
		claims := take()
		outcomes = make([]outcome, len(claims))
		return append([]any{column(claims, nameOf), column(claims, ownerOf)}, b.args(claims, wait, channel)...)
	}}
	var o outcome
	var n int64
	read := o.scanner([]any{&n, &o.state}, &o.placed)
	scan := func(rows pgx.Rows) error {
		if err := read(rows); err != nil {
			return err
		}
		outcomes[n-1] = o
		return nil
	}
	const queueFull = "54000" // all applications of a server share one queue of notifications
	if err = b.pool.query(ctx, c, scan); code(err) == queueFull && channel != "" {
		channel = "" // waiting processes poll too
		err = b.pool.query(ctx, c, scan)
	}
	return outcomes, err
}
