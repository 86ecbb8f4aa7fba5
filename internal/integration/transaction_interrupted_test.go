package integration

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// When the context is done, database/sql closes the transaction's prepared statements and rows. DoTx recognizes the
// resulting errors by their texts, so this test gets them from database/sql itself.
func TestDoTxReportsWhyItsStatementsAndRowsWereClosed(t *testing.T) {
	uses := map[string]func(tx *sql.Tx, interrupt func()) error{
		"a prepared statement": func(tx *sql.Tx, interrupt func()) error {
			statement, err := tx.Prepare("SELECT 1")
			if err != nil {
				return err
			}
			defer statement.Close()

			interrupt()
			_, err = statement.Exec()
			return err
		},
		"rows": func(tx *sql.Tx, interrupt func()) error {
			rows, err := tx.Query("SELECT 1") //nolint:rowserrcheck // Scan fails first
			if err != nil {
				return err
			}
			defer rows.Close()

			rows.Next()
			interrupt()
			return rows.Scan(new(int))
		},
	}

	for name, use := range uses {
		for want, hangUpAfter := range map[error]time.Duration{context.Canceled: time.Second, context.DeadlineExceeded: time.Hour} {
			t.Run(name+", "+want.Error(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db, err := sql.Open("sqlite", ":memory:")
					require.NoError(t, err)
					defer db.Close()
					locks := mutextest.New(t, mutex.Config{}).Client
					ctx, hangUp := context.WithTimeout(t.Context(), 2*time.Second)
					defer hangUp()
					time.AfterFunc(hangUpAfter, hangUp)

					err = locks.DoTx(ctx, db, "job", func(ctx context.Context, tx *sql.Tx) error {
						return use(tx, func() {
							<-ctx.Done()
							synctest.Wait()
						})
					})
					require.ErrorIs(t, err, want)
				})
			})
		}
	}
}

func TestDoTxTakesOnlyAnInterruptOfSQLiteForACancellation(t *testing.T) {
	interrupt, mistake := errorsOfSQLite(t)
	for workErr, canceled := range map[error]bool{interrupt: true, mistake: false} {
		ctx, hangUp := context.WithCancel(t.Context())
		locks := mutextest.New(t, mutex.Config{}).Client
		err := locks.DoTx(ctx, emptydb.Open(t).DB, "job", func(context.Context, *sql.Tx) error {
			hangUp()
			return workErr
		})
		require.ErrorIs(t, err, workErr)
		require.Equal(t, canceled, errors.Is(err, context.Canceled), err)
	}
}

// errorsOfSQLite returns the driver's errors for SQLITE_INTERRUPT and for a syntax error. The driver replaces the first one
// with the context's error, except in another statement that is open on the same connection.
func errorsOfSQLite(t *testing.T) (interrupt, mistake *sqlite.Error) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	function := "cancel_" + rand.Text() // a function stays registered after the test
	sqlite.MustRegisterScalarFunction(function, 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		cancel()
		return nil, nil
	})

	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.ExecContext(t.Context(), "SELECT")
	require.ErrorAs(t, err, &mistake)

	const endless = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i FROM n) "
	rows, err := conn.QueryContext(t.Context(), endless+"SELECT i FROM n")
	require.NoError(t, err)
	defer rows.Close()
	require.True(t, rows.Next())

	_, err = conn.ExecContext(ctx, endless+"SELECT count("+function+"()) FROM n")
	require.ErrorIs(t, err, context.Canceled)
	require.False(t, rows.Next())
	require.ErrorAs(t, rows.Err(), &interrupt)
	return interrupt, mistake
}
