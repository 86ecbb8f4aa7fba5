package postgres_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// acquire tries to take a free lock.
func acquire(t *testing.T, s *postgres.Store) error {
	t.Helper()
	_, err := s.Acquire(t.Context(), claim(store.NewOwner("job"), time.Hour))
	return err
}

// refuses requires that a store grants nothing, for a reason that it names.
func refuses(t *testing.T, s *postgres.Store, reason string) {
	t.Helper()
	s.CloseIdleConnections()
	err := acquire(t, s)
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.Regexp(t, reason, err.Error())
}

func TestOldPrimaryReturnsAfterAPromotion(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t)
	ready(t, old.DSN(), postgres.Config{})
	next := old.Standby(t, "next", "")
	dsn := withHosts(old.Address(), next.Address())
	asleep, holder := open(t, dsn, postgres.Config{}), open(t, dsn, postgres.Config{})
	require.NoError(t, acquire(t, asleep))
	// A grant starts a sweep in the background. If that ran after the promotion, this store would follow the failover,
	// and would then rightly ignore the old primary. The same goes for a late response to the first scan.
	postgres.AwaitSweep(asleep)
	postgres.AwaitScan(asleep)

	require.NoError(t, old.Stop())
	require.NoError(t, next.Promote())
	held := claim("job", time.Hour)
	_, err := holder.Acquire(t.Context(), held)
	require.NoError(t, err)
	require.NoError(t, old.Up())

	both := "split brain: " + old.Address() + ` \(timeline 1, .* and ` + next.Address() + ` \(timeline 2, `
	fresh := open(t, dsn, postgres.Config{})
	refuses(t, fresh, both)
	refuses(t, asleep, both)
	for _, host := range []*pgtest.Server{old, next} {
		f := finding(t, fresh, "host "+host.Address())
		require.True(t, f.Problem)
		require.Contains(t, f.Remedy, "decide which server")
	}
	holder.CloseIdleConnections()
	renews(t, holder, held)

	require.NoError(t, next.Stop())
	refuses(t, holder, "has already used timeline 2")
	require.NoError(t, old.Stop())
	require.NoError(t, next.Up())
	_, err = fresh.Acquire(t.Context(), claim("job", time.Hour))
	require.ErrorIs(t, err, store.ErrHeld, "the store has recovered by itself")
}

func TestOldPrimaryWithoutStandbysIsNotBelieved(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t)
	ready(t, old.DSN(), postgres.Config{})
	next := old.Standby(t, "next", "")
	dsn := withHosts(old.Address(), next.Address())
	require.NoError(t, old.Set("synchronous_standby_names", "ANY 1 (next)"))
	require.NoError(t, old.Stop())
	require.NoError(t, next.Promote())
	_, err := open(t, dsn, postgres.Config{}).Acquire(t.Context(), claim("job", time.Hour))
	require.NoError(t, err)
	require.NoError(t, old.Up())

	_, err = open(t, dsn, postgres.Config{}).Get(t.Context(), "job")
	require.NoError(t, err)
	require.NoError(t, acquire(t, open(t, dsn, postgres.Config{})))
}

func TestPrimaryThatRefusesTheTestCommitIsStillOneSideOfASplitBrain(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t, "synchronous_standby_names = 'ANY 1 (follower)'")
	old.Standby(t, "follower", "")
	holder := ready(t, old.DSN(), postgres.Config{})
	promoted := old.Standby(t, "promoted", "")
	require.NoError(t, promoted.Set("synchronous_standby_names", ""))
	require.NoError(t, promoted.Promote())
	held := claim("job", time.Hour)
	_, err := holder.Acquire(t.Context(), held)
	require.NoError(t, err)

	maintenance := begin(t, home{dsn: old.DSN()})
	maintenance.exec("LOCK TABLE leasehold.leases")
	dsn := withHosts(old.Address(), promoted.Address()) + "&lock_timeout=1"
	refuses(t, open(t, dsn, postgres.Config{}), "split brain")
	require.Contains(t, old.Log(), "canceling statement due to lock timeout")

	maintenance.exec("ROLLBACK")
	renews(t, holder, held)
}

func TestStoreLeavesItsSystemAtOnceOnlyIfItsHostIsReadOnly(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	first, unrelated := pgtest.Start(t), pgtest.Start(t)
	require.NoError(t, unrelated.Reinstall())
	ready(t, unrelated.DSN(), postgres.Config{})
	require.NoError(t, unrelated.Stop())
	dsn := withHosts(first.Address(), unrelated.Address())
	s := ready(t, dsn, postgres.Config{})

	require.NoError(t, unrelated.Up())
	refuses(t, open(t, dsn, postgres.Config{}), "split brain")
	require.NoError(t, first.Stop())
	refuses(t, s, "this process has been using system .* follows it in")

	require.NoError(t, first.Up())
	require.NoError(t, first.Set("default_transaction_read_only", "on"))
	require.NoError(t, first.Stop()) // a restart makes sure that the setting is in effect
	require.NoError(t, first.Up())
	require.NoError(t, acquire(t, s))
}

func TestSwitchoverBesideAnUnrelatedPrimary(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	unrelated := pgtest.Start(t)
	require.NoError(t, unrelated.Reinstall())
	ready(t, unrelated.DSN(), postgres.Config{})
	const withoutTimeline = `CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA leasehold TO app;
		GRANT ALL ON leasehold.leases, leasehold.leases_token TO app; REVOKE ALL ON FUNCTION pg_walfile_name FROM PUBLIC`
	exec(t, unrelated.DSN(), withoutTimeline)
	require.NoError(t, unrelated.Stop())

	first := pgtest.Start(t)
	next := first.Standby(t, "next", "") // The store does not see this node, as if its promotion were slow.
	dsn := withHosts(first.Address(), unrelated.Address())
	s := ready(t, dsn, postgres.Config{})
	postgres.AwaitScan(s)

	exec(t, first.DSN(), withoutTimeline)
	restricted := open(t, as(dsn, "app"), postgres.Config{})
	require.NoError(t, acquire(t, restricted))
	postgres.AwaitSweep(restricted)
	postgres.AwaitScan(restricted)

	require.NoError(t, first.Stop())
	require.NoError(t, next.Promote())
	require.NoError(t, first.StartAsStandby(t.Context(), next, "first", next.Address()))
	require.NoError(t, unrelated.Up())
	refuses(t, s, "this process has been using system .* follows it in")
	refuses(t, restricted, "this process has been using system .* follows it in")

	require.NoError(t, unrelated.Stop())
	require.NoError(t, first.Promote())
	require.NoError(t, acquire(t, s))
	require.NoError(t, acquire(t, restricted))
}

func TestFailoverIsUndoneOnceThePromotedNodeHasRejoined(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t)
	ready(t, old.DSN(), postgres.Config{})
	promoted := old.Standby(t, "promoted", "")
	require.NoError(t, old.Stop())
	require.NoError(t, promoted.Promote())

	dsn := withHosts(old.Address(), promoted.Address())
	serializable := with(dsn, "default_transaction_isolation", "serializable")
	stores := []*postgres.Store{open(t, dsn, postgres.Config{}), open(t, serializable, postgres.Config{})}
	for _, s := range stores {
		require.NoError(t, acquire(t, s))
		postgres.AwaitSweep(s)
		postgres.AwaitScan(s)
	}

	// A switchover begins. The old primary has as many followers as there are standbys, but not the same ones.
	unlisted := promoted.Standby(t, "unlisted", "")
	require.NoError(t, promoted.Stop())
	require.NoError(t, unlisted.Promote())
	require.NoError(t, promoted.StartAsStandby(t.Context(), unlisted, "promoted", ""))
	require.NoError(t, old.Up())
	old.Standby(t, "reports", "")
	require.Eventually(t, func() bool {
		followers, _ := old.Ask(t.Context(), "SELECT count(*)::text FROM pg_stat_replication")
		return followers == "1"
	}, time.Minute, 10*time.Millisecond)
	for _, s := range stores {
		refuses(t, s, "has already used timeline 2")
	}

	require.NoError(t, unlisted.Stop())
	require.NoError(t, promoted.Rebuild(t.Context(), old, "promoted", ""))
	for _, s := range stores {
		require.NoError(t, acquire(t, s))
	}
}

func TestRefusedFunctionsDoNotHideASecondPrimary(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	a, b := pgtest.Start(t), pgtest.Start(t)
	for _, server := range []*pgtest.Server{a, b} {
		ready(t, server.DSN(), postgres.Config{})
		exec(t, server.DSN(), "CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA leasehold TO app; GRANT ALL ON leasehold.leases, leasehold.leases_token TO app")
	}
	down := linkTo(t, b)
	down.Refuse()
	for _, function := range []string{"pg_postmaster_start_time", "pg_conf_load_time", "pg_control_system"} {
		for _, server := range []*pgtest.Server{a, b} {
			exec(t, server.DSN(), "REVOKE ALL ON FUNCTION "+function+" FROM PUBLIC")
		}
		refuses(t, open(t, as(withHosts(a.Address(), b.Address()), "app"), postgres.Config{}), "split brain: .*timeline 1, 0 followers")
		require.NoError(t, acquire(t, open(t, as(withHosts(a.Address(), down.Address()), "app"), postgres.Config{})), function)
	}
}

func TestServerMayRefuseToIdentifyItself(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	ready(t, server.DSN(), postgres.Config{})
	exec(t, server.DSN(), `CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA leasehold TO app;
		GRANT ALL ON leasehold.leases, leasehold.leases_token TO app; REVOKE ALL ON FUNCTION pg_control_system, pg_postmaster_start_time FROM PUBLIC`)
	changes := server.WatchLog(t, "SET transaction_isolation = 'read committed'; SELECT")
	for _, dsn := range []string{server.DSN(), withHosts(server.Address(), linkTo(t, server).Address())} {
		s := open(t, as(dsn, "app"), postgres.Config{})
		for range 2 {
			require.NoError(t, acquire(t, s))
			s.CloseIdleConnections()
		}
	}
	require.Zero(t, changes(), "these refusals have nothing to do with the isolation level")
}

func TestCommitWhoseWaitWasCanceledByThePoolHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	ready(t, server.DSN(), postgres.Config{})
	require.NoError(t, server.Set("synchronous_standby_names", "absent"))
	require.NoError(t, server.Stop()) // a restart makes sure that the setting is in effect
	require.NoError(t, server.Up())

	cfg, err := pgxpool.ParseConfig(server.DSN())
	require.NoError(t, err)
	cfg.ConnConfig.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: time.Hour}
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer pool.Close()
	s, err := postgres.New(pool, postgres.Config{})
	require.NoError(t, err)

	result := make(chan error)
	go func() { result <- acquire(t, s) }()
	require.Eventually(t, func() bool {
		waiting, _ := server.Ask(t.Context(), "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
		return waiting == "1"
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, s.Close()) // it cancels the statement's context, as the statement's timeout does
	require.ErrorIs(t, <-result, store.ErrUnclear)
}
