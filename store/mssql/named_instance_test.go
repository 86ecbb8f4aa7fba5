package mssql_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/memnet"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// browser adds SQL Server Browser to the network of a server. It knows the instance SQLEXPRESS.
type browser struct {
	sim     *mssqlsim.Server
	running atomic.Bool
	blocked bool // while it is not running, a request gets no response instead of an error
}

func (b *browser) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if network != "udp" {
		return mssql.Network.DialContext(ctx, network, address)
	}

	client, server := memnet.Pipe()
	switch {
	case b.running.Load():
		list := fmt.Sprintf("ServerName;DB;InstanceName;SQLEXPRESS;tcp;%d;;", b.sim.Wire.Addr().Port())
		_, err := io.WriteString(server, string([]byte{5, byte(len(list)), 0})+list)
		return client, err
	case b.blocked:
		return client, nil
	}
	return closedPort{client}, nil
}

// closedPort is a UDP socket whose peer does not listen.
type closedPort struct{ net.Conn }

func (closedPort) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Net: "udp", Err: syscall.ECONNREFUSED}
}

func (b *browser) connector(t *testing.T, instance string) *mssqldb.Connector {
	connector, err := mssqldb.NewConnector(fmt.Sprintf(`Server=%v\%s;Database=app;User ID=sa;Password=x`, b.sim.Wire.Addr().Addr(), instance))
	require.NoError(t, err)
	connector.Dialer = b
	return connector
}

// pool returns the application's pool.
func (b *browser) pool(t *testing.T) *sql.DB {
	db := sql.OpenDB(b.connector(t, "SQLEXPRESS"))
	t.Cleanup(func() {
		require.NoError(t, db.Close())
		time.Sleep(time.Minute) // the driver ignores a cancellation while it waits for SQL Server Browser
	})
	return db
}

func TestNamedInstanceWithoutSQLServerBrowserIsAnOutage(t *testing.T) {
	constructors := map[string]func(*testing.T, *browser) (*mssql.Store, error){
		"OpenConnector": func(t *testing.T, b *browser) (*mssql.Store, error) {
			return mssql.OpenConnector(b.connector(t, "SQLEXPRESS"), mssql.Config{})
		},
		"New": func(t *testing.T, b *browser) (*mssql.Store, error) { return mssql.New(b.pool(t), mssql.Config{}) },
	}

	for state, blocked := range map[string]bool{"stopped": false, "blocked": true} {
		for constructor, open := range constructors {
			bubble(t, state+", "+constructor, func(t *testing.T) {
				b := &browser{sim: server(t), blocked: blocked}
				ready(t, b.sim)
				st, err := open(t, b)
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, st.Close()) })

				err = st.EnsureSchema(t.Context())
				oneClass(t, store.ErrUnavailable, err)
				require.ErrorContains(t, err, "SQL Server Browser may be stopped")
				require.ErrorContains(t, err, "name its port")
				assert.Contains(t, findings(t, st)["connection"].Remedy, "name its port")

				// A host that is down looks the same, so Lock must not give up as it does after a misconfiguration.
				time.AfterFunc(2*limits.MaxOutage, func() { b.running.Store(true) })
				require.NoError(t, client(t, st, mutex.Config{}).Do(t.Context(), "job", context.Cause))
			})
		}

		bubble(t, state+", at the beginning of a transaction", func(t *testing.T) {
			b := &browser{sim: server(t), blocked: blocked}
			locks := client(t, ready(t, b.sim), mutex.Config{})
			db := b.pool(t)
			noChange := func(context.Context, *sql.Tx) error { return nil }

			err := locks.DoTx(t.Context(), db, "account", noChange)
			request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
			assert.Equal(t, http.StatusServiceUnavailable, mutexhttp.Status(httptest.NewRecorder(), request, err), err)

			b.running.Store(true)
			require.NoError(t, locks.DoTx(t.Context(), db, "account", noChange))
		})
	}
}

func TestDoTxReportsADeadlineThatPassesWhileSQLServerBrowserIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &browser{sim: server(t), blocked: true}
		locks := client(t, ready(t, b.sim), mutex.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		err := locks.DoTx(ctx, b.pool(t), "account", func(context.Context, *sql.Tx) error { return nil })
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "SQLEXPRESS")
	})
}

func TestInstanceThatSQLServerBrowserDoesNotKnowBecomesAMisconfiguration(t *testing.T) {
	bubble(t, "OpenConnector", func(t *testing.T) {
		b := &browser{sim: server(t)}
		b.running.Store(true)
		st, err := mssql.OpenConnector(b.connector(t, "MISSPELLED"), mssql.Config{})
		require.NoError(t, err)

		_, err = client(t, st, mutex.Config{CloseStore: true}).Lock(t.Context(), "job", mutex.WithWait(time.Hour))
		oneClass(t, store.ErrMisconfigured, err)
		require.ErrorContains(t, err, "does not know the instance")
	})
}
