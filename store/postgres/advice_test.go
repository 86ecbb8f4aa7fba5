package postgres_test

import (
	"context"
	"database/sql"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// The tests in this file take a setting from the printed advice, and apply it to the application's own pool.

var (
	execMode       = regexp.MustCompile(`default_query_exec_mode=\w+`)
	defaultLevel   = regexp.MustCompile(`default_transaction_isolation = '[a-z ]+'`)
	clusterAddress = regexp.MustCompile(`(?i)postgres://\w+@a,b(,c)?/\w+(\?[\w=&-]+)?`)
)

// advised returns the settings in a text, which must have at least one.
func advised(t *testing.T, setting *regexp.Regexp, text string) []string {
	t.Helper()
	found := setting.FindAllString(text, -1)
	require.NotEmpty(t, found, "%s is not in %.300s", setting, text)
	return found
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// applicationOn returns a pool like an application's, and a client for the locks of s.
func applicationOn(t *testing.T, dsn string, s *postgres.Store) (*sql.DB, *mutex.Client) {
	t.Helper()
	db, err := sql.Open("pgx", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	locks, err := mutex.New(s, mutex.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locks.Close(context.WithoutCancel(t.Context()))) })
	return db, locks
}

func TestAdviceForAPoolerChangesNoValueOfTheApplication(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	s := ready(t, server.DSN(), postgres.Config{})
	exec(t, server.DSN(), "CREATE TABLE orders (day date, placed timestamp, note text, items jsonb)")
	midnight := time.Date(2027, 1, 2, 0, 0, 0, 0, time.FixedZone("CET", 3600))

	// insert stores a row through a new pool, and returns that row as text.
	insert := func(dsn string) (row string, err error) {
		db, locks := applicationOn(t, dsn, s)
		err = locks.DoTx(t.Context(), db, "order", func(ctx context.Context, tx *sql.Tx) error {
			const statement = "INSERT INTO orders VALUES ($1, $2, $3, $4) RETURNING orders::text"
			return tx.QueryRowContext(ctx, statement, midnight, midnight, []byte("gift"), []int{}).Scan(&row)
		})
		return row, err
	}
	want, err := insert(server.DSN())
	require.NoError(t, err)

	// The fence of the first pool stays prepared in the only session, and fails the fence of the second.
	pooled := server.Bouncer(t, "default_pool_size = 1")
	var refusal error
	for range 2 {
		db, locks := applicationOn(t, pooled, s)
		refusal = locks.DoTx(t.Context(), db, "order", func(context.Context, *sql.Tx) error { return nil })
	}
	require.Error(t, refusal)

	// This pooler clears the session after each transaction, as if the next one always got another session.
	forgetful := server.Bouncer(t, "server_reset_query_always = 1")

	for source, text := range map[string]string{"the fence": refusal.Error(), "the manual": readText(t, "../../docs/postgresql.md")} {
		for _, setting := range advised(t, execMode, text) {
			got, err := insert(pooled + "&" + setting)
			require.NoError(t, err, "%s advises %s", source, setting)
			assert.Equal(t, want, got, "%s advises %s", source, setting)

			db, _ := applicationOn(t, forgetful+"&"+setting, s)
			_, err = db.ExecContext(t.Context(), "SELECT count(*) FROM orders WHERE day = $1", midnight)
			require.NoError(t, err, "%s advises %s, which must work outside a transaction too", source, setting)
		}
	}
}

func TestAdviceOnIsolationLosesNoUpdateOfTheApplication(t *testing.T) {
	t.Parallel()
	admin := pgtest.Shared(t)
	for _, level := range []string{"repeatable read", "serializable"} {
		t.Run(level, func(t *testing.T) {
			role := newRole(t, admin, "SUPERUSER")
			exec(t, admin, "ALTER ROLE "+quote(role)+" SET default_transaction_isolation = '"+level+"'")
			dsn, cfg := as(admin, role), newTable(t, admin)
			s := ready(t, dsn, cfg)
			account := quote(cfg.Schema, "account")
			exec(t, dsn, "CREATE TABLE "+account+" AS SELECT 0 AS cents")

			remedy := finding(t, s, "isolation").Remedy
			for _, setting := range defaultLevel.FindAllString(remedy, -1) {
				exec(t, admin, "ALTER ROLE "+quote(role)+" SET "+setting)
			}
			db, locks := applicationOn(t, dsn, s)

			// deposit adds a cent, while another session adds ten between its read and its write.
			deposit := func(ctx context.Context, tx *sql.Tx) error {
				var cents int
				require.NoError(t, tx.QueryRowContext(ctx, "SELECT cents FROM "+account).Scan(&cents))
				exec(t, admin, "UPDATE "+account+" SET cents = cents + 10")
				_, err := tx.ExecContext(ctx, "UPDATE "+account+" SET cents = $1", cents+1)
				return err
			}

			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			assert.ErrorContains(t, deposit(t.Context(), tx), "40001", "the application's own transaction")
			_ = tx.Commit() // after the conflict, this rolls back

			require.Contains(t, remedy, "mutex.WithIsolation")
			err = locks.DoTx(t.Context(), db, "account", deposit, mutex.WithIsolation(sql.LevelDefault))
			assert.ErrorContains(t, err, "40001", "the transaction of DoTx")

			var cents int
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT cents FROM "+account).Scan(&cents))
			assert.Equal(t, 20, cents, "both deposits of the other session")
		})
	}
}

func TestAdviceForAClusterLetsTheApplicationWrite(t *testing.T) {
	t.Parallel()
	primary := pgtest.Start(t)
	ready(t, primary.DSN(), postgres.Config{})
	exec(t, primary.DSN(), "CREATE TABLE payments (id int)")
	standby := primary.Standby(t, "standby", "")

	refusal := func(dsn string) string {
		_, err := open(t, dsn, postgres.Config{}).Acquire(t.Context(), claim("payment", time.Minute))
		require.Error(t, err)
		return err.Error()
	}
	asksForStandby := standby.DSN("target_session_attrs=prefer-standby")

	for source, text := range map[string]string{
		"the error on a standby":        refusal(standby.DSN()),
		"the error with prefer-standby": refusal(asksForStandby),
		"the diagnosis of a standby":    finding(t, open(t, asksForStandby, postgres.Config{}), "connection").Remedy,
		"the page on PostgreSQL":        readText(t, "../../docs/postgresql.md"),
		"the page on failover":          readText(t, "../../docs/failover.md"),
		"the godoc of Open":             readText(t, "store.go"),
		"the example in the godoc":      readText(t, "example_test.go"),
	} {
		t.Run(source, func(t *testing.T) {
			for _, printed := range advised(t, clusterAddress, text) {
				_, parameters, _ := strings.Cut(printed, "?")
				standbyFirst := "postgres://postgres@" + standby.Address() + "," + primary.Address() + "/postgres?" + parameters
				dsn := strings.Replace(standbyFirst, "verify-full", "disable", 1) // these servers have no certificates

				db, locks := applicationOn(t, dsn, open(t, dsn, postgres.Config{}))
				err := locks.DoTx(t.Context(), db, source, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (1)")
					return err
				})
				require.NoError(t, err, printed)
			}
		})
	}
}
