package sqlite

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	driver "modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// examples/integrations has a test with a real second copy of SQLite, which needs cgo.
func TestAnotherCopyOfSQLiteIsRefused(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())
	s.library = []string{"another build"}
	db := application(t, s.path)
	lease := grant(t, s, claim("fenced", time.Hour))

	called := false
	doErr := newClient(t, s).DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error {
		called = true
		return nil
	})
	fenceErr := s.Fence(t.Context(), begin(t, db), lease)

	if runtime.GOOS == "windows" {
		require.NoError(t, errors.Join(doErr, fenceErr))
		return
	}
	assert.False(t, called)
	for _, err := range []error{doErr, fenceErr} {
		assert.ErrorIs(t, err, store.ErrInvalid)
		assert.ErrorContains(t, err, "modernc.org/sqlite")
	}
}

// opaqueTx is a wrapper that hides the types of the driver's errors.
type opaqueTx struct{ *sql.Tx }

func (tx opaqueTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	result, err := tx.Tx.ExecContext(ctx, query, args...)
	if err != nil {
		return nil, errors.New(err.Error())
	}
	return result, nil
}

// opaqueConnector hides the types of the driver and of its connections, as a tracing library does.
type opaqueConnector struct{ sqldriver.Connector }

func (opaqueConnector) Driver() sqldriver.Driver { return nil }

func (c opaqueConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	return struct{ sqldriver.Conn }{conn}, err
}

func TestOwnDriverIsAcceptedBehindWrappers(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())
	connector, err := driver.NewConnector(s.path + "?_txlock=immediate&_pragma=busy_timeout(5000)")
	require.NoError(t, err)
	db := sql.OpenDB(opaqueConnector{connector})
	defer db.Close()
	g, err := newClient(t, s).Lock(t.Context(), "job", mutex.WithIsolation(sql.LevelDefault))
	require.NoError(t, err)

	require.NoError(t, g.DoTx(db, func(ctx context.Context, tx *sql.Tx) error { return g.Fence(ctx, opaqueTx{tx}) }))
}

// A change of the expected library during the work shows whether the fence checks it again.
func TestDoTxChecksTheLibraryOnce(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())

	err := newClient(t, s).DoTx(t.Context(), application(t, s.path), "job", func(context.Context, *sql.Tx) error {
		s.library = []string{"another build"}
		return nil
	})
	require.NoError(t, err)
}
