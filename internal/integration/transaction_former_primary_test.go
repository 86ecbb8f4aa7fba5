package integration

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"regexp"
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

// The tests in this file are about the fence on MySQL and MariaDB, which a read-only server does not refuse.

// routedPool is an application's pool that records its requests. It connects through a name that can move to another server.
type routedPool struct {
	*sql.DB
	breaksAt string // if it is set, a connection breaks at a request that contains this text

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
	if c.pool.breaksAt != "" && strings.Contains(string(packet), c.pool.breaksAt) {
		_ = c.Close()
	}

	const header = 5 // the length, the sequence number and the command
	c.pool.mu.Lock()
	c.pool.requests = append(c.pool.requests, string(packet[min(len(packet), header):]))
	c.pool.mu.Unlock()
	return c.Conn.Write(packet)
}

func countEvents(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM events").Scan(new(int))
}

// formerPrimary is a read-only server that has a service's tables, but gets no changes from the service's server.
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
	f.execute(t, "CREATE TABLE events (n INT); SET GLOBAL read_only = ON")
	return f
}

// execute runs statements as root, who may write on a read-only server.
func (f formerPrimary) execute(t *testing.T, statements string) {
	_, err := f.Ask(t.Context(), "USE "+f.database+";"+statements)
	require.NoError(t, err, statements)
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

func requireFormerPrimary(t *testing.T, err error, name string, pool *routedPool) {
	t.Helper()
	require.ErrorIs(t, err, mutex.ErrInvalid)
	require.NotErrorIs(t, err, mutex.ErrLost)
	require.ErrorContains(t, err, "former primary")
	require.ErrorContains(t, err, fmt.Sprintf("does not see the lease %q", name))
	require.Zero(t, pool.Stats().OpenConnections)
}

const expireRow = "UPDATE leasehold_leases SET expires = acquired WHERE name = '%s'"

func TestDoTxThatOnlyReadsLeavesAFormerPrimary(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	former := s.startFormerPrimary(t)

	for state, change := range map[string]string{
		"has expired": expireRow,
		"is missing":  "DELETE FROM leasehold_leases WHERE name = '%s'",
	} {
		for _, names := range []int{1, 5} {
			t.Run(fmt.Sprintf("the copy of one of %d rows %s", names, state), func(t *testing.T) {
				all := lockAll(t, s.locks, customers(names))
				for _, g := range all {
					former.copyRow(t, g.Name())
				}
				pool := former.stalePool(t)
				poll := func() error {
					return s.locks.DoTx(all.Context(), pool.DB, all[0].Name(), countEvents, mutex.WithJoin())
				}

				require.NoError(t, poll(), "a copy that is current passes")
				require.Equal(t, 1, pool.Stats().Idle)

				stale := all[names/2].Name()
				former.execute(t, fmt.Sprintf(change, stale))
				err := poll()
				requireFormerPrimary(t, err, stale, pool)
				assert.NotContains(t, err.Error(), "snapshot")

				require.NoError(t, poll())
				require.NoError(t, all.Unlock(), "the failure does not cost the lock")
				former.execute(t, "DELETE FROM leasehold_leases") // no transaction has kept a row locked
			})
		}
	}

	t.Run("the lock is acquired for the call", func(t *testing.T) {
		pool := former.stalePool(t)
		requireFormerPrimary(t, s.locks.DoTx(t.Context(), pool.DB, "invoice", countEvents), "invoice", pool)
		require.NoError(t, s.locks.DoTx(t.Context(), pool.DB, "invoice", countEvents, mutex.WithWait(0)))
	})

	t.Run("the function keeps an inner lock", func(t *testing.T) {
		all := lockAll(t, s.locks, []string{"import"})
		former.copyRow(t, "import")
		pool := former.stalePool(t)
		err := all[0].DoTx(pool.DB, func(ctx context.Context, _ *sql.Tx) error {
			item, err := s.locks.Lock(ctx, "item")
			require.NoError(t, err)
			t.Cleanup(func() { _ = item.Unlock() })
			return nil
		})
		requireFormerPrimary(t, err, "item", pool)
	})

	t.Run("the lock is lost as well", func(t *testing.T) {
		all := lockAll(t, s.locks, []string{"report"})
		former.copyRow(t, "report")
		former.execute(t, fmt.Sprintf(expireRow, "report"))
		s.takeAway(t, all[0])

		err := all[0].DoTx(former.stalePool(t).DB, countEvents)
		require.ErrorIs(t, err, mutex.ErrLost)
		require.NotErrorIs(t, err, mutex.ErrInvalid)
	})
}

// expireInTx makes a row expire, as a jump of the server's clock does. It uses the transaction that fences the row, because the
// store's sweep could otherwise delete the row before the fence.
func expireInTx(ctx context.Context, tx *sql.Tx, g *mutex.Guard) error {
	_, err := tx.ExecContext(ctx, fmt.Sprintf(expireRow, g.Name()))
	return err
}

func TestDoTxAcceptsAnExpiredRowOnAWritableServer(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	futureDSN := withParameters(s.dsn, futureTimestamp)

	for _, names := range []int{1, 5} {
		t.Run(fmt.Sprintf("one of %d rows has expired", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			before := s.events(t)
			require.NoError(t, all[0].DoTx(s.db, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, expireInTx(ctx, tx, all[names/2]))
				return appendEvent(ctx, tx)
			}))
			assert.Equal(t, before+1, s.events(t))
		})

		t.Run(fmt.Sprintf("%d rows look expired to a session with a future timestamp", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			for _, settings := range sessionSettings("mysql") {
				db := s.connect(t, withParameters(futureDSN, settings))
				before := s.events(t)
				require.NoError(t, s.locks.DoTx(all.Context(), db, all[0].Name(), appendEvent, mutex.WithJoin()), settings)
				assert.Equal(t, before+1, s.events(t), settings)
				assert.Equal(t, 1, db.Stats().Idle, settings)
				require.NoError(t, db.Close())
			}
		})
	}

	t.Run("the row stays locked until the commit", func(t *testing.T) {
		fenced := false
		locks := s.withAfterFence(t, func(_ *sql.Tx, name string) {
			fenced = true
			assert.NotContains(t, s.unlockedRows(t), name)
		})
		require.NoError(t, locks.DoTx(t.Context(), s.connect(t, futureDSN), "order", appendEvent))
		assert.True(t, fenced)
	})

	t.Run("a failed check of read_only is an outage", func(t *testing.T) {
		pool := newRoutedPool(t, futureDSN)
		pool.breaksAt = "read_only"
		before := s.events(t)
		require.ErrorIs(t, s.locks.DoTx(t.Context(), pool.DB, "refund", appendEvent), mutex.ErrUnavailable)
		assert.Equal(t, before, s.events(t))
	})

	t.Run("a transaction that has ended is still refused", func(t *testing.T) {
		err := s.locks.DoTx(t.Context(), s.connect(t, futureDSN), "payment", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "ROLLBACK")
			return err
		})
		require.ErrorContains(t, err, "one of its statements has ended it")
	})
}

// ProxySQL turns multiplexing off for a session that reads a variable such as read_only.
func TestFenceAsksForReadOnlyOnlyAfterAnExpiredRow(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	pool := newRoutedPool(t, s.dsn)
	require.NoError(t, pool.PingContext(t.Context()))

	// send returns the requests between the function and the end of the transaction, and the variables in them.
	send := func(t *testing.T, g *mutex.Guard, want error, expired ...*mutex.Guard) (requests, variables []string) {
		err := g.DoTx(pool.DB, func(ctx context.Context, tx *sql.Tx) error {
			for _, g := range expired {
				require.NoError(t, expireInTx(ctx, tx, g))
			}
			pool.takeRequests()
			return nil
		})
		require.ErrorIs(t, err, want)
		require.Equal(t, 1, pool.Stats().Idle)

		requests = pool.takeRequests()
		return requests[:len(requests)-1], regexp.MustCompile(`@[@.\w]+`).FindAllString(strings.Join(requests, " "), -1)
	}

	healthy := 3 // the locking read, and a savepoint that is set and released
	if mysqltest.MariaDB() {
		healthy = 1
	}
	ordinary := []string{"@@in_transaction"}

	for _, names := range []int{1, 5} {
		t.Run(fmt.Sprintf("%d rows", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			requests, variables := send(t, all[0], nil)
			assert.Len(t, requests, healthy)
			assert.Equal(t, ordinary, variables)
			require.NoError(t, all.Unlock())

			all = lockAll(t, s.locks, customers(names))
			s.takeAway(t, all[names/2])
			_, variables = send(t, all[0], mutex.ErrLost)
			assert.Subset(t, ordinary, variables)
			_ = all.Unlock()

			all = lockAll(t, s.locks, customers(names))
			requests, variables = send(t, all[0], nil, all[names/2])
			assert.Len(t, requests, 5, "two locking reads, one savepoint that is set and released, and the question")
			assert.Contains(t, variables, "@@global.read_only")
		})
	}

	t.Run("only DoTx looks for a missing row twice", func(t *testing.T) {
		g := lockAll(t, s.locks, []string{"order"})[0]
		s.takeAway(t, g)

		tx := begin(t, pool.DB, sql.LevelReadCommitted)
		pool.takeRequests()
		require.ErrorIs(t, g.Fence(t.Context(), tx), mutex.ErrLost)
		assert.Len(t, pool.takeRequests(), 3, "the locking read, and a savepoint that is set and released")
		require.NoError(t, tx.Rollback())

		requests, _ := send(t, g, mutex.ErrLost)
		assert.Len(t, requests, 4)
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

	dsn := strings.Replace(s.dsn, "admin@", user+"@", 1)
	for _, dsn := range []string{dsn, withParameters(dsn, futureTimestamp)} {
		db := s.connect(t, dsn)
		for _, names := range []int{1, 5} {
			all := lockAll(t, s.locks, customers(names))
			require.NoError(t, all[0].DoTx(db, appendEvent), dsn)
			require.NoError(t, all.Unlock())
		}
	}
	assert.Equal(t, 4, s.events(t))
}
