package integration

import (
	"context"
	"database/sql"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

const deadConnections = 5

// behindProxy returns a proxy for the server at address, and a copy of dsn that leads through it.
func behindProxy(t *testing.T, address, dsn string) (*proxy.Proxy, string) {
	network, err := proxy.New(address)
	require.NoError(t, err)
	t.Cleanup(network.Close)
	return network, strings.Replace(dsn, address, network.Address(), 1)
}

// deadPool returns a pool whose idle connections have all been reset.
func deadPool(t *testing.T, driver, address, dsn string) *sql.DB {
	network, dsn := behindProxy(t, address, dsn)
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxIdleConns(deadConnections)

	conns := make([]*sql.Conn, deadConnections)
	for i := range conns {
		conns[i], err = db.Conn(t.Context())
		require.NoError(t, err)
	}
	for _, conn := range conns {
		require.NoError(t, conn.Close())
	}
	network.Cut()
	return db
}

func TestDoTxSkipsDeadIdleConnections(t *testing.T) {
	t.Parallel()
	for driver, start := range map[string]func(*testing.T) (address, dsn string){
		"sqlserver": func(t *testing.T) (string, string) {
			u, err := url.Parse(simtest.Run(t, mssqlsim.Options{}).DSN())
			require.NoError(t, err)
			return u.Host, u.String()
		},
		"mysql": func(t *testing.T) (string, string) {
			pace.SkipUnlessExhaustive(t)
			server := mysqltest.Shared(t)
			return server.Address(), mysqltest.DSN(server.Address(), server.Database(t)) + "?checkConnLiveness=false" // as on Windows
		},
	} {
		t.Run(driver, func(t *testing.T) {
			address, dsn := start(t)
			locks := open(t, dsn, leasehold.Config{})
			calls := 0
			work := func(context.Context, *sql.Tx) error {
				calls++
				return nil
			}

			require.NoError(t, locks.DoTx(t.Context(), deadPool(t, driver, address, dsn), "job", work, mutex.WithMinHold(time.Hour)))

			all, err := locks.LockAll(t.Context(), []string{"a", "b"}, mutex.WithIsolation(sql.LevelDefault))
			require.NoError(t, err)
			defer all.Unlock()
			require.NoError(t, all[0].DoTx(deadPool(t, driver, address, dsn), work))

			require.NoError(t, locks.RWLock("catalog", 2).Write(t.Context(), func(ctx context.Context) error {
				return locks.DoTx(ctx, deadPool(t, driver, address, dsn), "catalog", work, mutex.WithJoin())
			}))

			// Here the driver can still send its request, so it does not return ErrBadConn.
			network, proxied := behindProxy(t, address, dsn)
			db, err := sql.Open(driver, proxied)
			require.NoError(t, err)
			defer db.Close()
			require.NoError(t, db.PingContext(t.Context()))
			network.LoseResponse()
			require.NoError(t, locks.DoTx(t.Context(), db, "invoice", work))

			require.Equal(t, 4, calls)
		})
	}
}

func TestDoTxOfPgxSkipsDeadIdleConnections(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	server := pgtest.Start(t)
	network, dsn := behindProxy(t, server.Address(), server.DSN())
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return true } // as after an idle second
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()

	locks := open(t, server.DSN(), leasehold.Config{})
	for range 2 {
		require.NoError(t, mutexpgx.DoTx(t.Context(), locks, pool, "job", func(context.Context, pgx.Tx) error { return nil }))
		network.Cut()
	}
}
