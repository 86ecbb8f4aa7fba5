package mssql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// pool sends batches to one server.
type pool struct {
	db       *sql.DB
	own      *connector // nil: db belongs to the application
	sessions sessions
	table    table // for error messages

	// limits leave sessions to the calls of a higher priority. Renewals have none.
	limits map[priority]*semaphore.Weighted

	history servererr.History

	mu      sync.Mutex
	overdue []time.Time // when the renewals and releases were sent whose callers have left without an answer

	batches     atomic.Pointer[batches] // nil until the collation of the names is known
	decodesJSON atomic.Bool             // the server is known to decode escaped characters
	closed      atomic.Bool
}

func newPool(c *connector, size int) *pool {
	own := newOwnSessions(c, size)
	return &pool{db: own.db, own: c, sessions: own, limits: newLimits(poolSize / 3)}
}

// shared returns the pool for a database that the application has opened and also uses. Ordinary calls leave one of its
// connections to renewals and releases.
func shared(db *sql.DB) *pool {
	most := poolSize / 3
	if open := db.Stats().MaxOpenConnections; open > 0 {
		most = min(most, max(1, open-1))
	}
	return &pool{db: db, sessions: newBorrowedSessions(db), limits: newLimits(most)}
}

func newLimits(ordinaryCalls int) map[priority]*semaphore.Weighted {
	return map[priority]*semaphore.Weighted{ordinary: semaphore.NewWeighted(int64(ordinaryCalls)), releasing: semaphore.NewWeighted(poolSize / 3)}
}

// call is one round trip.
type call struct {
	op       string
	priority priority
	sql      string
	args     []any

	// compose, if not nil, returns sql and args when the call has a session, and the number of claims in them. Such
	// calls are the frequent ones.
	compose func() (sql string, args []any, claims int)

	// cancel says that the statement is cancelled when the caller's context ends. All others continue for up to
	// [silence], and their answer is returned even if it is late. The caller does not have to wait for it: see package
	// call. A cancelled statement may be applied anyway, and often costs its connection. So a slow server would never
	// give an answer, and never keep a connection.
	cancel bool
}

var (
	errNoAnswer  = errors.New("the server's answer is incomplete")
	errSomeClaim = errors.New("the server may have refused one claim of many")
	errSilence   = fmt.Errorf("no answer within %v", silence)
)

// errCrowded is the error of a call whose context has ended before it got a session.
func errCrowded(ctx context.Context) error {
	return fmt.Errorf("%w while other calls used the connections", ctx.Err())
}

// query sends a batch, and calls scan for each row of its last result. Earlier results come from triggers. It reads the
// answer to the end, because an error may follow the rows.
//
// Its errors have their class.
func (p *pool) query(ctx context.Context, c call, begin func(), scan func(*sql.Rows) error) error {
	if p.closed.Load() {
		return errClosed
	}
	if ctx.Err() != nil {
		return p.fault(ctx, c.op, false, ctx.Err())
	}
	if limit := p.limits[c.priority]; limit != nil {
		if limit.Acquire(ctx, 1) != nil {
			return p.fault(ctx, c.op, false, errCrowded(ctx))
		}
		defer limit.Release(1)
	}
	sent, err := p.send(ctx, c, begin, scan)
	if !sent && errors.Is(err, driver.ErrBadConn) {
		sent, err = p.send(ctx, c, begin, scan)
	}
	if err == nil {
		p.history.Succeeded()
		return nil
	}
	if all(err).has(collations) {
		p.batches.Store(nil) // the collation of the names has changed
	}
	return p.fault(ctx, c.op, sent, err)
}

// send takes a session and uses it. It reports whether the server may have received the batch.
func (p *pool) send(ctx context.Context, c call, begin func(), scan func(*sql.Rows) error) (sent bool, err error) {
	if c.priority != ordinary {
		p.closeDropped()
	}
	s, err := p.sessions.take(ctx, c)
	if err != nil {
		return false, err
	}
	var claims int
	defer func() {
		if claims > 1 && unknown(err) {
			p.sessions.put(s, errSomeClaim) // if the session is at fault, a single claim will show it
		} else {
			p.sessions.put(s, err)
		}
	}()
	if c.priority != ordinary {
		defer p.watchOverdue(ctx)()
	}
	if !c.cancel {
		var end func()
		ctx, end = p.outlive(ctx)
		defer end()
	}
	if c.compose != nil {
		c.sql, c.args, claims = c.compose()
		if p.own != nil && p.onBabelfish() { // a pool of the application resets the session after each call
			c.sql, err = s.shorten(ctx, c.sql, c.args)
		}
	}
	var rows *sql.Rows
	if err == nil {
		rows, err = s.conn.QueryContext(ctx, c.sql, c.args...)
	}
	if errors.Is(err, driver.ErrBadConn) {
		return false, err // the driver returns this only if the server cannot have received the whole request
	}
	if err == nil {
		err = drain(rows, begin, scan)
	}
	if !c.cancel && errors.Is(err, context.Canceled) {
		err = errSilence
	}
	return true, err
}

// outlive returns the context of a statement that continues after its caller has left. It has no deadline, because the
// driver would then close even a connection on which the server confirms the cancellation. That one is only slow.
func (p *pool) outlive(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	sent := time.Now()
	timer := time.AfterFunc(silence, func() {
		p.sessions.closeIdle(sent)
		cancel()
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// watchOverdue counts a statement as overdue from the end of ctx until its answer.
func (p *pool) watchOverdue(ctx context.Context) (answered func()) {
	sent, counted := time.Now(), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.overdue = append(p.overdue, sent)
		close(counted)
	})
	return func() {
		if stop() {
			return
		}
		<-counted
		p.mu.Lock()
		defer p.mu.Unlock()
		i := slices.Index(p.overdue, sent)
		p.overdue = slices.Delete(p.overdue, i, i+1)
	}
}

// closeDropped closes the idle sessions that have not answered since two overdue statements were sent. A firewall may
// have dropped all connections silently, and each would cost a renewal.
func (p *pool) closeDropped() {
	p.mu.Lock()
	overdue := slices.Clone(p.overdue)
	p.mu.Unlock()
	if n := len(overdue); n >= 2 {
		p.sessions.closeIdle(overdue[n-2])
	}
}

// drain reads all results to the end.
func drain(rows *sql.Rows, begin func(), scan func(*sql.Rows) error) error {
	defer rows.Close()
	var failed error
	results := 0
	for more := true; more; more = rows.NextResultSet() {
		if names, err := rows.Columns(); err == nil && len(names) > 0 {
			results++
			failed = nil
			begin()
		}
		for rows.Next() {
			if failed == nil {
				failed = scan(rows)
			}
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	if failed == nil && results == 0 {
		return errNoAnswer
	}
	return failed
}

// errClosed is the error of calls on a closed Store.
var errClosed = fmt.Errorf("%w call: the store is closed", store.ErrInvalid)

// fault returns an error with its class.
func (p *pool) fault(ctx context.Context, op string, sent bool, err error) error {
	if p.closed.Load() && !sent {
		return errClosed
	}
	patient := ctx.Err() == nil && p.history.Failed(meaningOf(err).Kind)
	return classify(ctx, op, sent, patient, p.table, err)
}

// close closes the pool unless it belongs to the application.
func (p *pool) close() error {
	p.closed.Store(true)
	return p.sessions.close()
}
