package integration

import (
	"context"
	"database/sql"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

// The tests in this file are about how DoTx on MySQL and MariaDB checks its server before it calls its function.

func notCalled(t *testing.T) sqlFunc {
	return func(context.Context, *sql.Tx) error {
		t.Error("DoTx has called its function")
		return nil
	}
}

func testCheckBeforeTheFunction(t *testing.T, former formerPrimary) {
	locks := former.service.locks
	former.execute(t, makeReadOnly)

	t.Run("a refusal costs one connection, and DoTx tries no other", func(t *testing.T) {
		pool := newRoutedPool(t, mysqltest.DSN(former.Address(), former.database))
		first := begin(t, pool.DB, sql.LevelDefault)
		second := begin(t, pool.DB, sql.LevelDefault)
		require.NoError(t, first.Rollback())
		require.NoError(t, second.Rollback())
		pool.moveTo(former.service.address)

		for _, left := range []int{1, 0} {
			pool.takeRequests()
			requireReadOnly(t, locks.DoTx(t.Context(), pool.DB, "order", notCalled(t), mutex.WithWait(0)))
			assert.Contains(t, pool.takeRequests(), "ROLLBACK")
			assert.Equal(t, left, pool.Stats().OpenConnections)
		}
		require.NoError(t, locks.DoTx(t.Context(), pool.DB, "order", countEvents, mutex.WithWait(0)))
	})

	t.Run("a refusal does not invite a retry of the work around it", func(t *testing.T) {
		pool := former.stalePool(t)
		err := locks.Do(t.Context(), "order", func(ctx context.Context) error {
			return locks.DoTx(ctx, pool.DB, "order", notCalled(t), mutex.WithJoin())
		})
		requireReadOnly(t, err)

		response := httptest.NewRecorder()
		mutexhttp.Error(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), err)
		assert.Equal(t, http.StatusServiceUnavailable, response.Code)
		assert.Empty(t, response.Header().Get("Retry-After"))
	})

	t.Run("DoTx returns if the server goes silent after a refusal", func(t *testing.T) {
		pool := former.stalePool(t)
		pool.dropsRollbacks = true
		requireReadOnly(t, locks.DoTx(t.Context(), pool.DB, "order", notCalled(t)))
		require.NoError(t, locks.DoTx(t.Context(), pool.DB, "order", countEvents, mutex.WithWait(0)))
	})
}

func TestCheckOfAWritableServer(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")

	t.Run("it is one request, which follows BEGIN", func(t *testing.T) {
		pool := newRoutedPool(t, s.dsn)
		require.NoError(t, pool.PingContext(t.Context()))
		pool.takeRequests()

		var requests []string
		require.NoError(t, s.locks.DoTx(t.Context(), pool.DB, "order", func(context.Context, *sql.Tx) error {
			requests = pool.takeRequests()
			return nil
		}))
		require.Len(t, requests, 3)
		assert.Equal(t, []string{"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "START TRANSACTION"}, requests[:2])
		assert.True(t, isQuestion(requests[2]), requests[2])
	})

	t.Run("it takes no snapshot that would be older than an inner lock", func(t *testing.T) {
		var inner *mutex.Guard
		err := s.locks.DoTx(t.Context(), s.db, "order", func(ctx context.Context, tx *sql.Tx) (err error) {
			inner, err = s.locks.Lock(ctx, "item")
			require.NoError(t, err)
			return countEvents(ctx, tx)
		}, mutex.WithIsolation(sql.LevelRepeatableRead))
		require.NoError(t, err)
		require.NoError(t, inner.Unlock())
	})

	t.Run("a connection that breaks during it gives a 503", func(t *testing.T) {
		pool := newRoutedPool(t, s.dsn)
		pool.beforeQuestion = func(conn net.Conn) { _ = conn.Close() }
		err := s.locks.DoTx(t.Context(), pool.DB, "order", notCalled(t))
		require.Equal(t, http.StatusServiceUnavailable, statusOf(t, err))
		assert.NotErrorIs(t, err, mutex.ErrUnclear)
		assert.NotContains(t, err.Error(), "read-only")
		assert.Zero(t, pool.Stats().OpenConnections)
	})

	t.Run("a cancellation during it is reported as such", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		pool := newRoutedPool(t, s.dsn)
		pool.beforeQuestion = func(conn net.Conn) {
			cancel()
			_ = conn.Close()
		}
		err := s.locks.DoTx(ctx, pool.DB, "order", notCalled(t))
		assert.ErrorIs(t, err, context.Canceled)
		assert.NotErrorIs(t, err, mutex.ErrInvalid)
	})

	t.Run("it names a pool of another product", func(t *testing.T) {
		db, err := sql.Open("sqlite", ":memory:")
		require.NoError(t, err)
		defer db.Close()
		err = s.locks.DoTx(t.Context(), db, "order", notCalled(t))
		assert.ErrorIs(t, err, mutex.ErrInvalid)
		assert.ErrorContains(t, err, "not one of MySQL or MariaDB")

		err = mutexpgx.DoTx(t.Context(), s.locks, singleConnection(t, pgtest.Shared(t), nil), "order", insertWithPgx)
		assert.ErrorIs(t, err, mutex.ErrInvalid)
		assert.ErrorContains(t, err, "a *sql.Tx is expected")
	})
}
