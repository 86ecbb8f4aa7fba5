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

// pool sends SQL batches to one server, and caches what it has learned about that server.
type pool struct {
	*sqlpool.Pool
	own   *connector // nil if the connections belong to the application
	table table

	batches atomic.Pointer[batches] // nil until the collation of the names is known
	stale   atomic.Bool             // the collation has changed and must be read again

	rejectedHint atomic.Pointer[error] // the latest error about a hint, for Diagnose
}

// newPool returns a pool with its own connections.
func newPool(c *connector, t table, cfg sqlpool.Config) *pool {
	p := &pool{own: c, table: t}
	cfg.Engine, cfg.Table = p.engine(), t.String()
	p.Pool = sqlpool.Open(c, cfg)
	return p
}

// borrow returns a pool that uses the application's connections.
func borrow(db *sql.DB, t table, cfg sqlpool.Config) *pool {
	p := &pool{table: t}
	cfg.Engine, cfg.Table = p.engine(), t.String()
	p.Pool = sqlpool.Borrow(db, cfg)
	return p
}

// wrongRole lists the errors of a session whose node has become a secondary or a mirror, has no role, or has become a primary that
// refuses read intent.
var wrongRole = numbers{954, 976, 978, 979, 982, 983, 3906}

func (p *pool) engine() sqlpool.Engine {
	return sqlpool.Engine{
		Meaning: meaningOf, Broken: broken, Unknown: unknown, TimedOut: timedOut, MayBeOneClaim: mayBeOneClaim, Harmless: lostRace,
		Ready: resetIfNeeded, RoundTrip: roundTrip, Warm: warmParser, Shorten: p.shorten, WaitsForToken: p.own.waitsForToken,
		Stale: func(err error) bool { return all(err).has(wrongRole) },
		Failed: func(err error) {
			// After the collation has changed, a statement fails either with a collation conflict or because FORCESEEK
			// finds no plan.
			if reported := all(err); reported.has(collations) || reported.has(hints) {
				p.stale.Store(true)
			}
			if all(err).has(hints) {
				p.rejectedHint.Store(&err)
			}
		},
	}
}

// resetIfNeeded resets a session only after an error that might have left a transaction open. A reset costs the server
// time, and a batch that succeeds or loses a race leaves nothing behind.
func resetIfNeeded(ctx context.Context, conn *sql.Conn, failed bool) error {
	return conn.Raw(func(raw any) error {
		if c, ok := raw.(*connection); ok && (failed || c.sockets.ended()) {
			return c.ResetSession(ctx)
		}
		return nil
	})
}

// texts returns the batched statements. They depend on the collation of the name column, which the first call reads
// from the server.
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

// seek is like Query, for a statement that has no fallback for single claims. If the server rejects its hints, seek
// sends it again without them.
func (p *pool) seek(ctx context.Context, s *seeking, wait time.Duration, c sqlpool.Call, begin func(), scan func(*sql.Rows) error) error {
	c.SQL = s.hinted.within(wait)
	if err := p.Query(ctx, c, begin, scan); !all(err).has(hints) {
		return err
	}
	c.SQL = s.plain.within(wait)
	return p.Query(ctx, c, begin, scan)
}

var collationName = regexp.MustCompile(`^\w+$`)

// checkCollation makes sure that a name that is about to be spliced into SQL is a plain collation name. The name is
// empty if the table is missing.
func checkCollation(t table, name string) error {
	if !collationName.MatchString(name) {
		return &store.MisconfiguredError{Remedy: strings.ReplaceAll(noTable, "{table}", t.String())}
	}
	return nil
}

// operations holds the calls that can be batched.
type operations struct {
	grants, turns, handoffs *sqlpool.Operation[store.Claim, attempt]
	nexts, laters           *sqlpool.Operation[lineUpdate, resultRow]
	releases                *sqlpool.Operation[store.Claim, deletion]
	finishes                *sqlpool.Operation[store.Claim, resultRow]
}

func newOperations(p *pool, sql *statements) operations {
	claim := func(c store.Claim) store.Claim { return c }
	return operations{
		grants:   newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.acquireOne, acquireMany),
		turns:    newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.turnOne, acquireMany),
		handoffs: newOperation(p, "acquire", sqlpool.Releasing, claim, sql.handoffOne, handoffMany), // an Unlock waits for it
		nexts:    newOperation(p, "wait in line", sqlpool.Ordinary, lineUpdate.claim, sql.nextOne, nextMany),
		laters:   newOperation(p, "wait in line", sqlpool.Ordinary, lineUpdate.claim, sql.laterOne, laterMany),
		releases: newOperation(p, "release", sqlpool.Releasing, claim, sql.releaseOne, releaseMany),
		finishes: newOperation(p, "finish", sqlpool.Releasing, claim, sql.finishOne, finishMany),
	}
}

// newOperation returns an operation for requests of type R. claim returns the strings of a request as a claim. one
// builds the statement for a single request, and many builds the batched statement, which needs the collation of the
// names.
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
		// A lone caller is sent on its own while the collation is unknown, so that a program that takes one lock does
		// not pay a round trip to read it.
		Apart: func(r R, lone bool) bool { return lone && p.batches.Load() == nil || !p.fitsJSON(claim(r)) },
	})
}
