package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// narrow is a store on an application's pool with one connection.
type narrow struct {
	*postgres.Store
	home
	t     *testing.T
	pool  *pgxpool.Pool
	table string
}

func newNarrow(t *testing.T, mode string) *narrow {
	t.Helper()
	dsn := pgtest.Shared(t)
	return narrowAt(t, home{dsn, newTable(t, dsn)}, mode)
}

func narrowAt(t *testing.T, h home, mode string) *narrow {
	t.Helper()
	n := &narrow{t: t, home: h}
	n.table = quote(n.cfg.Schema, n.cfg.Table)
	var err error
	n.pool, err = pgxpool.New(t.Context(), with(with(h.dsn, "pool_max_conns", "1"), "default_query_exec_mode", mode))
	require.NoError(t, err)
	t.Cleanup(n.pool.Close)
	n.Store, err = postgres.New(n.pool, n.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	postgres.Calm(n.Store)
	require.NoError(t, n.EnsureSchema(t.Context()))
	return n
}

type operation func(context.Context, store.Claim) (store.Lease, error)

// together makes one call for each claim, and keeps the connection from them until all of them wait.
func (n *narrow) together(call operation, claims []store.Claim) []store.Result {
	conn, err := n.pool.Acquire(n.t.Context())
	require.NoError(n.t, err)
	results := make([]store.Result, len(claims))
	var all sync.WaitGroup
	for i, c := range claims {
		all.Go(func() { results[i].Lease, results[i].Err = call(n.t.Context(), c) })
	}
	assert.Eventually(n.t, func() bool { return postgres.Queued(n.Store) == len(claims) }, time.Minute, time.Millisecond)
	conn.Release()
	all.Wait()
	return results
}

func (n *narrow) release(ctx context.Context, c store.Claim) (store.Lease, error) {
	results, err := n.Release(ctx, []store.Claim{c})
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}

func (n *narrow) finish(ctx context.Context, c store.Claim) (store.Lease, error) {
	return n.Finish(ctx, c, c.TTL)
}

// number returns the result of a query in the store's session.
func (n *narrow) number(query string, args ...any) (result int) {
	require.NoError(n.t, n.pool.QueryRow(n.t.Context(), query, args...).Scan(&result))
	return result
}

// jobs returns claims that differ in everything.
func jobs(n int) []store.Claim {
	claims := make([]store.Claim, n)
	for i := range claims {
		claims[i] = claim(fmt.Sprintf(`job "%d", {}\`, i), time.Hour+time.Duration(i)*time.Second)
		claims[i].Metadata = []string{"", "NULL", "\x00"}[i%3]
	}
	return claims
}

// statements requires that all results are successes, and counts the readings of the server's clock in them.
func statements(t *testing.T, results []store.Result) int {
	t.Helper()
	readings := map[time.Time]bool{}
	for _, r := range results {
		require.NoError(t, r.Err)
		readings[r.Lease.Expires.Add(-r.Lease.Left)] = true
	}
	return len(readings)
}

func TestWaitingCallsAreBatched(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec"} {
		t.Run(mode, func(t *testing.T) {
			n := newNarrow(t, mode)
			tokens := map[string]uint64{}
			for _, end := range []operation{n.release, n.finish, n.release} {
				claims := jobs(30)
				granted := n.together(n.Acquire, claims)
				ended := n.together(end, claims)
				assert.Equal(t, 1, statements(t, granted))
				assert.Equal(t, 1, statements(t, ended))
				for i, c := range claims {
					l := granted[i].Lease
					got := store.Claim{Name: l.Name, Owner: l.Owner, TTL: l.Left, Metadata: l.Metadata}
					assert.Equal(t, c, got)
					assert.Greater(t, l.Token, tokens[c.Name])
					tokens[c.Name] = l.Token
					assert.Equal(t, l.Expires, ended[i].Lease.Expires)
					assert.Contains(t, ended[i].Lease.Owner, c.Owner)
				}
				exec(t, n.dsn, "UPDATE "+n.table+" SET expires = acquired") // the next grants take these rows over
			}
			assert.Zero(t, n.number("SELECT count(*) FROM pg_settings WHERE setting <> reset_val AND name ~ '^(enable_|plan_|jit|lock_)'"),
				"the application's session keeps its settings")
		})
	}
}

func TestClaimsThatWaitAreBatched(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec"} {
		n, claims := newNarrow(t, mode), jobs(10)
		for i := range claims {
			claims[i].Waits = true
		}
		statements(t, n.together(n.Acquire, jobs(1)))
		begin(t, n.home).exec("SELECT FROM " + n.table + " FOR UPDATE")
		results := n.together(n.Acquire, claims)
		require.ErrorIs(t, results[0].Err, store.ErrHeld)
		assert.Equal(t, 1, statements(t, results[1:]), "the locked row does not disturb them")
		for i, c := range claims[1:] {
			l := results[1+i].Lease
			got := store.Claim{Name: l.Name, Owner: l.Owner, TTL: l.Left, Metadata: l.Metadata, Waits: true}
			assert.Equal(t, c, got)
		}
	}
}

func TestClaimsThatHaveWaitedAreBatched(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec"} {
		n, holders := narrowAt(t, stopped(t, pgtest.Shared(t)), mode), jobs(10)
		statements(t, n.together(n.Acquire, holders))
		next, later := waiting(10), waiting(10)
		ask := func(claims []store.Claim) []store.Result {
			before := n.pool.Stat().AcquireCount()
			results := n.together(n.Acquire, claims)
			assert.EqualValues(t, 2, n.pool.Stat().AcquireCount()-before, "together takes the connection once, and one statement does")
			return results
		}
		n.together(n.Acquire, next[:5])
		require.NoError(t, first(n.Release(t.Context(), holders[:2])))

		// Each kind of result is in one statement.
		results := ask(slices.Concat(next[:1], later[1:3], next[3:]))
		require.NoError(t, results[0].Err)
		for i, r := range results[1:] {
			refusal, ok := errors.AsType[*store.HeldError](r.Err)
			require.True(t, ok, r.Err)
			assert.Equal(t, holders[1+i].Name, refusal.Lease.Name)
			assert.Equal(t, i == 0, refusal.Reserved)
			assert.Equal(t, i >= 2, refusal.Next)
			assert.Equal(t, i < 2, refusal.Again > 0)
		}
		assert.Equal(t, 9, n.number("SELECT count(*) FROM "+n.table+" WHERE starts_with(name, $1)", store.Place("")))

		// Of the claims that share a next-waiter row, the one that has waited longest is next.
		for i := range later {
			later[i].Line, later[i].Waited = "all", time.Duration(i)*time.Second
		}
		for i, r := range n.together(n.Acquire, later[2:]) {
			refusal, ok := errors.AsType[*store.HeldError](r.Err)
			require.True(t, ok, r.Err)
			assert.Equal(t, i == 7, refusal.Next)
		}
	}
}

func TestSuccessorsAreBatched(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec"} {
		n, claims := newNarrow(t, mode), jobs(10)
		for i, r := range n.together(n.Acquire, jobs(10)) {
			claims[i].Predecessor = r.Lease.Owner
		}
		claims[0].Predecessor = claims[1].Predecessor
		results := n.together(n.Acquire, claims)
		require.ErrorIs(t, results[0].Err, store.ErrHeld)
		assert.Equal(t, 1, statements(t, results[1:]))
		assert.Equal(t, claims[9].Owner, results[9].Lease.Owner)
	}
}

func TestTenThousandReleasesTakeTwentyStatements(t *testing.T) {
	t.Parallel()
	count := 10_000
	if testing.Short() {
		count /= 10
	}
	n, claims := newNarrow(t, "cache_statement"), jobs(count)
	assert.Equal(t, count/store.MaxBatch, statements(t, n.together(n.Acquire, claims)))
	assert.Equal(t, count/store.MaxBatch, statements(t, n.together(n.release, claims)))
	assert.Zero(t, n.number("SELECT count(*) FROM "+n.table))
}

func TestOneClaimDoesNotFailItsNeighbours(t *testing.T) {
	t.Parallel()
	t.Run("its row is locked", func(t *testing.T) {
		n, claims := newNarrow(t, "cache_statement"), jobs(10)
		statements(t, n.together(n.Acquire, claims))
		exec(t, n.dsn, "UPDATE "+n.table+" SET expires = acquired WHERE name LIKE '%0%'")
		begin(t, n.home).exec("SELECT FROM "+n.table+" WHERE name = $1 FOR UPDATE", claims[0].Name)
		claims[0].TTL = time.Millisecond // for a short lock timeout
		for _, call := range []operation{n.release, n.Acquire, n.finish} {
			results := n.together(call, claims)
			require.ErrorIs(t, results[0].Err, store.ErrUnavailable)
			assert.Equal(t, 1, statements(t, results[1:]))
		}
	})
	t.Run("its row is not committed", func(t *testing.T) {
		n, claims := newNarrow(t, "cache_statement"), jobs(10)
		begin(t, n.home).exec("INSERT INTO "+n.table+" VALUES ($1, 'other/1', now(), now(), now())", claims[0].Name)
		claims[0].TTL = time.Millisecond
		results := n.together(n.Acquire, claims)
		require.ErrorIs(t, results[0].Err, store.ErrUnavailable)
		statements(t, results[1:])
	})
	t.Run("the server refuses it", func(t *testing.T) {
		n, claims := newNarrow(t, "cache_statement"), jobs(10)
		exec(t, n.dsn, "ALTER TABLE "+n.table+" ADD CHECK (name NOT LIKE '%0%'), ADD CHECK (name NOT LIKE '%1%' OR owner NOT LIKE 'done/%')")
		for i, call := range []operation{n.Acquire, n.finish} {
			results := n.together(call, claims[i:])
			require.ErrorIs(t, results[0].Err, store.ErrMisconfigured)
			statements(t, results[1:])
		}
	})
}

// TestPlansSurviveGrowth prepares the statements while the planner knows that the table is empty.
func TestPlansSurviveGrowth(t *testing.T) {
	t.Parallel()
	const rows = 3000
	for _, mode := range []string{"cache_statement", "exec"} {
		t.Run(mode, func(t *testing.T) {
			n := newNarrow(t, mode)
			if n.number("SELECT current_setting('server_version_num')::int") < 150000 {
				t.Skip("needs pg_stat_force_next_flush of PostgreSQL 15")
			}
			exec(t, n.dsn, "ALTER TABLE "+n.table+" SET (autovacuum_enabled = off); ANALYZE "+n.table)
			use := func(name string) {
				claims := []store.Claim{claim(name+" shared", time.Hour), claim(name+" alone", time.Hour), claim(name+" waits", time.Hour)}
				claims[1].Waited, claims[2].Waits = time.Second, true
				for _, c := range claims {
					_, err := n.Acquire(t.Context(), c)
					require.NoError(t, err)
				}
				for _, waited := range []time.Duration{time.Hour, time.Second} { // one becomes the next waiter, and the other stays behind it
					c := claim(claims[0].Name, time.Hour)
					c.Waits, c.Waited = true, waited
					_, err := n.Acquire(t.Context(), c)
					require.ErrorIs(t, err, store.ErrHeld)
				}
				require.NoError(t, first(n.Renew(t.Context(), claims)))
				claims[1].Predecessor, claims[1].Owner = claims[1].Owner, "next/1"
				_, err := n.Acquire(t.Context(), claims[1])
				require.NoError(t, err)
				_, err = n.finish(t.Context(), claims[1])
				require.NoError(t, err)
				require.NoError(t, first(n.Release(t.Context(), claims[:1])))
				require.ErrorIs(t, first(n.Release(t.Context(), claims)), store.ErrLost)
			}
			read := func() int {
				n.number("SELECT count(pg_stat_force_next_flush())")
				return n.number("SELECT seq_tup_read + idx_tup_read FROM pg_stat_user_tables JOIN pg_stat_user_indexes USING (relid) WHERE relid = $1::text::regclass", n.table)
			}
			for i := range 7 { // by default, the server settles on a plan after five calls
				use(fmt.Sprint(i))
			}
			exec(t, n.dsn, fmt.Sprintf("INSERT INTO %s SELECT n, n, now(), now(), now() + interval '1 hour' FROM generate_series(1, %d) AS n", n.table, rows))
			before := read()
			use("grown")
			assert.InDelta(t, 50, read()-before, 49, "rows read")
		})
	}
}

func TestSweepDeletesAllExpiredRows(t *testing.T) {
	t.Parallel()
	n := newNarrow(t, "cache_statement")
	exec(t, n.dsn, "INSERT INTO "+n.table+" SELECT n, n, now(), now(), now() FROM generate_series(1, 4500) AS n")
	s := open(t, n.dsn, n.cfg)
	_, err := s.Acquire(t.Context(), claim("job", time.Hour))
	require.NoError(t, err)
	postgres.AwaitSweep(s)
	assert.Equal(t, 1, n.number("SELECT count(*) FROM "+n.table))
}

func TestReleaseDeletesTheNextWaiterRowThatItsGrantFoundLocked(t *testing.T) {
	t.Parallel()
	h := stopped(t, pgtest.Shared(t))
	s, c := ready(t, h.dsn, h.cfg), claim("job", time.Hour)
	other := begin(t, h)
	other.exec("INSERT INTO "+other.table+" VALUES ($1, $2, clock_timestamp(), clock_timestamp(), clock_timestamp() + interval '800 ms')", c.Place(), c.Owner)
	other.exec("COMMIT; BEGIN; SELECT FROM " + other.table + " FOR UPDATE")
	_, err := s.Acquire(t.Context(), c)
	require.NoError(t, err)
	other.exec("COMMIT")
	require.NoError(t, first(s.Release(t.Context(), []store.Claim{c})))
	_, err = s.Acquire(t.Context(), claim("job", time.Hour))
	require.NoError(t, err)
}

// Before PostgreSQL 17 the queue always has 8 GB. So here a function of the test gives the server's error.
func TestReleaseSucceedsWhenNotificationsAreFull(t *testing.T) {
	t.Parallel()
	h := stopped(t, pgtest.Shared(t))
	exec(t, h.dsn, `CREATE FUNCTION pg_notify(text, text) RETURNS void LANGUAGE plpgsql AS 'BEGIN RAISE SQLSTATE ''54000''; END'`)
	s, holder, waiter := ready(t, h.dsn, h.cfg), claim("job", time.Hour), claim("job", time.Hour)
	waiter.Waits = true
	_, err := s.Acquire(t.Context(), holder)
	require.NoError(t, err)
	_, err = s.Acquire(t.Context(), waiter)
	require.ErrorIs(t, err, store.ErrHeld)
	require.NoError(t, first(s.Release(t.Context(), []store.Claim{holder})))
	_, err = s.Acquire(t.Context(), waiter)
	require.NoError(t, err)
}

// A trigger sees the setting with which each change is committed.
func TestEveryChangeOfALeaseWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	h := stopped(t, pgtest.Shared(t))
	exec(t, h.dsn, `CREATE FUNCTION durable() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ASSERT current_setting(''synchronous_commit'') = ''on''; RETURN NULL; END';
		CREATE TRIGGER durable AFTER INSERT OR UPDATE OR DELETE ON `+quote(h.cfg.Table)+` FOR EACH ROW EXECUTE FUNCTION durable()`)
	s, claims := open(t, with(h.dsn, "synchronous_commit", "off"), h.cfg), jobs(3)
	must := func(_ store.Lease, err error) { t.Helper(); require.NoError(t, err) }
	claims[0].Waited, claims[1].Waits = time.Second, true
	for _, c := range claims {
		must(s.Acquire(t.Context(), c))
	}
	require.NoError(t, first(s.Renew(t.Context(), claims)))
	claims[0].Predecessor, claims[0].Owner = claims[0].Owner, "next/1"
	must(s.Acquire(t.Context(), claims[0]))
	require.NoError(t, first(s.Release(t.Context(), claims[:1])))
	must(s.Break(t.Context(), claims[1].Name, claims[1].Owner))
	must(s.Finish(t.Context(), claims[2], time.Hour))
	must(s.Break(t.Context(), claims[2].Name, store.FinishedOwner(claims[2].Owner)))
}

// A trigger stands for the conflicts that concurrent statements have at a higher level.
func TestStatementsLeaveAStrictIsolationLevel(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec"} {
		n, claims := newNarrow(t, mode), jobs(10)
		_, err := n.pool.Exec(t.Context(), fmt.Sprintf(`SET default_transaction_isolation = serializable;
			CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF current_setting('transaction_isolation') <> 'read committed' THEN RAISE serialization_failure; END IF; RETURN NULL;
			END $$;
			CREATE TRIGGER conflict BEFORE INSERT OR DELETE ON %[1]s EXECUTE FUNCTION %[1]s()`, n.table))
		require.NoError(t, err)
		assert.Equal(t, 1, statements(t, n.together(n.Acquire, claims)))
		assert.Equal(t, 1, statements(t, n.together(n.release, claims)))
		assert.Equal(t, 1, n.number("SELECT (current_setting('transaction_isolation') = 'serializable')::int"), "the session keeps its level")
	}
}
