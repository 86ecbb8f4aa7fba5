package mssql

import (
	"context"
	"database/sql"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// pool sends batches to one server, and remembers what it has learnt about that server.
type pool struct {
	*sqlpool.Pool
	own   *connector // nil: the connections belong to the application
	table table

	batches atomic.Pointer[batches] // nil until the collation of the names is known
	stale   atomic.Bool             // that collation has changed
}

// newPool returns a pool with its own connections.
func newPool(c *connector, t table, cfg sqlpool.Config) *pool {
	p := &pool{own: c, table: t}
	cfg.Engine, cfg.Table = p.engine(), t.String()
	p.Pool = sqlpool.Open(c, cfg)
	return p
}

// borrow returns a pool on a database of the application.
func borrow(db *sql.DB, t table, cfg sqlpool.Config) *pool {
	p := &pool{table: t}
	cfg.Engine, cfg.Table = p.engine(), t.String()
	p.Pool = sqlpool.Borrow(db, cfg)
	return p
}

func (p *pool) engine() sqlpool.Engine {
	return sqlpool.Engine{
		Meaning: meaningOf, Spoilt: spoilt, Unknown: unknown, TimedOut: timedOut, MayBeOneClaim: mayBeOneClaim, Harmless: lostRace,
		Ready: resetIfNeeded, RoundTrip: roundTrip, Warm: warmParser, Shorten: p.shorten, WaitsForToken: p.own.waitsForToken,
		Failed: func(err error) {
			if reported := all(err); reported.has(collations) || reported.has(hints) { // FORCESEEK finds no plan with another collation
				p.stale.Store(true)
			}
		},
	}
}

// resetIfNeeded resets a session only after an error, which might have left a transaction open. A batch that succeeds or
// loses a race leaves nothing behind, and a reset costs the server time.
func resetIfNeeded(ctx context.Context, conn *sql.Conn, failed bool) error {
	return conn.Raw(func(raw any) error {
		if c, ok := raw.(*connection); ok && (failed || c.sockets.ended()) {
			return c.ResetSession(ctx)
		}
		return nil
	})
}

// texts returns the statements for many claims. It reads the collation of the names only once.
func (p *pool) texts(ctx context.Context, priority sqlpool.Priority) (*batches, error) {
	if b := p.batches.Load(); b != nil && !p.stale.Load() {
		return b, nil
	}
	var collation, property sql.NullString
	err := p.Query(ctx, sqlpool.Call{Op: "read the collation of the names", Priority: priority, SQL: collationSQL, Args: []any{nvarchar(p.table.String())}},
		func() {}, sqlpool.Into(&collation, &property))
	if err != nil {
		return nil, err
	}
	if err := checkCollation(p.table, collation.String); err != nil {
		return nil, err
	}
	b := newBatches(p.table, variantOf(property.String), collation.String)
	p.batches.Store(b)
	p.stale.Store(false)
	return b, nil
}

// seek is Query for a statement whose callers cannot ask one by one instead. If the server refuses its hints, it is sent
// once more without them.
func (p *pool) seek(ctx context.Context, s *seeking, wait time.Duration, c sqlpool.Call, begin func(), scan func(*sql.Rows) error) error {
	c.SQL = s.hinted.within(wait)
	if err := p.Query(ctx, c, begin, scan); !all(err).has(hints) {
		return err
	}
	c.SQL = s.plain.within(wait)
	return p.Query(ctx, c, begin, scan)
}

var collationName = regexp.MustCompile(`^\w+$`)

// checkCollation makes sure that only the name of a collation gets into a statement.
func checkCollation(t table, name string) error {
	if !collationName.MatchString(name) {
		return &store.MisconfiguredError{Remedy: strings.ReplaceAll(noTable, "{table}", t.String())}
	}
	return nil
}

// operations are the calls whose callers share statements.
type operations struct {
	grants, turns, passes *sqlpool.Operation[store.Claim, attempt]
	nexts, laters         *sqlpool.Operation[standing, answer]
	releases              *sqlpool.Operation[store.Claim, deletion]
	finishes              *sqlpool.Operation[store.Claim, answer]
}

func newOperations(p *pool, sql *statements) operations {
	claim := func(c store.Claim) store.Claim { return c }
	return operations{
		grants:   newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.acquireOne, acquireMany),
		turns:    newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.turnOne, acquireMany),
		passes:   newOperation(p, "acquire", sqlpool.Releasing, claim, sql.passOne, passMany), // an Unlock waits for it
		nexts:    newOperation(p, "wait in line", sqlpool.Ordinary, standing.claim, sql.nextOne, nextMany),
		laters:   newOperation(p, "wait in line", sqlpool.Ordinary, standing.claim, sql.laterOne, laterMany),
		releases: newOperation(p, "release", sqlpool.Releasing, claim, sql.releaseOne, releaseMany),
		finishes: newOperation(p, "finish", sqlpool.Releasing, claim, sql.finishOne, finishMany),
	}
}

// newOperation returns an operation for requests of type R. claim returns the texts of a request, one the statement for
// a single request, and many the shared one, which needs the collation of the names.
func newOperation[R, A any](p *pool, op string, priority sqlpool.Priority,
	claim func(R) store.Claim, one func(R) sqlpool.Exchange[A], many func(*batches, []R) sqlpool.Exchange[A],
) *sqlpool.Operation[R, A] {
	return sqlpool.NewOperation(p.Pool, sqlpool.Statements[R, A]{
		Op: op, Priority: priority, One: one,
		Name: func(r R) string { return claim(r).Name },
		Many: func(requests []R) sqlpool.Exchange[A] { return many(p.batches.Load(), requests) },
		Prepare: func(ctx context.Context) error {
			_, err := p.texts(ctx, priority)
			return err
		},
		// A program that takes one lock should not wait for the round trip that reads the collation.
		Apart: func(r R, lone bool) bool { return lone && p.batches.Load() == nil || !p.fitsJSON(claim(r)) },
	})
}
