package integration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	mssql "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
	"github.com/aaravsoft/leasehold/store"
)

// The tests in this file need drivers that the packages under test do not link. If they were in those packages, the
// drivers would appear in the go.sum of every user.

func TestRefusedCommitIsRecognizedForEachDriver(t *testing.T) {
	for _, test := range []struct {
		result  error
		unclear bool
	}{
		{&mysql.MySQLError{Number: 1213}, false},
		{&mysql.MySQLError{Number: 3100}, true},
		{mssql.Error{Number: 1205}, false},
		{mssql.Error{Number: 9001}, true},
	} {
		db := emptydb.Open(t)
		db.OnCommit = func() error { return fmt.Errorf("traced: %w", test.result) }
		err := mutextest.New(t, mutex.Config{}).Client.DoTx(t.Context(), db.DB, "job", func(context.Context, *sql.Tx) error { return nil })
		require.ErrorContains(t, err, "traced")
		require.Equal(t, test.unclear, errors.Is(err, mutex.ErrUnclear), "%#v", test.result)
	}
}

func TestDeferredForeignKeyOnSQLiteIsARefusedCommit(t *testing.T) {
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=foreign_keys(1)")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), `CREATE TABLE accounts (id INTEGER PRIMARY KEY);
		CREATE TABLE payments (account REFERENCES accounts DEFERRABLE INITIALLY DEFERRED)`)
	require.NoError(t, err)
	err = mutextest.New(t, mutex.Config{}).Client.DoTx(t.Context(), db, "account", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (42)")
		return err
	})
	require.ErrorContains(t, err, "commit")
	require.False(t, mutex.IsLockError(err))
}

func TestFenceRejectsATransactionOfAnotherProduct(t *testing.T) {
	t.Parallel()
	for product, address := range map[string]func(*testing.T) string{
		"PostgreSQL": func(t *testing.T) string { return pgtest.Shared(t) },
		"SQL Server": func(t *testing.T) string { return simtest.Run(t, mssqlsim.Options{}).DSN() },
	} {
		t.Run(product, func(t *testing.T) {
			db, err := sql.Open("sqlite", ":memory:")
			require.NoError(t, err)
			defer db.Close()
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer tx.Rollback()
			g, err := open(t, address(t), leasehold.Config{Schema: "fenced"}).Lock(t.Context(), "job")
			require.NoError(t, err)
			defer g.Unlock()

			err = g.Fence(t.Context(), tx)
			require.ErrorIs(t, err, mutex.ErrInvalid)
			require.ErrorContains(t, err, "not one of "+product)
		})
	}
}

// The manual names this driver for Microsoft Entra ID. The simulator has no access tokens, so the test logs in with a
// password.
func TestDoTxWorksUnderTheDriverNameOfAzureSQL(t *testing.T) {
	t.Parallel()
	dsn := simtest.Run(t, mssqlsim.Options{}).DSN()
	db, err := sql.Open("azuresql", dsn)
	require.NoError(t, err)
	defer db.Close()

	err = open(t, dsn, leasehold.Config{}).DoTx(t.Context(), db, "job", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "SELECT @p1", 1)
		return err
	})
	require.NoError(t, err)
}

func TestKitFencesTransactionsOfPgx(t *testing.T) {
	kit, tx := mutextest.New(t, mutex.Config{}), struct{ pgx.Tx }{}
	g, err := kit.Client.Lock(t.Context(), "job")
	require.NoError(t, err)
	defer g.Unlock()
	require.NoError(t, g.Fence(t.Context(), tx))
	require.ErrorIs(t, g.Fence(t.Context(), new(pgx.Conn)), mutex.ErrInvalid)
	kit.Lose("job")
	require.ErrorIs(t, g.Fence(t.Context(), tx), mutex.ErrLost)
}

func TestStaleCommitIsRefusedInAFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "app.db")
	locks := open(t, "sqlite:"+path, leasehold.Config{Mutex: mutex.Config{TTL: time.Hour}}) // no renewal tells it of the loss
	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(5000)")
	require.NoError(t, err)
	defer db.Close()
	create := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "CREATE TABLE accounts (balance INTEGER)")
		return err
	}
	stale, err := locks.Lock(t.Context(), "account")
	require.NoError(t, err)
	_, err = locks.Store().Release(t.Context(), []store.Claim{{Name: stale.Name(), Owner: stale.Owner()}})
	require.NoError(t, err)

	require.ErrorIs(t, stale.DoTx(db, create), mutex.ErrLost)
	require.NoError(t, locks.DoTx(t.Context(), db, "account", create), "the table must not exist yet")
}
