package mysql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	gomysql "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// failingCommits is a server that fails each commit, and keeps working.
type failingCommits struct {
	address string
	err     error
}

func (f failingCommits) Driver() driver.Driver { return nil }
func (f failingCommits) Commit() error         { return f.err }
func (f failingCommits) Rollback() error       { return nil }

func (f failingCommits) Connect(context.Context) (driver.Conn, error) {
	conn, err := gomysql.MySQLDriver{}.Open(f.address)
	return failingConn{conn, f}, err
}

type failingConn struct {
	driver.Conn
	tx driver.Tx
}

func (f failingConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	_, err := f.Conn.(driver.ConnBeginTx).BeginTx(ctx, o)
	return f.tx, err
}

func TestCommitIsUnclearUnlessEveryNodeHasRefusedIt(t *testing.T) {
	h := newHome(t)
	locks, err := mutex.New(h.open(), mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(t.Context())
	for number, unclear := range map[uint16]bool{1213: false, 1205: false, 1180: true, 3100: true, 3101: true, 1047: true, 9999: true} {
		failure := &gomysql.MySQLError{Number: number}
		db := sql.OpenDB(failingCommits{address: mysqltest.DSN(h.server.Address(), h.database), err: failure})
		err := locks.DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error { return nil })
		require.ErrorIs(t, err, failure)
		require.Equal(t, unclear, errors.Is(err, mutex.ErrUnclear), err)
		require.NoError(t, db.Close())
	}
}

// preparing prepares each statement, as GORM does with PrepareStmt.
type preparing struct {
	on interface {
		PrepareContext(ctx context.Context, text string) (*sql.Stmt, error)
	}
	texts map[string]*sql.Stmt
}

func (p preparing) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	s, err := p.on.PrepareContext(ctx, text) //nolint:sqlclosecheck // it ends with the transaction or the pool
	if p.texts[text] = s; err != nil {
		return nil, err
	}
	return s.QueryContext(ctx, args...)
}

func TestFenceThroughPreparedStatements(t *testing.T) {
	h := newHome(t)
	s, texts := h.open(), map[string]*sql.Stmt{}
	for _, name := range []string{"job", "Zürich ?", "it's 🔒", `a\b`} {
		held, grant := h.grant(s, name)
		tx := h.begin()
		require.NoError(t, s.Fence(t.Context(), preparing{tx, texts}, grant))
		require.NoError(t, tx.Commit())
		require.ErrorIs(t, s.Fence(t.Context(), preparing{h.begin("COMMIT"), texts}, grant), store.ErrInvalid)
		require.ErrorIs(t, s.Fence(t.Context(), preparing{h.db(), texts}, grant), store.ErrInvalid)
		require.NoError(t, one(s.Release(t.Context(), []store.Claim{held})))
		tx = h.begin()
		require.ErrorIs(t, s.Fence(t.Context(), preparing{tx, texts}, grant), store.ErrLost)
		require.NoError(t, tx.Rollback())
	}
	require.Len(t, texts, 4, "all grants share their texts")
}

// withoutSetting is a transaction on a version of MariaDB that has no innodb_snapshot_isolation.
type withoutSetting struct{ tx *sql.Tx }

func (w withoutSetting) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	return w.tx.QueryContext(ctx, strings.ReplaceAll(text, "innodb_snapshot_isolation", "innodb_no_such_setting"), args...)
}

func TestFenceNeedsNoSettingForSnapshots(t *testing.T) {
	h := newHome(t)
	s := h.open()
	_, grant := h.grant(s, "job")
	require.NoError(t, s.Fence(t.Context(), withoutSetting{h.begin()}, grant))
}

// A plain transaction gets the grant as literals, whose meaning must not depend on the application's session.
func TestFenceOfAPlainTransaction(t *testing.T) {
	h := newHome(t)
	s := h.open()
	for _, name := range []string{"Zürich ?", "it's 100%s 🔒", `a\b`} {
		_, grant := h.grant(s, name)
		for statement, want := range map[string]error{
			"SET NAMES latin1, sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', time_zone = '+05:00'": nil,

			"COMMIT": store.ErrInvalid, "ROLLBACK": store.ErrInvalid, "DROP TABLE IF EXISTS missing": store.ErrInvalid,
		} {
			tx := h.begin(statement)
			require.ErrorIs(t, s.Fence(t.Context(), tx, grant), want, statement)
			require.NoError(t, tx.Rollback())
		}
	}
}
