package integration

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/mutex"
	mysqlstore "github.com/aaravsoft/leasehold/store/mysql"
)

// The tests in this file are about how the fence on MySQL and MariaDB notices a former primary, and what that costs.

// routedPool is an application's pool that records its requests. It connects through a name that can move to another server.
type routedPool struct {
	*sql.DB
	beforeQuestion func(net.Conn) // if it is set, it runs before DoTx or a fence asks whether the server is read-only
	dropsRollbacks bool           // the server never gets a ROLLBACK, and so stays silent

	mu       sync.Mutex
	address  string
	requests []string
}

func newRoutedPool(t *testing.T, dsn string) *routedPool {
	config, err := mysql.ParseDSN(dsn)
	require.NoError(t, err)
	p := &routedPool{address: config.Addr}
	config.DialFunc = p.dial

	connector, err := mysql.NewConnector(config)
	require.NoError(t, err)
	p.DB = sql.OpenDB(connector)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func (p *routedPool) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	p.mu.Lock()
	address := p.address
	p.mu.Unlock()

	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return recordingConn{conn, p}, nil
}

func (p *routedPool) moveTo(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.address = address
}

// takeRequests returns the requests since its last call.
func (p *routedPool) takeRequests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := p.requests
	p.requests = nil
	return requests
}

type recordingConn struct {
	net.Conn
	pool *routedPool
}

func (c recordingConn) Write(packet []byte) (int, error) {
	const header = 5 // the length, the sequence number and the command
	request := string(packet[min(len(packet), header):])
	if c.pool.beforeQuestion != nil && isQuestion(request) {
		c.pool.beforeQuestion(c.Conn)
	}

	c.pool.mu.Lock()
	c.pool.requests = append(c.pool.requests, request)
	c.pool.mu.Unlock()

	if c.pool.dropsRollbacks && request == "ROLLBACK" {
		return len(packet), nil
	}
	return c.Conn.Write(packet)
}

// isQuestion reports whether a request only asks whether the server is read-only.
func isQuestion(request string) bool {
	return strings.Contains(request, "read_only") && !strings.Contains(request, "FROM")
}

func countEvents(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM events").Scan(new(int))
}

// formerPrimary is a server that has a service's tables, but gets no changes from the service's server.
type formerPrimary struct {
	*mysqltest.Server
	service  *service
	database string
}

func (s *service) startFormerPrimary(t *testing.T) formerPrimary {
	f := formerPrimary{Server: mysqltest.Start(t), service: s}
	require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT DATABASE()").Scan(&f.database))
	schema, err := mysqlstore.Schema(mysqlstore.Config{})
	require.NoError(t, err)
	_, err = f.Ask(t.Context(), fmt.Sprintf("CREATE DATABASE %[1]s; USE %[1]s; %s", f.database, schema))
	require.NoError(t, err)
	f.execute(t, "CREATE TABLE events (n INT)")
	return f
}

const (
	makeReadOnly = "SET GLOBAL read_only = ON"
	makeWritable = "SET GLOBAL read_only = OFF"
)

// execute runs statements as root, who may write on a read-only server.
func (f formerPrimary) execute(t *testing.T, statements string) {
	_, err := f.Ask(t.Context(), "USE "+f.database+";"+statements)
	require.NoError(t, err, statements)
}

// demoteIn returns a function for DoTx that makes the server read-only. The server is writable until then, so only the fence can
// notice the change.
func (f formerPrimary) demoteIn(t *testing.T) sqlFunc {
	f.execute(t, makeWritable)
	return func(ctx context.Context, tx *sql.Tx) error {
		f.execute(t, makeReadOnly)
		return countEvents(ctx, tx)
	}
}

// copyRow copies the row of a lock, as replication did before the switchover.
func (f formerPrimary) copyRow(t *testing.T, name string) {
	const query = "SELECT owner, acquired, renewed, expires FROM leasehold_leases WHERE name = ?"
	var owner, acquired, renewed, expires string
	require.NoError(t, f.service.db.QueryRowContext(t.Context(), query, name).Scan(&owner, &acquired, &renewed, &expires))
	f.execute(t, fmt.Sprintf("REPLACE INTO leasehold_leases VALUES ('%s', X'%x', '%s', '%s', '%s', NULL)",
		name, owner, acquired, renewed, expires))
}

// stalePool returns a pool that has one connection to the former primary, and opens new ones to the primary.
func (f formerPrimary) stalePool(t *testing.T) *routedPool {
	pool := newRoutedPool(t, mysqltest.DSN(f.Address(), f.database))
	require.NoError(t, pool.PingContext(t.Context()))
	pool.moveTo(f.service.address)
	return pool
}

// lockAndCopy locks some names, and copies their rows.
func (f formerPrimary) lockAndCopy(t *testing.T, names []string) mutex.Guards {
	all := lockAll(t, f.service.locks, names)
	for _, name := range names {
		f.copyRow(t, name)
	}
	return all
}

func requireReadOnly(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, mutex.ErrUnavailable)
	require.ErrorContains(t, err, "the transaction's server is read-only")
	for _, other := range []error{mutex.ErrUnclear, mutex.ErrLost, mutex.ErrInvalid} {
		require.NotErrorIs(t, err, other)
	}
}

func requireInvisible(t *testing.T, err error, name string, pool *routedPool) {
	t.Helper()
	require.ErrorIs(t, err, mutex.ErrInvalid)
	require.NotErrorIs(t, err, mutex.ErrLost)
	require.ErrorContains(t, err, "former primary")
	require.ErrorContains(t, err, fmt.Sprintf("does not see the lease %q", name))
	require.NotContains(t, err.Error(), "snapshot")
	require.Zero(t, pool.Stats().OpenConnections)
}

// keeping runs statements in the transaction of a connection. Like GORM with PrepareStmt, it prepares each of them only once.
type keeping struct {
	conn       *sql.Conn
	statements map[string]*sql.Stmt
}

func (k keeping) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if k.statements[query] == nil {
		statement, err := k.conn.PrepareContext(ctx, query) //nolint:sqlclosecheck // it ends with the connection
		if err != nil {
			return nil, err
		}
		k.statements[query] = statement
	}
	return k.statements[query].QueryContext(ctx, args...)
}

func TestFenceOnAFormerPrimaryThatDoesNotReplicate(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	former := s.startFormerPrimary(t)

	for _, names := range []int{1, 5} {
		t.Run(fmt.Sprintf("it is writable, and lacks one of %d rows", names), func(t *testing.T) {
			former.execute(t, makeWritable)
			all := former.lockAndCopy(t, customers(names))
			missing := all[names/2].Name()
			former.execute(t, "DELETE FROM leasehold_leases WHERE name = '"+missing+"'")
			pool := former.stalePool(t)
			poll := func() error {
				return s.locks.DoTx(all.Context(), pool.DB, all[0].Name(), countEvents, mutex.WithJoin())
			}

			requireInvisible(t, poll(), missing, pool)
			require.NoError(t, poll())
			require.NoError(t, all.Unlock(), "the failure does not cost the lock")
		})

		t.Run(fmt.Sprintf("a prepared fence of %d rows follows each change of read_only", names), func(t *testing.T) {
			all := former.lockAndCopy(t, customers(names))
			conn, err := former.stalePool(t).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()

			wrapper := keeping{conn: conn, statements: map[string]*sql.Stmt{}}
			fence := func() error {
				tx, err := conn.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				defer tx.Rollback()
				return all[0].Fence(t.Context(), wrapper)
			}

			// The statements are prepared under the first collation, and must keep working under the second.
			for _, collation := range []string{"utf8mb4_general_ci", "utf8mb4_unicode_ci"} {
				_, err := conn.ExecContext(t.Context(), "SET NAMES utf8mb4 COLLATE "+collation)
				require.NoError(t, err)

				former.execute(t, makeWritable)
				require.NoError(t, fence())
				former.execute(t, makeReadOnly)
				requireReadOnly(t, fence())
			}
		})
	}

	t.Run("it has no copy of the row", func(t *testing.T) {
		pool := former.stalePool(t)
		requireReadOnly(t, s.locks.DoTx(t.Context(), pool.DB, "invoice", former.demoteIn(t)))
		require.NoError(t, s.locks.DoTx(t.Context(), pool.DB, "invoice", countEvents, mutex.WithWait(0)))
	})

	t.Run("the lock is lost as well", func(t *testing.T) {
		former.execute(t, makeReadOnly)
		g := former.lockAndCopy(t, []string{"report"})[0]
		s.takeAway(t, g)
		pool := former.stalePool(t)

		tx := begin(t, pool.DB, sql.LevelReadCommitted)
		requireReadOnly(t, g.Fence(t.Context(), tx))
		require.NoError(t, tx.Rollback())

		err := g.DoTx(pool.DB, former.demoteIn(t))
		require.ErrorIs(t, err, mutex.ErrLost, "the release notices the loss")
		require.NotErrorIs(t, err, mutex.ErrUnavailable)
		require.Zero(t, pool.Stats().OpenConnections)
	})

	t.Run("the fence of a single row is not repeated if read_only ends", func(t *testing.T) {
		g := former.lockAndCopy(t, []string{"payment"})[0]
		pool := former.stalePool(t)
		pool.beforeQuestion = func(net.Conn) { former.execute(t, makeWritable) }
		requireInvisible(t, g.DoTx(pool.DB, former.demoteIn(t)), "payment", pool)
	})

	t.Run("the error of another client does not close the connection", func(t *testing.T) {
		former.execute(t, makeReadOnly)
		relay, _ := behindProxy(t, former.Address(), mysqltest.DSN(former.Address(), former.database))
		hosts := former.Address() + "," + relay.Address() // a store with one host would get the server's own error
		other, err := mysqlstore.Open(mysqltest.URL(hosts, former.database), mysqlstore.Config{})
		require.NoError(t, err)
		defer other.Close()

		db := s.connect(t, s.dsn)
		err = s.locks.DoTx(t.Context(), db, "refund", func(ctx context.Context, _ *sql.Tx) error {
			_, err := other.Get(ctx, "refund")
			return err
		})
		require.ErrorContains(t, err, "the server is read-only")
		assert.Equal(t, 1, db.Stats().Idle)
	})

	testCheckBeforeTheFunction(t, former)

	t.Run("it has only innodb_read_only", func(t *testing.T) { // this comes last, because the server stays read-only
		former.execute(t, makeWritable)
		single := former.lockAndCopy(t, []string{"archive"})
		several := former.lockAndCopy(t, customers(5))
		require.NoError(t, former.RestartWith("--innodb-read-only"))

		for _, all := range []mutex.Guards{single, several} {
			pool := former.stalePool(t)
			tx := begin(t, pool.DB, sql.LevelReadCommitted)
			requireReadOnly(t, all[0].Fence(t.Context(), tx))
			require.NoError(t, tx.Rollback())

			requireReadOnly(t, all[0].DoTx(pool.DB, notCalled(t)))
		}
	})
}

func TestDoTxAcceptsAnExpiredRowOnAWritableServer(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")

	for _, names := range []int{1, 5} {
		t.Run(fmt.Sprintf("one of %d rows has expired", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			require.NoError(t, all[0].DoTx(s.db, func(ctx context.Context, tx *sql.Tx) error {
				// Outside this transaction, the store's sweep could delete the expired row before the fence.
				_, err := tx.ExecContext(ctx, "UPDATE leasehold_leases SET expires = acquired WHERE name = ?", all[names/2].Name())
				require.NoError(t, err)
				return appendEvent(ctx, tx)
			}))
		})
	}
	assert.Equal(t, 2, s.events(t))
}

func TestFenceAsksWhetherTheServerIsReadOnlyOnlyAfterAMiss(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	pool := newRoutedPool(t, s.dsn)

	// send returns the requests between the function and the end of the transaction.
	send := func(t *testing.T, g *mutex.Guard, want error) []string {
		err := g.DoTx(pool.DB, func(context.Context, *sql.Tx) error {
			pool.takeRequests()
			return nil
		})
		require.ErrorIs(t, err, want)
		require.Equal(t, 1, pool.Stats().Idle)

		requests := pool.takeRequests()
		return requests[:len(requests)-1]
	}

	healthy := 3 // the locking read, and a savepoint that is set and released
	if mysqltest.MariaDB() {
		healthy = 1
	}
	for _, names := range []int{1, 5} {
		t.Run(fmt.Sprintf("%d rows are held", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			assert.Len(t, send(t, all[0], nil), healthy)
		})
	}

	t.Run("the row is lost", func(t *testing.T) {
		g := lockAll(t, s.locks, []string{"order"})[0]
		s.takeAway(t, g)
		assert.Len(t, send(t, g, mutex.ErrLost), 4, "the locking read, a savepoint that is set and released, and the question")
	})

	t.Run("the search for a lost row asks only once", func(t *testing.T) {
		all := lockAll(t, s.locks, customers(40))
		s.takeAway(t, all[25])
		questions := 0
		for _, request := range send(t, all[0], mutex.ErrLost) {
			if isQuestion(request) {
				questions++
			}
		}
		assert.Equal(t, 1, questions)
	})

	t.Run("a failed question is an outage", func(t *testing.T) {
		g := lockAll(t, s.locks, []string{"refund"})[0]
		s.takeAway(t, g)
		pool.beforeQuestion = func(conn net.Conn) { _ = conn.Close() }

		err := g.Fence(t.Context(), begin(t, pool.DB, sql.LevelReadCommitted))
		require.ErrorIs(t, err, mutex.ErrUnavailable)
		assert.NotContains(t, err.Error(), "read-only")
	})
}

func TestDoTxNeedsOnlySelectOnTheLockTable(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	var user string // the database's name is unique on the shared server
	require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT DATABASE()").Scan(&user))
	_, err := mysqltest.Shared(t).Ask(t.Context(), fmt.Sprintf(
		"USE %[1]s; CREATE USER %[1]s; GRANT SELECT ON leasehold_leases TO %[1]s; GRANT INSERT ON events TO %[1]s", user))
	require.NoError(t, err)

	db := s.connect(t, strings.Replace(s.dsn, "admin@", user+"@", 1))
	for _, names := range []int{1, 5} {
		all := lockAll(t, s.locks, customers(names))
		require.NoError(t, all[0].DoTx(db, appendEvent))
		require.NoError(t, all.Unlock())
	}
	assert.Equal(t, 2, s.events(t))
}
