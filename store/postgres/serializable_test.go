package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/tracelog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// These texts appear in a server's log.
const (
	refusedLevel = "cannot use serializable mode"
	changedLevel = "SET transaction_isolation"
)

// strictCluster is a primary and a standby that hold the lock "job". The default isolation level is SERIALIZABLE for the
// role strict, and READ COMMITTED for the role postgres.
type strictCluster struct{ primary, standby *pgtest.Server }

// The subtests share the servers and their logs, so they run one after the other. The last one promotes the standby.
func TestClusterWhoseDefaultLevelIsSerializable(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	primary := pgtest.Start(t, "log_statement = all", "synchronous_standby_names = 'ANY 1 (standby)'")
	c := strictCluster{primary, primary.Standby(t, "standby", "")}

	// With remote_apply, the standby shows each change as soon as it is committed.
	admin := primary.DSN("synchronous_commit=remote_apply")
	exec(t, admin, "CREATE ROLE strict LOGIN SUPERUSER; ALTER ROLE strict SET default_transaction_isolation = serializable")
	_, err := ready(t, admin, postgres.Config{}).Acquire(t.Context(), claim("job", time.Hour))
	require.NoError(t, err)

	t.Run("a standby serves reads", c.reads)
	t.Run("a write fails as at READ COMMITTED", c.writes)
	t.Run("a diagnosis is true", c.diagnosis)
	t.Run("other servers get the usual statements", c.otherServers)
	t.Run("the application's tracer sees confirmations", c.tracer)
	t.Run("the driver's own check fails", c.driverCheck)
	t.Run("a promoted standby gets the usual statements", c.promotion)
}

// dsn returns a connection string for a role, with a value for target_session_attrs.
func (strictCluster) dsn(role, target string, servers ...*pgtest.Server) string {
	var hosts []string
	for _, s := range servers {
		hosts = append(hosts, s.Address())
	}
	return with(as(withHosts(hosts...), role), "target_session_attrs", target)
}

// readsJob requires that every kind of read works, and finds the lock "job".
func readsJob(t *testing.T, s *postgres.Store) {
	t.Helper()
	survey, err := s.Survey(t.Context(), []string{"job", "free"})
	require.NoError(t, err)
	require.Equal(t, []string{"free"}, survey.Free)

	_, err = s.Get(t.Context(), "job")
	require.NoError(t, err)
	require.NoError(t, s.CheckBlocked(t.Context(), "job"))

	var names []string
	for lease, err := range s.List(t.Context(), "job") {
		require.NoError(t, err)
		names = append(names, lease.Name)
	}
	require.Contains(t, names, "job")
}

// disconnect makes the next call of a store log in again. A ping or a late login could otherwise keep a connection open.
func disconnect(s *postgres.Store) {
	postgres.StopPings(s)
	postgres.AwaitWaiters(s)
	postgres.Settle(s)
	s.CloseIdleConnections()
}

func (c strictCluster) reads(t *testing.T) {
	// A pooler in statement mode refuses BEGIN.
	_, port, err := net.SplitHostPort(c.standby.Address())
	require.NoError(t, err)
	pooler := c.standby.BouncerInMode(t, "statement", "[databases]", "strict = host=127.0.0.1 dbname=postgres user=strict port="+port)

	for name, dsn := range map[string]string{
		"prefer-standby": c.dsn("strict", "prefer-standby", c.standby),
		"standby":        c.dsn("strict", "standby", c.primary, c.standby),
		"read-only":      c.dsn("strict", "read-only", c.standby),
		"PgBouncer":      with(onDatabase(pooler, "strict"), "target_session_attrs", "standby"),
	} {
		t.Run(name, func(t *testing.T) {
			refusals, logged := c.standby.WatchLog(t, refusedLevel), c.standby.WatchLog(t, "ERROR:")
			warnings, keepalives := c.standby.WatchLog(t, "WARNING:"), c.standby.WatchLog(t, "'tcp_keepalives_idle'")
			s := open(t, dsn, postgres.Config{})
			readsJob(t, s)
			disconnect(s)
			before := keepalives()
			_, err := s.Get(t.Context(), "job")
			require.NoError(t, err)

			assert.Equal(t, 1, refusals())
			assert.Equal(t, 1, logged())
			assert.Zero(t, warnings())
			assert.Greater(t, keepalives(), before, "a later login requests keepalives too")
		})
	}

	for target, want := range map[string]error{"read-write": pgconn.ErrReadOnlyConnection, "primary": pgconn.ErrStandbyConnection} {
		_, err := open(t, c.dsn("strict", target, c.standby), postgres.Config{}).Get(t.Context(), "job")
		assert.ErrorIs(t, err, want, "%s still rules a standby out", target)
	}

	eachConstructor(t, "New", func(t *testing.T, newPool constructor) {
		refusals := c.standby.WatchLog(t, refusedLevel)
		pool := newPool(t, with(c.dsn("strict", "any", c.standby), "pool_max_conns", "1"), loginHooks{})
		s := onPool(t, pool, postgres.Config{})
		readsJob(t, s)
		pool.Reset()
		readsJob(t, s)
		require.NoError(t, s.EnsureSchema(t.Context()))
		assert.Equal(t, 1, refusals())

		require.ErrorIs(t, acquire(t, s), store.ErrUnavailable)
		plans := c.standby.WatchLog(t, "force_generic_plan")
		readsJob(t, s)
		assert.Equal(t, 2, refusals(), "only the write is refused")
		assert.Positive(t, plans(), "reads still pin their plans")

		var level string
		require.NoError(t, pool.QueryRow(t.Context(), "SHOW transaction_isolation").Scan(&level))
		assert.Equal(t, "serializable", level, "the application keeps its level")
	})
}

// verdict returns the class and the remedy of an error.
func verdict(t *testing.T, err error) string {
	t.Helper()
	require.ErrorIs(t, err, store.ErrUnavailable)
	var remedy string
	if advice, ok := errors.AsType[*servererr.AdviceError](err); ok {
		remedy = advice.Remedy
	}
	return fmt.Sprintf("unclear: %v; remedy: %s", errors.Is(err, store.ErrUnclear), remedy)
}

func (c strictCluster) writes(t *testing.T) {
	held := claim("job", time.Hour)
	for name, write := range map[string]func(*postgres.Store) error{
		"Acquire": func(s *postgres.Store) error { return acquire(t, s) },
		"Renew":   func(s *postgres.Store) error { return first(s.Renew(t.Context(), []store.Claim{held})) },
		"Release": func(s *postgres.Store) error { return first(s.Release(t.Context(), []store.Claim{held})) },
		"Grant":   func(s *postgres.Store) error { return s.Grant(t.Context(), "strict") },
		"Listen":  func(s *postgres.Store) error { return s.Listen(t.Context(), func(string) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			outcomes := func(role string) (all []string) {
				for _, target := range []string{"any", "read-write", "primary", "prefer-standby", "standby", "read-only"} {
					s := open(t, c.dsn(role, target, c.standby), postgres.Config{})
					all = append(all, target+": "+verdict(t, write(s)))
					require.NoError(t, s.Close())
				}

				// After a refused write, the pool must not keep the connection that leads to the standby.
				pool := fromNewWithConfig(t, c.dsn(role, "any", c.standby), loginHooks{})
				logged := c.standby.WatchLog(t, "ERROR:")
				s := onPool(t, pool, postgres.Config{})
				postgres.StopPings(s) // a ping would take an idle connection
				all = append(all, "New: "+verdict(t, write(s)))
				return append(all, fmt.Sprintf("%d errors, %d idle connections", logged(), pool.Stat().IdleConns()))
			}
			assert.Equal(t, outcomes("postgres"), outcomes("strict"))
		})
	}
}

func (c strictCluster) diagnosis(t *testing.T) {
	refusals := c.standby.WatchLog(t, refusedLevel)
	replicas := []string{as(c.primary.DSN(), "strict"), as(c.standby.DSN(), "strict")}
	s := open(t, c.dsn("strict", "primary", c.standby, c.primary), postgres.Config{Replicas: replicas})
	_, err := s.Get(t.Context(), "job")
	require.NoError(t, err)
	postgres.AwaitScan(s)

	for _, f := range s.DiagnoseReadOnly(t.Context()) {
		assert.False(t, f.Problem, "%+v", f)
	}
	host := finding(t, s, "host "+c.standby.Address())
	assert.Contains(t, host.Found, "; system ")
	assert.NotContains(t, host.Found, "synchronous_standby_names is empty")
	assert.Equal(t, 1, refusals())

	alone := open(t, c.dsn("strict", "standby", c.standby), postgres.Config{})
	assert.Contains(t, finding(t, alone, "connection").Found, "the server is a standby")
	assert.Equal(t, "serializable", finding(t, alone, "isolation").Found)
}

func (c strictCluster) otherServers(t *testing.T) {
	onStandby := c.standby.WatchLog(t, changedLevel)
	usual := open(t, c.dsn("postgres", "standby", c.standby), postgres.Config{Replicas: []string{c.standby.DSN()}})
	readsJob(t, usual)
	_, err := usual.Confirm(t.Context(), []store.Lease{{Name: "job", Owner: "nobody"}})
	require.NoError(t, err)
	assert.Zero(t, onStandby())

	onPrimary := c.primary.WatchLog(t, changedLevel)
	s := open(t, c.dsn("strict", "prefer-standby", c.standby, c.primary), postgres.Config{})
	postgres.Calm(s) // a conflict with a sweep would change the statements
	_, err = s.Get(t.Context(), "job")
	require.NoError(t, err)
	require.NoError(t, acquire(t, s))
	readsJob(t, s)
	postgres.AwaitScan(s)
	assert.Zero(t, onPrimary())
	assert.Positive(t, onStandby())
}

func (c strictCluster) tracer(t *testing.T) {
	var confirmations atomic.Int32
	cfg, err := pgxpool.ParseConfig(as(c.standby.DSN(), "strict"))
	require.NoError(t, err)
	cfg.ConnConfig.Tracer = &tracelog.TraceLog{
		LogLevel: tracelog.LogLevelInfo,
		Logger: tracelog.LoggerFunc(func(_ context.Context, level tracelog.LogLevel, event string, data map[string]any) {
			succeeded := event == "BatchQuery" && level == tracelog.LogLevelInfo
			if succeeded && strings.Contains(fmt.Sprint(data["sql"]), "l.expires") {
				confirmations.Add(1)
			}
		}),
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	s := open(t, c.primary.DSN(), postgres.Config{ReplicaPools: []*pgxpool.Pool{pool}})
	for range 2 {
		_, err = s.Confirm(t.Context(), []store.Lease{{Name: "job", Owner: "nobody"}})
		require.NoError(t, err)
	}
	assert.EqualValues(t, 2, confirmations.Load())
}

// The application's pool runs the driver's check of target_session_attrs, which the store cannot change.
func (c strictCluster) driverCheck(t *testing.T) {
	get := func(dsn string) error {
		_, err := onPool(t, fromNewWithConfig(t, dsn, loginHooks{}), postgres.Config{}).Get(t.Context(), "job")
		return err
	}

	withoutPrimary := func(role string) string { return verdict(t, get(c.dsn(role, "primary", c.standby))) }
	assert.Equal(t, withoutPrimary("postgres"), withoutPrimary("strict"))
	for _, target := range []string{"standby", "prefer-standby"} {
		err := get(c.dsn("strict", target, c.standby))
		assert.ErrorIs(t, err, store.ErrMisconfigured, target)
		assert.ErrorContains(t, err, "its own connections with Open", target)
	}

	withoutTheRole := pgtest.Start(t)
	err := get(c.dsn("strict", "standby", c.standby, withoutTheRole))
	assert.ErrorContains(t, err, "the server has refused the login", "the error of another host still counts")

	down := withoutTheRole
	require.NoError(t, down.Stop())
	assert.ErrorIs(t, get(c.dsn("strict", "standby", c.standby, down)), store.ErrMisconfigured)
	assert.ErrorIs(t, get(c.dsn("strict", "prefer-standby", c.standby, down)), store.ErrUnavailable, "the primary can return")
}

func (c strictCluster) promotion(t *testing.T) {
	dsn := c.dsn("strict", "any", c.standby)
	borrowed := onPool(t, fromNewWithConfig(t, dsn, loginHooks{}), postgres.Config{})
	own := open(t, c.dsn("strict", "primary", c.standby), postgres.Config{})
	postgres.Calm(borrowed)
	postgres.Calm(own)
	readsJob(t, borrowed)
	require.ErrorIs(t, acquire(t, own), store.ErrUnavailable)

	choosy := open(t, c.dsn("strict", "standby", c.standby), postgres.Config{})
	readsJob(t, choosy)

	require.NoError(t, c.standby.Set("synchronous_standby_names", ""))
	require.NoError(t, c.standby.Promote())

	disconnect(choosy)
	_, err := choosy.Get(t.Context(), "job")
	require.ErrorIs(t, err, pgconn.ErrPrimaryConnection)
	_, err = own.Get(t.Context(), "job") // its login finds the promotion
	require.NoError(t, err)

	changes := c.standby.WatchLog(t, changedLevel)
	_, err = own.Get(t.Context(), "job")
	require.NoError(t, err)
	for _, s := range []*postgres.Store{borrowed, own} {
		require.NoError(t, acquire(t, s))
		readsJob(t, s)
	}
	assert.Zero(t, changes())
}
