package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/internal/sharecount"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/share"
)

const (
	// slots is the number of shared statements of one kind in flight: one can run while the other waits for the disk or
	// the network.
	slots = 2

	// overdue is the least time after which a shared statement no longer keeps others waiting.
	overdue = 50 * time.Millisecond

	// briefly is the lock timeout of a statement that can afford to wait for another session's commit, but no longer.
	briefly = "50ms"
)

func (s *Store) newGrants(sql string) *share.Queue[store.Claim, attempt] {
	return s.grantQueue(sql, func([]store.Claim) []any { return []any{briefly} })
}

func (s *Store) newPasses() *share.Queue[store.Claim, attempt] {
	return s.grantQueue(s.sql.pass, func(claims []store.Claim) []any {
		return []any{column(claims, func(c store.Claim) string { return c.Predecessor }), column(claims, waitedOf)}
	})
}

// grantQueue returns the queue of a statement that grants names. more returns its parameters from $6 on.
func (s *Store) grantQueue(sql string, more func([]store.Claim) []any) *share.Queue[store.Claim, attempt] {
	return &share.Queue[store.Claim, attempt]{
		Op: "acquire", Key: nameOf, Slots: slots, Patience: overdue, Shared: &sharecount.Postgres.Grants,
		Send: func(ctx context.Context, take func() []store.Claim) ([]attempt, error) {
			return s.sendGrants(ctx, sql, take, more)
		},
	}
}

// sendGrants sends such a statement for the queued claims.
func (s *Store) sendGrants(ctx context.Context, sql string, take func() []store.Claim, more func([]store.Claim) []any) ([]attempt, error) {
	var claims []store.Claim
	var answers []attempt
	var index map[string]int
	args := func() []any {
		claims = take()
		answers, index = make([]attempt, len(claims)), make(map[string]int, len(claims))
		for i, c := range claims {
			index[c.Name] = i
		}
		return append([]any{
			column(claims, nameOf), column(claims, ownerOf), column(claims, millisOf), sparse(claims, note), sparse(claims, unusualPlace),
		}, more(claims)...)
	}
	var a attempt
	var token int64
	scan := a.scanner([]any{&a.state}, &token)
	err := s.pool.query(ctx, call{op: "acquire", other: true, planned: true, sql: sql, lateArgs: args}, func(rows pgx.Rows) error {
		err := scan(rows)
		a.lease.Token, a.lease.Version = uint64(token), uint64(token)
		if i, ok := index[a.lease.Name]; ok {
			answers[i] = a
		}
		return err
	})
	if askAlone(claims, err) {
		return make([]attempt, len(claims)), nil
	}
	return answers, err
}

// share gives a batch the queue in which calls for one claim share the statement sql. A claim that is missing from its
// answer gets the state in fallback.
func (b *batch) share(sql, fallback string) *batch {
	b.queue = &share.Queue[store.Claim, outcome]{
		Op: b.op, Key: nameOf, Slots: slots, Patience: overdue, Shared: &sharecount.Postgres.Releases,
		Send: func(ctx context.Context, take func() []store.Claim) ([]outcome, error) {
			var claims []store.Claim
			outcomes, err := b.send(ctx, sql, briefly, func() []store.Claim { claims = take(); return claims })
			if askAlone(claims, err) {
				return column(claims, func(store.Claim) outcome { return outcome{state: "busy"} }), nil
			}
			for i := range outcomes {
				outcomes[i].state = cmp.Or(outcomes[i].state, fallback)
			}
			return outcomes, err
		},
	}
	return b
}

// askAlone reports whether the claims of a failed statement may fare better alone. The server has rolled it back, and
// the cause may be one claim's row or text, or the short lock timeout.
func askAlone(claims []store.Claim, err error) bool {
	return err != nil && !unanswered(err) && (len(claims) > 1 || len(claims) == 1 && code(err) == lockTimeout)
}
