package integration

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

// The tests in this file check which rows the fence of a LockAll locks and accepts.

func (s *service) leases() string {
	return map[string]string{"pgx": "leasehold.leases", "mysql": "leasehold_leases", "sqlserver": "lease.Leases"}[s.driver]
}

// unlockedRows returns the names of the rows that a takeover would not have to wait for.
func (s *service) unlockedRows(t *testing.T) (names []string) {
	query := "SELECT name FROM " + s.leases() + " FOR UPDATE SKIP LOCKED"
	if s.driver == "sqlserver" {
		query = "SELECT LeaseName FROM " + s.leases() + " WITH (UPDLOCK, READPAST)"
	}

	rows, err := s.db.QueryContext(t.Context(), query)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var name string
		require.NoError(t, rows.Scan(&name))
		names = append(names, name)
	}
	require.NoError(t, rows.Err())
	return names
}

// preparing is a transaction that prepares every statement, as GORM does with PrepareStmt.
type preparing struct{ *sql.Tx }

func (p preparing) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	statement, err := p.PrepareContext(ctx, query) //nolint:sqlclosecheck // the transaction closes it
	if err != nil {
		return nil, err
	}
	return statement.QueryContext(ctx, args...)
}

// sessionSettings returns parameters of a DSN that change how the server reads or plans a statement.
func sessionSettings(driver string) []string {
	mysql := []string{
		"interpolateParams=true&parseTime=true&time_zone=%27-08:00%27",
		"charset=latin1",
		"collation=binary",
		"sql_mode=%27%27",
		"sql_mode=%27ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES,ONLY_FULL_GROUP_BY,HIGH_NOT_PRECEDENCE,PAD_CHAR_TO_FULL_LENGTH%27",
		"autocommit=0",
		"timestamp=2147483647", // every row looks expired
		"sql_safe_updates=1&sql_select_limit=1&max_join_size=1000",
		"sql_buffer_result=1&big_tables=1",
		"optimizer_search_depth=1&optimizer_prune_level=0&eq_range_index_dive_limit=1",
		"optimizer_switch=%27semijoin=off,materialization=off,derived_merge=off,index_condition_pushdown=off%27",
	}

	switch {
	case driver == "pgx":
		return []string{
			"default_query_exec_mode=simple_protocol",
			"default_query_exec_mode=exec&timezone=Pacific/Chatham&datestyle=SQL,DMY",
			"plan_cache_mode=force_generic_plan&enable_nestloop=off&jit=off",
			"enable_indexscan=off&enable_bitmapscan=off&jit=off",
			"array_nulls=off&transform_null_equals=on",
		}
	case mysqltest.MariaDB():
		return append(mysql, "sql_mode=ORACLE", "sql_mode=EMPTY_STRING_IS_NULL", "join_cache_level=4",
			"join_cache_level=8&optimizer_switch=%27mrr=on,mrr_sort_keys=on%27")
	}
	return append(mysql, "optimizer_switch=%27subquery_to_derived=on%27",
		"optimizer_switch=%27mrr=on,mrr_cost_based=off,batched_key_access=on%27")
}

func withParameters(dsn, parameters string) string {
	if strings.Contains(dsn, "?") {
		return dsn + "&" + parameters
	}
	return dsn + "?" + parameters
}

// checkRowsOfFence fences a lock with awkward names through each pool. The neighbors' names differ from these only slightly.
func (s *service) checkRowsOfFence(t *testing.T, pools map[string]*sql.DB) {
	names := []string{"a", "b b", `c'"\,{}%s?`, `d\"<&>`, "e/ä€😀", "NULL", strings.Repeat("界", 200)}
	neighbors := []string{"b", "b  b", `c'",{}%s?`, `d"<&>`, "e/ä€", strings.Repeat("界", 199)}
	levels := []sql.IsolationLevel{sql.LevelReadCommitted}
	if s.driver != "sqlserver" { // it ignores case by default, and the simulator has only one level
		names = append(names, "F", "f")
		neighbors = append(neighbors, "A", "e/a€😀")
		levels = append(levels, sql.LevelRepeatableRead, sql.LevelSerializable)
	}

	locks := open(t, s.dsn, leasehold.Config{Mutex: mutex.Config{Instance: `web "1" \ ü`}})
	all := lockAll(t, locks, names)
	lockAll(t, locks, neighbors)

	for settings, db := range pools {
		for _, level := range levels {
			for _, wrap := range []func(*sql.Tx) any{
				func(tx *sql.Tx) any { return tx },
				func(tx *sql.Tx) any { return preparing{tx} },
			} {
				tx := begin(t, db, level)
				what := fmt.Sprintf("%s, %v, %T", settings, level, wrap(tx))
				require.NoError(t, all[0].Fence(t.Context(), wrap(tx)), what)
				require.ElementsMatch(t, neighbors, s.unlockedRows(t), what)
				require.NoError(t, locks.Do(t.Context(), "b a", func(context.Context) error { return nil }, mutex.WithWait(0)), "no gap is locked: %s", what)
				require.NoError(t, tx.Rollback())
			}
		}

		// DoTx sends another statement than Fence, and must not wait for the row of another holder either.
		tx := begin(t, s.db, sql.LevelReadCommitted)
		other := lockAll(t, locks, []string{"c"})
		require.NoError(t, other[0].Fence(t.Context(), tx))
		if s.driver == "mysql" { // that fence is shared
			_, err := tx.ExecContext(t.Context(), "UPDATE leasehold_leases SET metadata = 'locked' WHERE name = 'c'")
			require.NoError(t, err)
		}
		require.NoError(t, locks.DoTx(all.Context(), db, "order", appendEvent), settings)
		require.NoError(t, tx.Rollback())
		require.NoError(t, other.Unlock())
	}

	s.takeAway(t, all[len(all)/2])
	for settings, db := range pools {
		require.ErrorIs(t, locks.DoTx(all.Context(), db, "order", appendEvent), mutex.ErrLost, settings)
	}
	require.Equal(t, len(pools), s.events(t))
}

func TestFenceLocksEachOfItsRowsAndNoOther(t *testing.T) {
	t.Parallel()
	for _, driver := range serverDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			s.checkRowsOfFence(t, map[string]*sql.DB{"default settings": s.db})
		})
	}
}

func TestFenceDoesNotDependOnTheSettingsOfTheSession(t *testing.T) {
	t.Parallel()
	pace.Long(t)
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			pools := map[string]*sql.DB{}
			for _, settings := range sessionSettings(driver) {
				pools[settings] = s.connect(t, withParameters(s.dsn, settings))
			}
			if driver == "mysql" {
				const hypergraph = "optimizer_switch=%27hypergraph_optimizer=on%27" // only recent versions of MySQL accept it
				if db := s.connect(t, withParameters(s.dsn, hypergraph)); db.PingContext(t.Context()) == nil {
					pools[hypergraph] = db
				}
			}
			s.checkRowsOfFence(t, pools)
		})
	}
}

func TestFenceOfSeveralRowsBehindPgBouncer(t *testing.T) {
	t.Parallel()
	pace.Long(t)
	server := pgtest.Start(t)
	s := &service{driver: "pgx", dsn: server.DSN()}
	s.locks = open(t, s.dsn, leasehold.Config{})
	s.db = s.connect(t, s.dsn)
	_, err := s.db.ExecContext(t.Context(), "CREATE TABLE events (n INT)")
	require.NoError(t, err)

	pools := map[string]*sql.DB{}
	for _, poolMode := range []string{"session", "transaction"} {
		bouncer := server.BouncerInMode(t, poolMode)
		for _, queryMode := range []string{"cache_describe", "exec", "simple_protocol"} {
			pools[poolMode+", "+queryMode] = s.connect(t, withParameters(bouncer, "default_query_exec_mode="+queryMode))
		}
	}
	s.checkRowsOfFence(t, pools)
}

// The row changes after the transaction has taken its snapshot, and either before the fence or while the fence is waiting.
func TestFenceComparesEveryColumnOfEveryRow(t *testing.T) {
	t.Parallel()
	pace.Long(t)
	changes := []string{
		"DELETE FROM %s",
		"UPDATE %s SET name = CONCAT(name, ' ')",
		"UPDATE %s SET name = UPPER(CAST(name AS CHAR(15)))",
		"UPDATE %s SET owner = CONCAT(owner, ' ')",
		"UPDATE %s SET acquired = expires",
	}

	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead} {
				for _, change := range changes {
					for lost := range 3 {
						for _, after := range []time.Duration{0, 50 * time.Millisecond} {
							s.checkChangedRow(t, level, change, lost, after)
						}
					}
				}
			}
		})
	}
}

// checkChangedRow changes one of three rows, and commits that change some time after the fence has begun. The result must
// be the same whichever comes first.
func (s *service) checkChangedRow(t *testing.T, level sql.IsolationLevel, change string, lost int, after time.Duration) {
	all := lockAll(t, s.locks, customers(3))
	tx := begin(t, s.db, level)
	require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM events").Scan(new(int)))

	rival := begin(t, s.db, sql.LevelReadCommitted)
	where := " WHERE name = '" + all[lost].Name() + "'"
	for _, statement := range []string{"SELECT 1 FROM " + s.leases() + where + " FOR UPDATE", fmt.Sprintf(change, s.leases()) + where} {
		_, err := rival.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	committed := make(chan error)
	time.AfterFunc(after, func() { committed <- rival.Commit() })

	err := all[0].Fence(t.Context(), tx)
	require.NoError(t, <-committed)
	require.ErrorIs(t, err, mutex.ErrLost, "%v, %s, row %d", level, change, lost)
	require.ErrorContains(t, err, all[lost].Name())

	require.NoError(t, tx.Rollback())
	_ = all.Unlock()
	_, err = s.db.ExecContext(t.Context(), "DELETE FROM "+s.leases())
	require.NoError(t, err)
}

func TestFenceOfSeveralRowsRefusesAnUnusableTransaction(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)

			// The snapshot shows the first grants of the lock, but not the last one.
			previous := lockAll(t, open(t, s.dsn, leasehold.Config{}), []string{"c"})
			granted := make(chan mutex.Guards)
			go func() {
				all, err := s.locks.LockAll(t.Context(), []string{"a", "b", "c"}, unrenewed)
				assert.NoError(t, err)
				granted <- all
			}()
			require.Eventually(t, func() bool {
				return s.db.QueryRowContext(t.Context(), "SELECT 1 FROM "+s.leases()+" WHERE name = 'b'").Scan(new(int)) == nil
			}, time.Minute, 5*time.Millisecond)
			tx := begin(t, s.db, sql.LevelRepeatableRead)
			require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM events").Scan(new(int)))
			require.NoError(t, previous.Unlock())
			all := <-granted
			defer all.Unlock()

			require.ErrorIs(t, all[0].Fence(t.Context(), tx), mutex.ErrInvalid, "the snapshot is older than the lock")
			require.NoError(t, tx.Rollback())

			err := s.locks.DoTx(all.Context(), s.db, "order", func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "ROLLBACK")
				return err
			})
			require.ErrorIs(t, err, mutex.ErrInvalid, "the transaction has ended")
			require.NoError(t, s.locks.DoTx(all.Context(), s.db, "order", appendEvent))
		})
	}
}
