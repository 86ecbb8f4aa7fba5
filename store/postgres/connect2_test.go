package postgres_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

type (
	loginHooks  = pgconn.ConnectOptions2
	constructor func(*testing.T, string, loginHooks) *pgxpool.Pool
)

func fromNew2(t *testing.T, dsn string, hooks loginHooks) *pgxpool.Pool {
	pool, err := pgxpool.New2(t.Context(), dsn, pgxpool.Options{Connection: pgx.ConnectOptions2{ConnectOptions2: hooks}})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func fromNewWithConfig(t *testing.T, dsn string, hooks loginHooks) *pgxpool.Pool {
	cfg, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	cfg.ConnConfig.OnNotification = hooks.OnNotification
	if hooks.DialFunc != nil {
		cfg.ConnConfig.DialFunc = hooks.DialFunc
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// eachConstructor runs a test with both kinds of pool, which must behave alike.
func eachConstructor(t *testing.T, name string, test func(*testing.T, constructor)) {
	t.Run(name+"/NewWithConfig", func(t *testing.T) { test(t, fromNewWithConfig) })
	t.Run(name+"/New2", func(t *testing.T) { test(t, fromNew2) })
}

func onPool(t *testing.T, pool *pgxpool.Pool, cfg postgres.Config) *postgres.Store {
	s, err := postgres.New(pool, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, s.Close()) })
	return s
}

func TestPoolsClassifyFailedLogins(t *testing.T) {
	h, healthy := ownTable(t)
	locks := client(t, healthy)
	stranger := as(h.dsn, "nobody's")
	afterDeadHost := change(stranger, func(u *url.URL) { u.Host = "127.0.0.1:1," + u.Host })
	encrypted := with(onlyTLS(t, h.dsn, false), "sslmode", "verify-full")
	statuses := map[error]int{store.ErrMisconfigured: http.StatusInternalServerError, store.ErrUnavailable: http.StatusServiceUnavailable}

	for name, c := range map[string]struct {
		dsn   string
		class error
		text  string
	}{
		"no such user":          {stranger, store.ErrMisconfigured, "has refused the login"},
		"after a dead host":     {afterDeadHost, store.ErrMisconfigured, "has refused the login"},
		"no such database":      {onDatabase(h.dsn, "none"), store.ErrMisconfigured, "no such database"},
		"no TLS":                {with(h.dsn, "sslmode", "require"), store.ErrMisconfigured, "has TLS at all"},
		"no root certificate":   {encrypted, store.ErrMisconfigured, "check its certificate"},
		"untrusted certificate": {with(encrypted, "sslrootcert", "system"), store.ErrMisconfigured, "check its certificate"},
		"unknown parameter":     {with(h.dsn, "sslmodes", "require"), store.ErrMisconfigured, "connection string"},
		"restarting server":     {with(onlyTLS(t, h.dsn, true), "sslmode", "prefer"), store.ErrUnavailable, "EOF"},
		"full server":           {as(h.dsn, newRole(t, h.dsn, "CONNECTION LIMIT 0")), store.ErrUnavailable, "raise max_connections"},
		"no suitable host":      {with(h.dsn, "target_session_attrs", "standby"), store.ErrUnavailable, "standby"},
	} {
		eachConstructor(t, name, func(t *testing.T, newPool constructor) {
			pool := newPool(t, c.dsn, loginHooks{})
			_, asPrimary := onPool(t, pool, h.cfg).Acquire(t.Context(), claim("job", time.Minute))

			cfg := h.cfg
			cfg.ReplicaPools = []*pgxpool.Pool{pool}
			_, asReplica := open(t, h.dsn, cfg).Confirm(t.Context(), []store.Lease{{Name: "job", Owner: "a/b"}})
			for _, err := range []error{asPrimary, asReplica} {
				assert.ErrorIs(t, err, c.class)
				assert.ErrorContains(t, err, c.text)
			}
		})

		if c.dsn == afterDeadHost {
			continue // DoTx takes any host that cannot be reached for an outage
		}
		t.Run(name+"/DoTx", func(t *testing.T) {
			db := stdlib.OpenDB2(c.dsn, stdlib.Options2{})
			defer db.Close()
			for _, err := range []error{
				locks.DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error { return nil }),
				mutexpgx.DoTx(t.Context(), locks, fromNew2(t, c.dsn, loginHooks{}), "job", func(context.Context, pgx.Tx) error { return nil }),
			} {
				status := mutexhttp.Status(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil), err)
				assert.Equal(t, statuses[c.class], status, err)
			}
		})
	}

	t.Run("a handshake is cut off, and the server refuses logins without TLS", func(t *testing.T) {
		provider := func(context.Context, pgconn.ConnectionInfo) (pgconn.TLSMaterial, error) {
			return pgconn.TLSMaterial{VerifyConnection: func(tls.ConnectionState) error { return io.EOF }}, nil
		}
		pool := fromNew2(t, with(encrypted, "sslmode", "prefer"), loginHooks{TLSProvider: provider})
		_, err := onPool(t, pool, h.cfg).Get(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrUnavailable)
		assert.ErrorContains(t, err, "no encryption")
	})

	t.Run("a TLSProvider cannot reach its vault", func(t *testing.T) {
		for _, cause := range []error{&net.OpError{Op: "dial", Err: net.ErrClosed}, &url.Error{Err: io.EOF}, context.DeadlineExceeded} {
			provider := func(context.Context, pgconn.ConnectionInfo) (pgconn.TLSMaterial, error) {
				return pgconn.TLSMaterial{}, cause
			}
			_, err := onPool(t, fromNew2(t, encrypted, loginHooks{TLSProvider: provider}), h.cfg).Get(t.Context(), "job")
			assert.ErrorIs(t, err, store.ErrUnavailable)
		}
	})
}

func TestPoolsPrepareStatementsIfTheyMay(t *testing.T) {
	h, _ := ownTable(t)
	for _, c := range []struct {
		setting, value string
		prepares       bool
	}{
		{"statement_cache_capacity", "512", true},
		{"statement_cache_capacity", "0", false},
		{"default_query_exec_mode", "exec", false},
	} {
		eachConstructor(t, c.setting+"="+c.value, func(t *testing.T, newPool constructor) {
			pool := newPool(t, with(with(h.dsn, "pool_max_conns", "1"), c.setting, c.value), loginHooks{})
			s := onPool(t, pool, h.cfg)
			postgres.StopPings(s)
			_, err := s.Acquire(t.Context(), claim(t.Name(), time.Minute))
			require.NoError(t, err)

			const query = "SELECT count(*) > 0 FROM pg_prepared_statements WHERE statement LIKE '%INSERT%'"
			var prepared bool
			require.NoError(t, pool.QueryRow(t.Context(), query, pgx.QueryExecModeExec).Scan(&prepared))
			assert.Equal(t, c.prepares, prepared)
		})
	}
}

func TestPoolsThatAskForAStandbyAreToldSo(t *testing.T) {
	h, _ := ownTable(t)
	dsn := with(with(h.dsn, "options", "-c default_transaction_read_only=on"), "target_session_attrs", "read-only")
	eachConstructor(t, "read-only", func(t *testing.T, newPool constructor) {
		_, err := onPool(t, newPool(t, dsn, loginHooks{}), h.cfg).Acquire(t.Context(), claim("job", time.Minute))
		assert.ErrorContains(t, err, "target_session_attrs=read-only asks for such a server")
	})
}

func TestPoolsKeepTheirNotificationHandler(t *testing.T) {
	h, _ := ownTable(t)
	handler := func(*pgconn.PgConn, *pgconn.Notification) {}
	eachConstructor(t, "in the settings", func(t *testing.T, newPool constructor) {
		listen := func(hooks loginHooks) error {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			return onPool(t, newPool(t, h.dsn, hooks), h.cfg).Listen(ctx, func(string) { cancel() })
		}
		assert.NoError(t, listen(loginHooks{}))
		assert.ErrorContains(t, listen(loginHooks{OnNotification: handler}), "handles notifications itself")
	})

	t.Run("from BeforeConnect", func(t *testing.T) {
		s, _ := onHookedPool(t, func(cfg *pgxpool.Config) {
			cfg.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
				c.OnNotification = handler
				return nil
			}
		})
		err := s.Listen(t.Context(), func(string) { exec(t, h.dsn, "NOTIFY "+postgres.Channel(s)) })
		assert.ErrorContains(t, err, "handles notifications itself")
	})
}

// remoteConn is a local connection whose peer does not look local.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.IPAddr{IP: net.IPv4(127, 0, 0, 1)} }

func dialAsIfRemote(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return remoteConn{conn}, nil
}

func TestPoolsAreWarnedOnlyOfUncheckedCertificates(t *testing.T) {
	const checked, unchecked = "requests are encrypted", "requests are encrypted, but the server's certificate is not checked"
	h, _ := ownTable(t)
	dsn := onlyTLS(t, h.dsn, false)
	website := httptest.NewTLSServer(nil) // it has the same certificate as onlyTLS
	defer website.Close()
	roots := x509.NewCertPool()
	roots.AddCert(website.Certificate())
	authority := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: website.Certificate().Raw}), 0o600))

	for _, c := range []struct{ mode, roots, found string }{
		{"verify-full", authority, checked},
		{"verify-ca", authority, checked},
		{"prefer", "", unchecked},
		{"allow", "", unchecked},
	} {
		eachConstructor(t, c.mode, func(t *testing.T, newPool constructor) {
			pool := newPool(t, with(with(dsn, "sslmode", c.mode), "sslrootcert", c.roots), loginHooks{DialFunc: dialAsIfRemote})
			assert.Equal(t, c.found, postgres.Encryption(t, onPool(t, pool, h.cfg)))
		})
	}

	eachConstructor(t, "verify-ca without roots, and another host name", func(t *testing.T, newPool constructor) {
		renamed := change(dsn, func(u *url.URL) { u.Host = "localhost:" + u.Port() })
		_, err := onPool(t, newPool(t, with(renamed, "sslmode", "verify-ca"), loginHooks{}), h.cfg).Get(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrMisconfigured)
	})

	t.Run("a TLSConfig that replaces the connection string's", func(t *testing.T) {
		cfg, err := pgxpool.ParseConfig(dsn)
		require.NoError(t, err)
		cfg.ConnConfig.DialFunc = dialAsIfRemote
		cfg.ConnConfig.TLSConfig = &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		assert.Equal(t, checked, postgres.Encryption(t, onPool(t, pool, h.cfg)))
	})

	t.Run("roots from a TLSProvider", func(t *testing.T) {
		provider := func(context.Context, pgconn.ConnectionInfo) (pgconn.TLSMaterial, error) {
			return pgconn.TLSMaterial{RootCAs: roots}, nil
		}
		for dsn, found := range map[string]string{
			with(dsn, "sslmode", "verify-full"):                                checked,
			with(dsn, "sslmode", "prefer"):                                     unchecked,
			with(with(dsn, "sslmode", "prefer"), "sslrootcert", "missing.pem"): unchecked, // only Connect2 accepts this
		} {
			pool := fromNew2(t, dsn, loginHooks{DialFunc: dialAsIfRemote, TLSProvider: provider})
			assert.Equal(t, found, postgres.Encryption(t, onPool(t, pool, h.cfg)))
		}
	})
}
