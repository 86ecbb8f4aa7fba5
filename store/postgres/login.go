package postgres

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

const (
	// loginLimit is the time for a login to one address. If the connection string names several hosts, a login gets only
	// slowLogin at first: then an attempt to acquire has time for a second host if the first one is dead.
	loginLimit = 15 * time.Second
	slowLogin  = dial.SlowLogin

	// recent is how long a successful login shows that the server accepts new ones.
	recent = time.Minute
)

// logins limits the time of logins, and decides which connections of a pool are used again.
type logins struct {
	life   context.Context // of the pool
	maxAge time.Duration
	open   func() int32 // the number of the pool's connections
	config *pgxpool.Config

	last atomic.Int64 // when a login has succeeded, in Unix nanoseconds
	vain atomic.Int64 // since when logins have not succeeded, in Unix nanoseconds; zero: the last one did

	trying atomic.Bool // a login is being tried
	tries  sync.WaitGroup
}

// born is the key of the time of a connection's login.
const born = "leasehold: time of the login"

// configure sets the functions that the pool calls.
func (l *logins) configure(cfg *pgxpool.Config) {
	l.config = cfg
	c := cfg.ConnConfig
	several := severalHosts(c)
	if c.ConnectTimeout == 0 { // the connection string sets none
		c.ConnectTimeout = loginLimit
		cfg.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			now := time.Now().UnixNano()
			if l.vain.CompareAndSwap(0, now); several { // the longer it takes, the more likely all hosts are just slow
				c.ConnectTimeout = min(max(time.Duration(now-l.vain.Load()), slowLogin), loginLimit)
			}
			return nil
		}
	}
	cfg.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		l.succeeded()
		conn.PgConn().CustomData()[born] = time.Now()
		return nil
	}
	// The server, or a proxy, may have closed an idle connection. The outcome of a call on it would be unclear.
	cfg.ShouldPing = func(_ context.Context, c pgxpool.ShouldPingParams) bool { return dial.Readable(c.Conn.PgConn().Conn()) }
	cfg.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return l.usable(conn), nil }
}

// severalHosts reports whether the connection string names several hosts.
func severalHosts(c *pgx.ConnConfig) bool { return len(hostsOf(&c.Config)) > 1 }

func (l *logins) succeeded() {
	l.vain.Store(0)
	l.last.Store(time.Now().UnixNano())
}

// connect opens a connection beside the pool.
func (l *logins) connect(ctx context.Context) (*pgx.Conn, error) {
	c := l.config.ConnConfig.Copy()
	if err := l.config.BeforeConnect(ctx, c); err != nil { // it reads the password
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, c)
	if err == nil {
		l.succeeded()
	}
	return conn, err
}

// usable reports whether a connection may be used again. An old one is closed only if a login has succeeded lately: the
// server may accept none at the moment, and a held lock needs this connection.
func (l *logins) usable(conn *pgx.Conn) bool {
	if login, ok := conn.PgConn().CustomData()[born].(time.Time); !ok || time.Since(login) < l.maxAge {
		return true
	}
	if time.Now().UnixNano()-l.last.Load() < int64(recent) {
		return false
	}
	if size := l.config.MaxConns; l.open() >= size { // there is no room for a trial
		return size == 1
	}
	if l.trying.CompareAndSwap(false, true) {
		l.tries.Go(func() {
			defer l.trying.Store(false)
			if conn, err := l.connect(l.life); err == nil {
				_ = conn.Close(l.life)
			}
		})
	}
	return true
}

// parallelLogins is how many logins run at once for releases, and how many for other calls. After slowLogin one stops
// counting: it may lead to a dead node, and the next one to a live one.
const parallelLogins = 2

// waiters are the calls that have found no idle connection. The driver's pool would start a login for each of them, and
// a login costs the server far more than a statement. Here only a few log in, and each takes the first connection that
// becomes free.
type waiters[Conn any] struct {
	login   func() (Conn, error) // may return an idle connection; must return when the pool is closed
	release func(Conn)           // makes a connection idle

	renewals, releases, others waitList[Conn]

	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// waitList is where the calls of one kind wait.
type waitList[Conn any] struct {
	logins *semaphore.Weighted
	freed  chan Conn // has no buffer, so only a waiting call receives
}

func newWaiters[Conn any](login func() (Conn, error), release func(Conn)) *waiters[Conn] {
	return &waiters[Conn]{
		login: login, release: release,
		// Renewals are few, and must not wait behind logins that hang.
		renewals: waitList[Conn]{semaphore.NewWeighted(poolSize), make(chan Conn)},
		releases: waitList[Conn]{semaphore.NewWeighted(parallelLogins), make(chan Conn)},
		others:   waitList[Conn]{semaphore.NewWeighted(parallelLogins), make(chan Conn)},
	}
}

// wait returns a connection that another call has freed, or the result of its own login, whichever comes first. A
// login that comes too late serves the next call.
func (w *waiters[Conn]) wait(ctx context.Context, list waitList[Conn]) (Conn, error) {
	type result struct {
		conn Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	own := make(chan result)
	started := w.start(func() {
		if list.logins.Acquire(ctx, 1) != nil {
			return
		}
		done := sync.OnceFunc(func() { list.logins.Release(1) })
		defer done()
		defer time.AfterFunc(slowLogin, done).Stop()
		conn, err := w.login()
		select {
		case own <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				w.give(conn)
			}
		}
	})
	var none Conn
	if !started {
		return none, errClosed
	}
	select {
	case conn := <-list.freed:
		return conn, nil
	case r := <-own:
		return r.conn, r.err
	case <-ctx.Done():
		return none, fmt.Errorf("%w while waiting for a connection", ctx.Err())
	}
}

// give hands a connection to a waiting call, or makes it idle. Renewals come first, then releases.
func (w *waiters[Conn]) give(conn Conn) {
	for _, freed := range []chan Conn{w.renewals.freed, w.releases.freed, w.others.freed} {
		select {
		case freed <- conn:
			return
		default:
		}
	}
	w.release(conn)
}

// start runs f on a goroutine that close waits for. It returns false after close.
func (w *waiters[Conn]) start(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.running.Go(f)
	}
	return !w.closed
}

// close waits for the logins.
func (w *waiters[Conn]) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}
