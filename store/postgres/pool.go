package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

// poolSize is the size of the pool that [Open] creates, not counting the connection for notifications.
const poolSize = 24

// pool wraps the driver's pool. It prioritizes calls, retries them where that is safe, and classifies their errors.
type pool struct {
	*pgxpool.Pool
	own     bool  // false if the pool belongs to the application, in which case its settings must not change
	table   table // for error messages
	budget  *budget.Budget
	quotas  quotas
	inUse   atomic.Int32  // connections on which a statement is running
	grace   time.Duration // how long a statement on the last connection is waited for; see endWith and login
	listens bool          // whether Listen may open a connection outside the pool

	logins  *logins                 // nil if the pool belongs to the application
	waiters *waiters[*pgxpool.Conn] // likewise
	history servererr.History
	monitor *dial.Monitor
	target  target

	hosts        *hosts.List  // nil unless the pool chooses among several hosts
	refusedFacts atomic.Int32 // how many statements at the end of identitySQL the server does not run

	replica   bool        // the pool only reads, perhaps on a standby
	setLevel  atomic.Bool // the sessions' default isolation level is SERIALIZABLE, which a standby refuses
	conflicts atomic.Bool // a statement has failed because that level is above READ COMMITTED

	plain  atomic.Bool // a pooler, or the settings for one, prevent the use of prepared statements
	caches bool        // the driver prepares the statements of a pgx.Batch
	closed atomic.Bool
	life   context.Context // canceled by close
	end    context.CancelFunc
}

// newPool returns a pool whose field Pool is not set yet.
func newPool(c *pgxpool.Config, own bool, t table) *pool {
	size := int(c.MaxConns)
	if !own {
		size = min(size, poolSize)
	}
	life, end := context.WithCancel(context.Background())
	p := &pool{own: own, table: t, quotas: newQuotas(size), grace: 10 * briefly, life: life, end: end}
	p.monitor = dial.NewMonitor(life, p.takeIdle)
	// Held locks come first: renewals may use all connections, releases all but one, and other calls half.
	p.budget = budget.New(budget.Config{NotRenewals: size - 1, Ordinary: size / 2, Check: p.monitor.Check, Trim: p.trim})
	p.target.configure(c.ConnConfig)
	p.caches = c.ConnConfig.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement
	p.plain.Store(c.ConnConfig.StatementCacheCapacity <= 0)
	return p
}

// borrowed wraps a pool that the application has opened and continues to use.
func borrowed(db *pgxpool.Pool, t table) *pool {
	p := newPool(db.Config(), false, t)
	p.Pool = db
	return p
}

// openPrimary creates the pool for the primary. maxConns is the value of [Config.MaxConns].
func openPrimary(at *address, maxConns int, t table) (*pool, error) {
	if maxConns < 0 {
		return nil, fmt.Errorf("%w MaxConns %d: it must not be negative", store.ErrInvalid, maxConns)
	}
	size := min(cmp.Or(maxConns, poolSize+1), math.MaxInt32)
	listens := size > 2 // in a smaller pool, renewals need the connection more than notifications do
	if listens {
		size--
	}
	p, err := open(at, int32(size), true, t)
	if err == nil {
		p.listens = listens
	}
	return p, err
}

// open creates a pool from a connection string. If writes is true, the pool connects only to the primary.
func open(at *address, size int32, writes bool, t table) (_ *pool, err error) {
	cfg := at.config
	cfg.MaxConns, cfg.MaxConnIdleTime, cfg.MaxConnLifetime, cfg.HealthCheckPeriod = size, at.maxIdle, 0, at.maxIdle/4
	cfg.MinConns, cfg.MinIdleConns = min(cfg.MinConns, size), min(cfg.MinIdleConns, size) // the connection string may set them
	p := newPool(cfg, true, t)                                                            // before the driver dials, which it does at once with pool_min_conns
	c := cfg.ConnConfig
	if writes {
		c.ValidateConnect = p.target.validate
	} else {
		c.ValidateConnect = nil // a replica is asked in any role, whatever target_session_attrs says
	}
	c.OnNotice = noteLocalCommit
	if c.RuntimeParams["application_name"] == "" {
		c.RuntimeParams["application_name"] = "leasehold"
	}
	c.RuntimeParams["client_encoding"] = "UTF8" // the driver always sends UTF-8, and the server must read lock names the same way
	dialer := dial.Dialer()
	if c.ConnectTimeout == 0 { // the connection string sets none
		dialer.Timeout = slowLogin // a name may resolve to several addresses, and a dead one must not use up the time
	}
	p.logins = &logins{life: p.life, maxAge: dial.MaxAge, open: func() int32 { return p.Stat().TotalConns() }}
	p.logins.configure(cfg)
	at.readSecretsAtLogin(cfg)
	p.waiters = newWaiters(p.login, (*pgxpool.Conn).Release)
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return p.dial(ctx, dialer, nil, network, address)
	}
	if writes {
		p.checkServers(cfg, at, dialer)
	}
	if p.Pool, err = pgxpool.NewWithConfig(context.Background(), cfg); err != nil {
		return nil, fmt.Errorf("%w settings of the pool: %w", store.ErrInvalid, err)
	}
	return p, nil
}

// request is one statement, which takes one round trip.
type request struct {
	op      string
	release bool // it ends a lease
	other   bool // neither renewal nor release
	cancel  bool // it is canceled with the caller's context, even after it was sent
	sql     string
	args    []any

	compose     func() (args []any, claims int) // supplies args and claims when the call has a connection
	claims      int                             // the number of claims in the statement
	planned     bool                            // planSQL goes before it
	waitsForRow bool                            // see [budget.Call]
}

// need describes the request to the budget.
func (c *request) need() budget.Call {
	need := budget.Call{WaitsForRow: c.waitsForRow}
	switch {
	case c.release:
		need.Kind = budget.Release
	case !c.other:
		need.Kind = budget.Renewal
	case c.cancel:
		need.Kind = budget.Read
	}
	return need
}

// query sends a statement, and calls scan for each row of its result. The errors that it returns have their class.
//
// Unless c.cancel is set, a statement that was sent runs to its end even if the caller's context is canceled. That
// keeps the connection usable, and tells the caller the real outcome.
func (p *pool) query(ctx context.Context, c request, scan func(pgx.Rows) error) error {
	if p.closed.Load() {
		return errClosed
	}
	if err := ctx.Err(); err != nil {
		return &store.UnavailableError{Op: c.op, Err: err}
	}
	if !c.cancel { // it is part of a lock, and not an operator's query
		p.requirePrimary()
	}
	turn, err := p.budget.Enter(ctx, c.need())
	if err != nil {
		return &store.UnavailableError{Op: c.op, Err: err}
	}
	defer func() { p.budget.Leave(turn, c.claims, err) }()
	if p.closed.Load() { // it was closed while the call waited
		return errClosed
	}
	defer p.monitor.Watch()()
	sent := false
	err = p.send(ctx, &c, &sent, scan)
	if err == nil {
		p.history.Succeeded()
		return nil
	}
	if p.closed.Load() && !sent {
		return errClosed
	}
	return p.classify(ctx, c.op, sent, err)
}

// send takes a connection and uses it. If the connection turns out to be dead before anything was sent, send tries
// another one, once.
func (p *pool) send(ctx context.Context, c *request, sent *bool, scan func(pgx.Rows) error) error {
	for again := false; ; again = true {
		conn, err := p.takeSuitable(ctx, *c)
		if err != nil {
			return err
		}
		p.inUse.Add(1)
		route := socketOf(conn.Conn().PgConn()).route
		done := route.Watch()
		if err = p.execute(ctx, conn, c, scan); !pgconn.SafeToRetry(err) {
			err = route.Explain(err)
		}
		done()
		p.inUse.Add(-1)
		if brokenSession.matches(err) || unknownOutcome.matches(err) {
			hangUp(conn.Conn())
		}
		// Canceling a statement closes its connection, but that says nothing about the other connections.
		left := c.cancel && errors.Is(ctx.Err(), context.Canceled)
		stale := !p.own && err != nil && meaningOf(err) == notPrimary
		if p.own && conn.Conn().IsClosed() && !left || stale && p.monitor.MayPurge() {
			p.closeIdle()
		}
		p.giveBack(conn)
		if *sent = !pgconn.SafeToRetry(err); *sent || again {
			return err
		}
	}
}

// execute runs a statement on a connection. If the server rolls it back and another attempt can succeed, execute
// retries it.
func (p *pool) execute(ctx context.Context, conn *pgxpool.Conn, c *request, scan func(pgx.Rows) error) (err error) {
	const attempts = 4
	warnings := conn.Conn().PgConn().CustomData()
	delete(warnings, localCommit)
	plain, scanned := p.plain.Load(), false
	exchange := func(pgx.Tx) error {
		return p.exchange(ctx, conn, plain, c, func(rows pgx.Rows) error {
			scanned = true
			return scan(rows)
		})
	}
	for range attempts {
		setLevel := p.setLevel.Load()
		if setLevel { // set it for this transaction only, because the session may belong to the application or a pooler
			err = pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, exchange)
		} else {
			err = exchange(nil)
		}
		conflict := c.planned && code(err) == notSerializable
		if conflict {
			p.conflicts.Store(true)
		}
		switch {
		case err == nil && warnings[localCommit] != nil:
			return errLocalCommit
		case scanned: // the caller must not get the rows of two attempts
			return err
		case !plain && (code(err) == notPrepared || code(err) == preparedTwice): // a pooler has given the client another session
			p.plain.Store(true)
			plain = true
		case !plain && code(err) == notSupported: // a column's type may have changed since the statement was prepared
			plain = true
		case p.replica && !setLevel && code(err) == notSupported:
			p.setLevel.Store(true)
		case conflict, code(err) == duplicateKey: // the next attempt sees the other session's row
		default:
			return err
		}
	}
	return err
}

func (p *pool) exchange(ctx context.Context, conn *pgxpool.Conn, plain bool, c *request, scan func(pgx.Rows) error) error {
	caller := ctx
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), limits.Silence, errSilent)
	defer cancel()
	if c.cancel {
		defer p.endWith(caller, cancel)()
	}
	defer context.AfterFunc(p.life, cancel)()
	if c.compose != nil {
		c.args, c.claims = c.compose()
	}
	var err error
	switch {
	case !c.planned:
		err = querySingle(ctx, conn.Conn(), plain, *c, scan)
	case p.caches && !plain:
		err = queryPrepared(ctx, conn.Conn(), p.settings(), *c, scan)
	default:
		err = queryUnprepared(ctx, conn.Conn(), p.settings(), *c, scan)
	}
	// An application's pool may send a cancel request when a context is canceled. If that interrupts the wait for a
	// synchronous standby, the server reports success for a commit that a failover would lose.
	if err == nil && !p.own {
		err = ctx.Err()
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errSilent) {
		return errors.Join(cause, err)
	}
	if errors.Is(err, context.Canceled) && c.cancel && caller.Err() != nil {
		return caller.Err()
	}
	return err
}

// endWith cancels a statement when its caller's context is canceled, which closes the connection.
//
// If the server is not accepting new connections, the pool's last connection may be all that held locks have. A
// statement on that connection therefore gets a grace period in which to finish.
func (p *pool) endWith(caller context.Context, cancel func()) (stop func() bool) {
	earliest := time.Now().Add(p.grace)
	return context.AfterFunc(caller, func() {
		if p.own && !p.replica && p.Stat().TotalConns() == 1 {
			time.AfterFunc(time.Until(earliest), cancel)
		} else {
			cancel()
		}
	})
}

// script executes several statements.
func (p *pool) script(ctx context.Context, op, sql string) error {
	if p.closed.Load() {
		return errClosed
	}
	p.requirePrimary()
	_, err := p.Exec(ctx, sql, pgx.QueryExecModeSimpleProtocol)
	if err != nil {
		return p.classify(ctx, op, !pgconn.SafeToRetry(err), err)
	}
	return nil
}

var (
	errClosed = fmt.Errorf("%w call: the store is closed", store.ErrInvalid)
	errSilent = fmt.Errorf("the server has not responded within %v", limits.Silence)
)

// close ends all calls, and closes the driver's pool unless the application owns it. Canceling life cuts the sockets,
// so the connections first get some time to disconnect cleanly.
func (p *pool) close() {
	p.closed.Store(true)
	p.budget.Close()
	defer p.monitor.Stop()
	if p.hosts != nil {
		p.hosts.Close()
	}
	if p.own {
		defer p.logins.tries.Wait()
		defer time.AfterFunc(dial.Logout, p.end).Stop()
		p.waiters.close()
		p.Close()
	}
	p.end()
}
