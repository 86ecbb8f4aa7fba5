package mssql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

type tenantKey struct{}

// tenantConnector wraps the driver. One of its methods panics if the context names no tenant.
type tenantConnector struct {
	driver.Connector
	method string
}

func (c tenantConnector) enter(ctx context.Context, method string) {
	if method == c.method && ctx.Value(tenantKey{}) == nil {
		panic("no tenant")
	}
}

func (c tenantConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c.enter(ctx, "Connect")
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return tenantConn{conn.(*mssqldb.Conn), c}, nil
}

type tenantConn struct {
	*mssqldb.Conn
	connector tenantConnector
}

func (c tenantConn) Ping(ctx context.Context) error {
	c.connector.enter(ctx, "Ping")
	return c.Conn.Ping(ctx)
}

func (c tenantConn) ResetSession(ctx context.Context) error {
	c.connector.enter(ctx, "ResetSession")
	return c.Conn.ResetSession(ctx)
}

func (c tenantConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	c.connector.enter(ctx, "PrepareContext")
	return c.Conn.PrepareContext(ctx, query)
}

func TestPanicOfTheDriverCostsAtMostTwoConnections(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"Connect", "Ping", "ResetSession", "PrepareContext"} {
		bubble(t, method, func(t *testing.T) {
			sim := server(t)
			ready(t, sim)
			connector, err := mssqldb.NewConnector(sim.DSN())
			require.NoError(t, err)
			connector.Dialer = &mssql.Network

			db := sql.OpenDB(tenantConnector{connector, method})
			defer db.Close()
			db.SetMaxOpenConns(4)
			request := context.WithValue(t.Context(), tenantKey{}, "acme")
			if method != "Connect" {
				require.NoError(t, db.PingContext(request))
			}

			st, err := mssql.New(db, mssql.Config{})
			require.NoError(t, err)
			locks, err := mutex.New(st, mutex.Config{CloseStore: true})
			require.NoError(t, err)
			defer locks.Close(t.Context())

			if method == "ResetSession" { // the retry after the first panic gets a new connection, which needs no reset
				_, err = locks.Lock(request, "first", mutex.WithWait(time.Minute))
				require.NoError(t, err)
			}

			for range 5 {
				_, err := locks.Lock(request, "job", mutex.WithWait(time.Minute))
				require.ErrorIs(t, err, store.ErrMisconfigured)
				require.ErrorContains(t, err, "panicked: no tenant")
			}
			assert.LessOrEqual(t, db.Stats().InUse, 2)
			assert.NoError(t, db.PingContext(request))
		})
	}
}
