package mssql

import (
	"context"
	"database/sql"
	"sync/atomic"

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
