package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// silent is a server that accepts a connection, and then never responds. Like the driver, it waits until the context is canceled.
type silent struct {
	connector
	driverConn
	closed atomic.Bool
}

func (s *silent) Connect(context.Context) (driver.Conn, error) {
	return &connection{driverConn: s, stopClosing: func() bool { return true }}, nil
}

func (s *silent) Ping(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (s *silent) Close() error {
	s.closed.Store(true)
	return nil
}

func TestServerThatFallsSilentAfterTheLoginIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &silent{}
		pool := sqlpool.Open(struct{ driver.Connector }{server}, sqlpool.Config{Engine: engine}) // hides Close from the pool
		defer pool.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()

		began := time.Now()
		err := pool.Use(ctx, "test", func(*sql.Conn) error { return nil })
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.NotErrorIs(t, err, context.DeadlineExceeded, "the caller's context has not ended")
		assert.Equal(t, limits.Silence, time.Since(began))
		assert.False(t, pool.LoggingIn())
		assert.True(t, server.closed.Load())
	})
}
