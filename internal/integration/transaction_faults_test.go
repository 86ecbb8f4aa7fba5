package integration

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mysqldb "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// service is an application with a table of events in the same database as its locks.
type service struct {
	driver  string
	address string
	dsn     string
	locks   *mutex.Client
	db      *sql.DB

	simulator *mssqlsim.Server // nil unless the driver is that of SQL Server
}

func startService(t *testing.T, driver string) *service {
	s := &service{driver: driver}
	switch driver {
	case "pgx":
		server := pgtest.Start(t)
		s.address = server.Address()
		s.dsn = server.DSN()
	case "mysql":
		server := mysqltest.Shared(t)
		s.address = server.Address()
		s.dsn = mysqltest.DSN(s.address, server.Database(t))
	case "sqlserver":
		s.simulator = simtest.Run(t, mssqlsim.Options{})
		s.address = s.simulator.Wire.Addr().String()
		s.dsn = s.simulator.DSN()
	}

	if driver == "sqlite" {
		path := filepath.Join(t.TempDir(), "app.db")
		s.dsn = "sqlite:" + path
		s.locks = open(t, s.dsn, leasehold.Config{})
		s.db = s.connect(t, path+"?_txlock=immediate&_pragma=busy_timeout(60000)")
	} else {
		s.locks = open(t, s.dsn, leasehold.Config{})
		s.db = s.connect(t, s.dsn)
	}
	_, err := s.db.ExecContext(t.Context(), "CREATE TABLE events (n INT)")
	require.NoError(t, err)
	return s
}

func (s *service) connect(t *testing.T, dsn string) *sql.DB {
	db, err := sql.Open(s.driver, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *service) events(t *testing.T) (n int) {
	require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM events").Scan(&n))
	return n
}

func appendEvent(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO events (n) VALUES (1)")
	return err
}

func statusOf(t *testing.T, err error) int {
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	return mutexhttp.Status(httptest.NewRecorder(), request, err)
}

func TestDatabaseThatIsDownAtBeginGives503(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	for _, driver := range []string{"pgx", "mysql", "sqlserver"} {
		t.Run(driver, func(t *testing.T) {
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn)
			db := s.connect(t, dsn)
			require.NoError(t, s.locks.DoTx(t.Context(), db, "job", appendEvent))

			network.Refuse()
			for range 3 { // first on the idle connection, and then on new ones
				err := s.locks.DoTx(t.Context(), db, "job", appendEvent)
				assert.Equal(t, http.StatusServiceUnavailable, statusOf(t, err), err)
			}

			network.Accept()
			require.NoError(t, s.locks.DoTx(t.Context(), db, "job", appendEvent))
			assert.Equal(t, 2, s.events(t))
		})
	}
}

func TestRefusedLoginAtBeginGives503OnlyInAnOutage(t *testing.T) {
	t.Parallel()
	const outage, mistake = http.StatusServiceUnavailable, http.StatusInternalServerError
	onSQLServer := func(numbers ...int32) error {
		var response mssqldb.Error
		for _, n := range numbers {
			response.Number = n
			response.All = append(response.All, mssqldb.Error{Number: n})
		}
		return response
	}

	// These errors are injected. The next test has a real server that is full.
	for driver, refusals := range map[string]map[int][]error{
		"sqlserver": {
			outage: {
				onSQLServer(983, 4060, 18456), onSQLServer(976), onSQLServer(17809), errors.New("TLS Handshake failed: EOF"),
				mssqldb.Error{Number: 33557097, Message: `too many connections for role "app"`}, // Babelfish
			},
			mistake: {onSQLServer(18456), onSQLServer(40615), onSQLServer(33557097)},
		},
		"mysql": {
			outage:  {&mysqldb.MySQLError{Number: 1040}, &mysqldb.MySQLError{Number: 1047}, &mysqldb.MySQLError{Number: 1053}},
			mistake: {&mysqldb.MySQLError{Number: 1045}, &mysqldb.MySQLError{Number: 1193}},
		},
		"pgx": {
			outage:  {&pgconn.PgError{Code: "53300"}, &pgconn.PgError{Code: "55000"}, &pgconn.PgError{Code: "57P03"}},
			mistake: {&pgconn.PgError{Code: "28P01"}, &pgconn.PgError{Code: "25P02"}},
		},
	} {
		t.Run(driver, func(t *testing.T) {
			if driver != "sqlserver" {
				pace.SkipUnlessExhaustive(t)
			}
			s := startService(t, driver)
			db := emptydb.Open(t)
			refusals[mistake] = append(refusals[mistake], errors.New("the isolation level is not supported"))
			for want, errs := range refusals {
				for _, refusal := range errs {
					db.OnBegin = func() error { return refusal }
					err := s.locks.DoTx(t.Context(), db.DB, "job", appendEvent)
					assert.Equal(t, want, statusOf(t, err), "%#v", refusal)
				}
			}
		})
	}
}

func TestLoginThatPostgreSQLRefusesAtBegin(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	s := startService(t, "pgx")
	_, err := s.db.ExecContext(t.Context(), "CREATE ROLE crowded LOGIN CONNECTION LIMIT 0")
	require.NoError(t, err)

	for parameter, want := range map[string]int{
		"user=crowded":                 http.StatusServiceUnavailable,
		"target_session_attrs=standby": http.StatusServiceUnavailable, // no node has the wanted role
		"user=misspelled":              http.StatusInternalServerError,
	} {
		err := s.locks.DoTx(t.Context(), s.connect(t, s.dsn+"&"+parameter), "job", appendEvent)
		assert.Equal(t, want, statusOf(t, err), err)
	}
}

// Package mssql has this test for SQL Server, where the transaction cannot be ended.
func TestOpenRowsAreNamedAndRolledBack(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	const query = "SELECT 1 UNION SELECT 2 UNION SELECT 3"
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			s := startService(t, driver)
			for range 2 { // pgx returns another error once it has prepared the fence
				err := s.locks.DoTx(t.Context(), s.db, "job", func(ctx context.Context, tx *sql.Tx) error {
					require.NoError(t, appendEvent(ctx, tx))
					_, err := tx.QueryContext(ctx, query) //nolint:sqlclosecheck,rowserrcheck // the mistake
					return err
				})
				require.ErrorContains(t, err, "rows that are still open")
				require.NoError(t, s.locks.DoTx(t.Context(), s.db, "job", appendEvent))
			}
			assert.Equal(t, 2, s.events(t))
			assert.Zero(t, s.db.Stats().InUse)
		})
	}

	t.Run("mutexpgx", func(t *testing.T) {
		s := startService(t, "pgx")
		pool, err := pgxpool.New(t.Context(), s.dsn)
		require.NoError(t, err)
		defer pool.Close()
		for range 2 {
			err = mutexpgx.DoTx(t.Context(), s.locks, pool, "job", func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Query(ctx, "INSERT INTO events "+query+" RETURNING n") //nolint:sqlclosecheck // the mistake
				return err
			})
			require.ErrorContains(t, err, "rows that are still open")
			require.NoError(t, mutexpgx.DoTx(t.Context(), s.locks, pool, "job", func(context.Context, pgx.Tx) error { return nil }))
		}
		assert.Zero(t, s.events(t))
	})
}

// vanishing is a store whose process loses its network after a fence.
type vanishing struct {
	store.Store
	vanish func()
}

func (v vanishing) Unwrap() store.Store { return v.Store }

func (v vanishing) Fence(ctx context.Context, tx any, grant store.Lease) error {
	defer v.vanish()
	return v.Store.(store.Fencer).Fence(ctx, tx, grant)
}

func TestHolderThatVanishesBeforeItsCommitGetsASuccessor(t *testing.T) {
	t.Parallel()
	pace.Long(t)

	// These are the parameters that docs/postgresql.md and docs/mysql.md recommend.
	for _, test := range []struct{ driver, parameter string }{
		{"pgx", ""},
		{"mysql", "?idle_transaction_timeout=30"},
		{"mysql", "?wait_timeout=30"},
	} {
		t.Run(test.driver+test.parameter, func(t *testing.T) {
			t.Parallel()
			s := startService(t, test.driver)
			if strings.Contains(test.parameter, "idle_transaction") && !mysqltest.MariaDB() {
				t.Skip("only MariaDB has this variable")
			}

			// These pools stay idle for longer than the timeout.
			advised := s.connect(t, s.dsn+test.parameter)
			advised.SetConnMaxIdleTime(10 * time.Second)
			require.NoError(t, advised.PingContext(t.Context()))
			idle := s.connect(t, s.dsn+test.parameter)
			require.NoError(t, idle.PingContext(t.Context()))

			s.vanishAfterFence(t, s.dsn+test.parameter)

			g, err := s.locks.Lock(t.Context(), "leader", mutex.WithWait(3*time.Minute))
			require.NoError(t, err)
			_, err = idle.ExecContext(t.Context(), "SELECT 1")
			require.NoError(t, err)
			require.NoError(t, g.DoTx(idle, appendEvent))
			assert.Equal(t, 1, s.events(t))
			assert.Zero(t, advised.Stats().Idle, "it has no connection that the server could end")
		})
	}
}

// vanishAfterFence starts a leader, and returns when its network has gone silent between its fence and its commit.
func (s *service) vanishAfterFence(t *testing.T, dsn string) {
	network, dsn := behindProxy(t, s.address, dsn)
	var st store.Store
	var err error
	if s.driver == "pgx" {
		st, err = postgres.Open(dsn, postgres.Config{})
	} else {
		st, err = mysql.Open(dsn, mysql.Config{})
	}
	require.NoError(t, err)

	vanished := make(chan func(), 1)
	locks, err := mutex.New(vanishing{st, func() { vanished <- network.Hold() }}, mutex.Config{TTL: 15 * time.Second})
	require.NoError(t, err)
	db := s.connect(t, dsn)
	result := make(chan error, 1)
	go func() { result <- locks.DoTx(context.Background(), db, "leader", appendEvent) }()

	select {
	case err := <-result:
		t.Fatal("the leader has not reached its fence:", err)
	case reappear := <-vanished:
		t.Cleanup(func() {
			reappear()
			assert.Error(t, <-result, "the late commit fails")
			_ = locks.Close(context.Background())
			assert.NoError(t, st.(io.Closer).Close())
		})
	}
}

// Packages mssql and sqlite have this test in fake time.
func TestWriterWithParallelTransactionsKeepsItsLock(t *testing.T) {
	t.Parallel()
	pace.Long(t)
	const ttl = 30 * time.Second
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn)
			network.Delay(0, 30*time.Millisecond)
			db := s.connect(t, dsn)

			var commits atomic.Int64
			err := s.locks.RWLock("import", 60).Write(t.Context(), func(ctx context.Context) error {
				began := time.Now()
				var workers errgroup.Group
				for range 8 {
					time.Sleep(250 * time.Millisecond) // so that the transactions overlap without a gap
					workers.Go(func() (err error) {
						for err == nil && time.Since(began) < ttl {
							err = s.locks.DoTx(ctx, db, "import", appendEvent, mutex.WithJoin())
							commits.Add(1)
						}
						return err
					})
				}
				return workers.Wait()
			}, mutex.WithTTL(ttl))
			require.NoError(t, err)
			assert.EqualValues(t, commits.Load(), s.events(t))
		})
	}
}
