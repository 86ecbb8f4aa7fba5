package mssql_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func TestFailedHandshakeOfTheApplicationsPool(t *testing.T) {
	t.Parallel()
	const outage, mistake = http.StatusServiceUnavailable, http.StatusInternalServerError
	classes := map[int]error{outage: store.ErrUnavailable, mistake: store.ErrMisconfigured}

	cases := map[string]struct {
		change func(*tls.Config)
		effect tds.Effect
		status int
	}{
		"an unknown issuer": {status: mistake},
		"another host name": {status: mistake, change: func(c *tls.Config) { c.ServerName = "timeout.example" }},
		"not the pinned certificate": {status: mistake, change: func(c *tls.Config) {
			c.InsecureSkipVerify = true
			c.VerifyConnection = func(tls.ConnectionState) error { return errors.New("wrong fingerprint") }
		}},
		"the server hangs up":     {status: outage, effect: tds.Close(tds.FIN)},
		"the connection is reset": {status: outage, effect: tds.Close(tds.RST)},
	}

	// In strict mode, the handshake comes before PRELOGIN.
	for mode, beforeHandshake := range map[string]tds.Place{"false": tds.AtPrelogin, "true": tds.AtPrelogin, "strict": tds.AtAccept} {
		for name, test := range cases {
			bubble(t, "encrypt="+mode+", "+name, func(t *testing.T) {
				sim := server(t)
				locks := client(t, ready(t, sim), mutex.Config{})
				g, err := locks.Lock(t.Context(), "account")
				require.NoError(t, err)

				config, err := msdsn.Parse(sim.DSN("encrypt=" + mode))
				require.NoError(t, err)
				if test.change != nil {
					test.change(config.TLSConfig)
				}
				connector := mssqldb.NewConnectorConfig(config)
				connector.Dialer = &mssql.Network
				db := sql.OpenDB(connector)
				defer db.Close()
				sim.Wire.Inject(tds.Fault{Place: beforeHandshake, Effect: test.effect})

				err = g.DoTx(db, func(context.Context, *sql.Tx) error { return nil })
				require.ErrorContains(t, err, "TLS Handshake failed")
				request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
				assert.Equal(t, test.status, mutexhttp.Status(httptest.NewRecorder(), request, err), err)

				borrowing, err := mssql.New(db, mssql.Config{})
				require.NoError(t, err)
				defer borrowing.Close()
				_, err = borrowing.Get(t.Context(), "account")
				oneClass(t, classes[test.status], err)
			})
		}
	}
}
