package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// This file keeps a hook that panics from using up the application's pool. BeforeConnect and AfterConnect are out of
// reach, because the driver runs them on its own goroutines.

// borrow takes a connection from the application's pool.
func (p *pool) borrow(ctx context.Context) (conn *pgxpool.Conn, err error) {
	err = p.hooks.Run(func() error {
		conn, err = p.Pool.Acquire(ctx)
		return err
	})
	if errors.As(err, new(*servererr.HookError)) {
		p.untriedHook.Store(true)
	}
	return conn, err
}

// AcquireAllIdle takes the idle connections from the driver's pool. A panic in PrepareConn would lose all of them at
// once, so it takes none until that hook has accepted a context without values.
func (p *pool) AcquireAllIdle(ctx context.Context) (idle []*pgxpool.Conn) {
	if p.own {
		return p.Pool.AcquireAllIdle(ctx)
	}
	if p.untriedHook.Load() {
		return nil
	}

	err := p.hooks.Run(func() error {
		idle = p.Pool.AcquireAllIdle(ctx)
		return nil
	})
	if panicked, ok := errors.AsType[*servererr.HookError](err); ok {
		p.hooks.Stop(panicked) // it may have cost several connections; the next call reports it
	}
	return idle
}

// preparesConns reports whether a pool calls a hook before it hands out a connection.
func preparesConns(c *pgxpool.Config) bool {
	return c.PrepareConn != nil || c.BeforeAcquire != nil //nolint:staticcheck // applications still set the older hook
}

// recoverTracer turns a panic during a statement into an error. It must be deferred. The store can still release the
// connection, so it goes on using the pool.
func recoverTracer(err *error) {
	value := recover()
	if value != nil {
		*err = &servererr.HookError{Value: value}
	}
}
