package postgres_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/tracelog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// hook stands for application code that panics while it is broken. It is also a tracer.
type hook struct {
	tracelog.TraceLog // logs nothing

	broken atomic.Bool
}

func (h *hook) run() {
	if h.broken.Load() {
		panic("no tenant")
	}
}

func (h *hook) prepareConn(context.Context, *pgx.Conn) (bool, error) {
	h.run()
	return true, nil
}

func (h *hook) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) { h.run() }

// onHookedPool returns a store on a pool of the application, which the caller must close.
func onHookedPool(t *testing.T, install func(*pgxpool.Config)) (*postgres.Store, *pgxpool.Pool) {
	t.Helper()
	dsn := pgtest.Shared(t)
	settings, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	settings.MaxConns = 4
	install(settings)

	db, err := pgxpool.NewWithConfig(t.Context(), settings)
	require.NoError(t, err)

	s, err := postgres.New(db, newTable(t, dsn))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	postgres.StopPings(s)
	require.NoError(t, s.EnsureSchema(t.Context()))
	return s, db
}

func TestPanicOfAHookCostsAtMostTwoConnections(t *testing.T) {
	t.Parallel()
	var h hook
	s, db := onHookedPool(t, func(c *pgxpool.Config) { c.PrepareConn = h.prepareConn })
	defer func() { go db.Close() }() // it waits forever for the lost connection

	h.broken.Store(true)
	assert.Zero(t, postgres.CheckIdle(s))
	assert.Zero(t, db.Stat().AcquiredConns(), "the liveness check does not risk the idle connections")

	_, err := s.Get(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.ErrorContains(t, err, "panicked: no tenant")

	h.broken.Store(false)
	_, err = s.Get(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrNotFound, "one panic does not outlast its cause")

	h.broken.Store(true)
	for range 3 {
		_, err := s.Acquire(t.Context(), claim("job", time.Minute))
		require.ErrorIs(t, err, store.ErrMisconfigured)
		require.ErrorContains(t, err, "restart")
		require.ErrorContains(t, err, "panicked: no tenant")
	}
	require.ErrorIs(t, s.Listen(t.Context(), func(string) {}), store.ErrMisconfigured)
	assert.EqualValues(t, 2, db.Stat().AcquiredConns())

	h.broken.Store(false)
	assert.NoError(t, db.Ping(t.Context()))
}

func TestPoolWithAWorkingHookIsChecked(t *testing.T) {
	t.Parallel()
	var h hook
	s, db := onHookedPool(t, func(c *pgxpool.Config) { c.PrepareConn = h.prepareConn })
	defer db.Close()

	_, err := s.Acquire(t.Context(), claim("job", time.Minute))
	require.NoError(t, err)
	postgres.AwaitSweep(s)

	assert.NotZero(t, postgres.CheckIdle(s))
}

func TestPanicOfATracerCostsNoConnection(t *testing.T) {
	t.Parallel()
	var h hook
	s, db := onHookedPool(t, func(c *pgxpool.Config) { c.ConnConfig.Tracer = &h })
	defer db.Close()

	h.broken.Store(true)
	for range 2 * db.Config().MaxConns {
		_, err := s.Get(t.Context(), "job")
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorContains(t, err, "panicked: no tenant")
	}

	h.broken.Store(false)
	_, err := s.Get(t.Context(), "job")
	assert.ErrorIs(t, err, store.ErrNotFound)
}
