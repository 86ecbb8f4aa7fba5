package mutexpgx_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

const (
	poolSize = 50
	poolURL  = "postgres://app@127.0.0.1/orders?sslmode=disable&pool_max_conns=50"
)

// server speaks enough of PostgreSQL's protocol for a real pool, but over pipes, so that it works in fake time.
type server struct {
	broken     atomic.Int32 // the connections up to this number fail at their next statement
	failsAfter time.Duration
	dialErr    error
	hookErr    error // the result of the pool's AfterConnect

	logins, failures atomic.Int32
}

func (s *server) dial(context.Context, string, string) (net.Conn, error) {
	number := s.logins.Add(1)
	if s.dialErr != nil {
		return nil, s.dialErr
	}

	client, conn := net.Pipe()
	go s.serve(conn, number)
	return client, nil
}

func (s *server) afterConnect(context.Context, *pgx.Conn) error { return s.hookErr }

func (s *server) serve(conn net.Conn, number int32) {
	defer conn.Close()
	backend := pgproto3.NewBackend(conn, conn)
	if _, err := backend.ReceiveStartupMessage(); err != nil {
		return
	}

	backend.Send(&pgproto3.AuthenticationOk{})
	for {
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = backend.Flush()
		message, _ := backend.Receive()
		if _, isQuery := message.(*pgproto3.Query); !isQuery {
			return
		}

		if number <= s.broken.Load() {
			time.Sleep(s.failsAfter)
			s.failures.Add(1)
			backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "08P01"}) // as PgBouncer reports all its errors
			_ = backend.Flush()
			return
		}
		backend.Send(&pgproto3.CommandComplete{})
	}
}

var constructors = map[string]func(*testing.T, *server) (*pgxpool.Pool, error){
	"New": func(t *testing.T, s *server) (*pgxpool.Pool, error) {
		config, err := pgxpool.ParseConfig(poolURL)
		require.NoError(t, err)
		config.ConnConfig.DialFunc = s.dial
		config.AfterConnect = s.afterConnect
		return pgxpool.NewWithConfig(t.Context(), config)
	},
	"New2": func(t *testing.T, s *server) (*pgxpool.Pool, error) {
		options := pgxpool.Options{AfterConnect: s.afterConnect}
		options.Connection.DialFunc = s.dial
		return pgxpool.New2(t.Context(), poolURL, options)
	},
}

// poolRig is a pool and its server.
type poolRig struct {
	*server
	t    *testing.T
	pool *pgxpool.Pool
}

// occupy keeps n connections busy until release is called or the test ends.
func (r poolRig) occupy(n int) (release func()) {
	conns := make([]*pgxpool.Conn, n)
	for i := range conns {
		var err error
		conns[i], err = r.pool.Acquire(r.t.Context())
		require.NoError(r.t, err)
	}

	release = func() {
		for _, conn := range conns {
			conn.Release()
		}
	}
	r.t.Cleanup(release)
	return release
}

func (r poolRig) doTx(fn func(context.Context, pgx.Tx) error) error {
	return mutexpgx.DoTx(r.t.Context(), mutextest.New(r.t, mutex.Config{}).Client, r.pool, "job", fn)
}

func TestRetriesOfABegin(t *testing.T) {
	fullPooler := func(timeout time.Duration, attempts int) func(*testing.T, poolRig) {
		return func(t *testing.T, r poolRig) {
			r.occupy(7)
			r.failsAfter = timeout
			r.broken.Store(1000)
			require.ErrorContains(t, r.doTx(nothing), "08P01")
			assert.EqualValues(t, attempts, r.failures.Load())
		}
	}
	failover := func(roundTrip time.Duration) func(*testing.T, poolRig) {
		return func(t *testing.T, r poolRig) {
			r.occupy(poolSize)()
			r.failsAfter = roundTrip
			r.broken.Store(poolSize)
			require.NoError(t, r.doTx(nothing))
			assert.EqualValues(t, poolSize, r.failures.Load())
		}
	}

	for name, run := range map[string]func(*testing.T, poolRig){
		"a pooler's timeout is awaited once":            fullPooler(time.Second, 1),
		"short timeouts share one budget":               fullPooler(500*time.Millisecond, 3),
		"each open connection allows only one retry":    fullPooler(0, 1+7),
		"a pool of dead connections recovers":           failover(time.Millisecond),
		"a large pool of a distant server recovers too": failover(70 * time.Millisecond),
		"the wait for a busy pool does not use up the budget": func(t *testing.T, r poolRig) {
			r.occupy(poolSize - 1)
			time.AfterFunc(5*time.Second, r.occupy(1))
			r.broken.Store(poolSize)
			require.NoError(t, r.doTx(nothing))
			assert.EqualValues(t, 1, r.failures.Load())
		},
		"a failed login is not retried": func(t *testing.T, r poolRig) {
			r.occupy(7)
			r.dialErr = io.EOF
			require.ErrorIs(t, r.doTx(nothing), io.EOF)
			assert.EqualValues(t, 7+1, r.logins.Load())
		},
		"a login that fails in the pool's hook is not retried": func(t *testing.T, r poolRig) {
			r.occupy(7)
			r.hookErr = io.EOF
			require.ErrorIs(t, r.doTx(nothing), io.EOF)
			assert.EqualValues(t, 7+1, r.logins.Load())
		},
		"the connection stays out of the pool during the work": func(t *testing.T, r poolRig) {
			require.NoError(t, r.doTx(func(context.Context, pgx.Tx) error {
				assert.EqualValues(t, 1, r.pool.Stat().AcquiredConns())
				return nil
			}))
		},
		"the connection returns to the pool after a commit, an error and a panic": func(t *testing.T, r poolRig) {
			require.NoError(t, r.doTx(nothing))
			require.ErrorIs(t, r.doTx(func(context.Context, pgx.Tx) error { return io.EOF }), io.EOF)
			require.Panics(t, func() { _ = r.doTx(func(context.Context, pgx.Tx) error { panic("work") }) })
			assert.EqualValues(t, 1, r.pool.Stat().IdleConns())
			assert.EqualValues(t, 1, r.logins.Load())
		},
	} {
		for constructor, newPool := range constructors {
			t.Run(constructor+": "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := &server{}
					pool, err := newPool(t, s)
					require.NoError(t, err)
					t.Cleanup(func() {
						pool.Close()
						time.Sleep(time.Second) // The pool's health check sleeps after a connection was destroyed.
					})
					run(t, poolRig{server: s, t: t, pool: pool})
				})
			})
		}
	}
}
