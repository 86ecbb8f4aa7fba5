package mssql

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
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
	cfg.Engine = p.engine()
	cfg.Table = t.String()
	p.Pool = sqlpool.Open(c, cfg)
	return p
}

// borrow returns a pool that uses the application's connections.
func borrow(db *sql.DB, t table, cfg sqlpool.Config) *pool {
	p := &pool{table: t}
	cfg.Engine = p.engine()
	cfg.Table = t.String()
	p.Pool = sqlpool.Borrow(db, cfg)
	return p
}

// wrongRole lists the errors of a session whose node has become a secondary or a mirror, has no role, or has become a
// primary that refuses read intent.
var wrongRole = numbers{954, 976, 978, 979, 982, 983, 3906}

func hasWrongRole(err error) bool { return errorNumbers(err).has(wrongRole) }

// engine returns the functions through which package sqlpool handles the errors and sessions of SQL Server.
func (p *pool) engine() sqlpool.Engine {
	return sqlpool.Engine{
		Meaning:       meaningOf,
		Broken:        breaksConnection,
		Unknown:       isUnknownError,
		TimedOut:      timedOut,
		MayBeOneClaim: mayBeOneClaim,
		Unusable:      insideTransaction,
		NotApplied:    insideTransaction,
		Harmless:      lostRace,
		Ready:         resetIfNeeded,
		Silent:        isSilent,
		RoundTrip:     roundTrip,
		Warm:          warmParser,
		Shorten:       p.shorten,
		WaitsForToken: p.own.waitsForToken,
		Abort:         abort,
		Stale:         hasWrongRole,
		Failed:        p.noteFailure,
	}
}

// noteFailure records what the error of a statement reveals about the server.
func (p *pool) noteFailure(err error) {
	// After the collation has changed, a statement fails either with a collation conflict or because FORCESEEK finds no
	// plan.
	if errorNumbers(err).has(collationErrors) || rejectsHints(err) {
		p.stale.Store(true)
	}
	if rejectsHints(err) {
		p.rejectedHint.Store(&err)
	}
}

// resetIfNeeded implements [sqlpool.Engine.Ready]. It resets a session only if its previous call failed, and so might
// have left a transaction open. Resetting after every call would cost the server time. If the server has closed the
// connection, resetIfNeeded returns an error.
func resetIfNeeded(ctx context.Context, conn *sql.Conn, failed bool) error {
	return conn.Raw(func(raw any) error {
		c, ok := raw.(*connection)
		if !ok {
			return nil
		}
		if failed || c.sockets.ended() {
			return c.ResetSession(ctx)
		}
		return nil
	})
}

// loadBatches returns the batched statements, and caches them in p.batches. They depend on the collation of the name
// column, which it reads from the server if the cache is empty or stale.
func (p *pool) loadBatches(ctx context.Context, priority budget.Priority) (*batches, error) {
	if b := p.batches.Load(); b != nil && !p.stale.Load() {
		return b, nil
	}

	var collation, variantProperty sql.NullString
	query := sqlpool.Call{
		Op:       "read the collation of the names",
		Priority: priority,
		SQL:      collationSQL,
		Args:     []any{nvarchar(p.table.String())},
	}
	err := p.Query(ctx, query, keepRows, sqlpool.Into(&collation, &variantProperty))
	if err != nil {
		return nil, err
	}
	if err := checkCollation(p.table, collation.String); err != nil {
		return nil, err
	}

	b := newBatches(p.table, variantOf(variantProperty.String), collation.String)
	p.batches.Store(b)
	p.stale.Store(false)
	return b, nil
}

// seek is like [sqlpool.Pool.Query], but takes the SQL from s, with wait as the lock timeout. If the server rejects the
// query hints, seek sends the statement again without them. It is for statements that have no fallback for single
// claims.
func (p *pool) seek(
	ctx context.Context, s *seeking, wait time.Duration, c sqlpool.Call, begin func(), scan func(*sql.Rows) error,
) error {
	c.SQL = s.hinted.within(wait)
	err := p.Query(ctx, c, begin, scan)
	if !rejectsHints(err) {
		return err
	}

	c.SQL = s.plain.within(wait)
	return p.Query(ctx, c, begin, scan)
}

var collationName = regexp.MustCompile(`^\w+$`)

// errNoCollation is the cause of the error of [checkCollation]. A diagnosis shows its text as the finding.
var errNoCollation = errors.New("the table is missing or hidden, so its collation cannot be read")

// checkCollation makes sure that a name that is about to be spliced into SQL is a plain collation name. The name is
// empty if the table is missing or hidden.
func checkCollation(t table, name string) error {
	if !collationName.MatchString(name) {
		remedy := strings.ReplaceAll(noTable, "{table}", t.String()) + unhide
		return &store.MisconfiguredError{Remedy: remedy, Err: errNoCollation}
	}
	return nil
}
