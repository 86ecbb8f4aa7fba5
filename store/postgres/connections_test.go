package postgres_test

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// onApplicationPool returns a store on a pool with this many connections.
func onApplicationPool(t *testing.T, size string) (*postgres.Store, *pgxpool.Pool) {
	t.Helper()
	dsn := pgtest.Shared(t)
	pool, err := pgxpool.New(t.Context(), with(dsn, "pool_max_conns", size))
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	s, err := postgres.New(pool, newTable(t, dsn))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, s.Close()) })
	return s, pool
}

func TestStaleConnectionsOfTheApplicationCostOneCall(t *testing.T) {
	t.Parallel()
	s, pool := onApplicationPool(t, "6")
	require.NoError(t, s.EnsureSchema(t.Context()))
	postgres.StopPings(s) // a connection that is being pinged is not idle
	var stale []*pgxpool.Conn
	for range 6 {
		conn, err := pool.Acquire(t.Context())
		require.NoError(t, err)
		_, err = conn.Exec(t.Context(), "SET default_transaction_read_only = on")
		assert.NoError(t, err)
		stale = append(stale, conn)
	}
	for _, conn := range stale {
		conn.Release()
	}
	_, err := s.Acquire(t.Context(), claim("job", time.Minute))
	require.ErrorContains(t, err, "25006")
	_, err = s.Acquire(t.Context(), claim("job", time.Minute))
	require.NoError(t, err)
}

func TestBorrowedSessionKeepsItsSettings(t *testing.T) {
	t.Parallel()
	s, pool := onApplicationPool(t, "1")
	postgres.StopPings(s)
	session := func() (state []string) {
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT array_agg(name || '=' || setting) || pg_backend_pid()::text
			FROM pg_settings WHERE name NOT LIKE 'plpgsql.%'`).Scan(&state))
		return state
	}
	before := session()
	require.NoError(t, s.EnsureSchema(t.Context()))
	locks, err := mutex.New(s, mutex.Config{})
	require.NoError(t, err)
	require.NoError(t, mutexpgx.DoTx(t.Context(), locks, pool, "account", func(context.Context, pgx.Tx) error { return nil }, mutex.WithMinHold(time.Hour)))
	require.NoError(t, locks.Close(t.Context()))
	c := claim("job", time.Hour)
	_, err = s.Acquire(t.Context(), c)
	require.NoError(t, err)
	require.NoError(t, first(s.Renew(t.Context(), []store.Claim{c})))
	require.NoError(t, first(s.Release(t.Context(), []store.Claim{c})))
	assert.Equal(t, before, session())
}

func TestCallsShareTheLastConnectionWhileLoginsAreRefused(t *testing.T) {
	t.Parallel()
	s, _ := limited(t, stopped(t, pgtest.Shared(t)), "1")
	postgres.LetStatementsEnd(s)
	held := claim("held", time.Minute)
	_, err := s.Acquire(t.Context(), held)
	require.NoError(t, err)
	var calls sync.WaitGroup
	for range 40 {
		calls.Go(func() { assert.NoError(t, first(s.Renew(t.Context(), []store.Claim{held}))) })
	}
	calls.Wait()
}

func TestRenewalsSurviveFailedLoginsAndDeadConnections(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	server := pgtest.Start(t)
	ready(t, server.DSN(), postgres.Config{})
	for _, route := range []string{"direct", "PgBouncer", "a list of hosts"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			dsn := server.DSN()
			if route == "PgBouncer" {
				dsn = server.Bouncer(t)
			}
			var network situations.Network
			dsn = change(dsn, func(u *url.URL) {
				u.Host, network = situations.Proxy(t, u.Host)
				if route == "a list of hosts" {
					down, other := situations.Proxy(t, server.Address())
					other.Refuse()
					u.Host = down + "," + u.Host
				}
			})
			var failing atomic.Bool
			s := open(t, dsn, postgres.Config{Password: func(context.Context) (string, error) {
				if failing.Load() {
					return "", errors.New("the vault is down")
				}
				return "unused", nil
			}})
			postgres.LetStatementsEnd(s)
			held := claim(route, time.Hour)
			_, err := s.Acquire(t.Context(), held)
			require.NoError(t, err)
			var calls sync.WaitGroup
			defer calls.Wait()
			renew := func() error { return first(s.Renew(t.Context(), []store.Claim{held})) }
			burst := func() {
				for range 30 {
					calls.Go(func() { assert.NoError(t, renew()) })
				}
				calls.Wait()
			}
			for postgres.Connections(s) < 2 {
				burst()
			}
			failing.Store(true)
			require.Eventually(t, func() bool { return postgres.Connections(s) == 1 }, time.Minute, 10*time.Millisecond, "the surplus stays")
			burst()
			postgres.Settle(s)
			postgres.AwaitWaiters(s) // otherwise both renewals could open a connection, and both would hang in the next round
			failing.Store(false)

			for range 2 { // one renewal hangs on the connection that the previous round has opened
				defer network.Forget()()
				results := make(chan error, 2)
				for range cap(results) {
					calls.Go(func() { results <- renew() })
				}
				require.NoError(t, <-results)
			}
		})
	}
}
