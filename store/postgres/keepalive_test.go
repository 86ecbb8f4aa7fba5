package postgres

import (
	"runtime"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
)

// sessionSettings lists what a session has changed since its login.
func sessionSettings(t *testing.T, conn *pgx.Conn) (settings string) {
	t.Helper()
	const query = `SELECT coalesce(string_agg(name || '=' || setting, ' ' ORDER BY name), '') FROM pg_settings WHERE source = 'session'`
	require.NoError(t, conn.QueryRow(t.Context(), query, pgx.QueryExecModeSimpleProtocol).Scan(&settings))
	return settings
}

// eachLogin calls check with a pooled connection and a listener's connection, for a primary and for a replica.
func eachLogin(t *testing.T, dsn string, check func(*pgx.Conn)) {
	t.Helper()
	for _, writes := range []bool{true, false} {
		at, err := parseAddress(dsn, Config{})
		require.NoError(t, err)
		p, err := open(at, 1, writes, table{})
		require.NoError(t, err)
		t.Cleanup(p.close)

		pooled, err := p.Acquire(t.Context())
		require.NoError(t, err)
		t.Cleanup(pooled.Release)
		check(pooled.Conn())

		listener, err := p.logins.connect(t.Context())
		require.NoError(t, err)
		check(listener)
		hangUp(listener)
	}
}

func TestServerKeepalives(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the server has tcp_user_timeout only on Linux")
	}
	t.Parallel()
	server := pgtest.Start(t, "tcp_keepalives_idle = 300")
	exec := func(t *testing.T, statements ...string) {
		for _, statement := range statements {
			_, err := server.Ask(t.Context(), statement)
			require.NoError(t, err)
		}
	}
	exec(t, "CREATE ROLE tuned LOGIN", "ALTER ROLE tuned SET tcp_keepalives_idle = 60")
	through := func(hosts string) string { return strings.Replace(server.DSN(), server.Address(), hosts, 1) }
	proxy := situations.StartProxy(t, server.Address()).Address()

	const (
		allButIdle = "tcp_keepalives_interval=2 tcp_user_timeout=25000"
		all        = "tcp_keepalives_idle=5 " + allButIdle
	)
	for name, test := range map[string]struct {
		dsn, settings string
		reachClient   bool
	}{
		"one host":                           {server.DSN(), all, true},
		"prefer-standby":                     {server.DSN("target_session_attrs=prefer-standby"), all, true},
		"a setting in the connection string": {server.DSN("tcp_keepalives_idle=60"), allButIdle, true},
		"a setting of the role":              {server.DSN("user=tuned"), allButIdle, true},
		"a proxy":                            {through(proxy), all, false},
		"several hosts":                      {through(proxy + "," + situations.StartProxy(t, server.Address()).Address()), all, false},
	} {
		t.Run(name, func(t *testing.T) {
			eachLogin(t, test.dsn, func(conn *pgx.Conn) {
				assert.Equal(t, test.settings, sessionSettings(t, conn))
				assert.Equal(t, test.reachClient, conn.PgConn().CustomData()[getsKeepalives] != nil)
			})
		})
	}

	t.Run("a pooler's sessions are not changed", func(t *testing.T) {
		eachLogin(t, server.Bouncer(t), func(conn *pgx.Conn) {
			assert.NotContains(t, sessionSettings(t, conn), "tcp_")
			assert.Nil(t, conn.PgConn().CustomData()[getsKeepalives])
		})
	})

	t.Run("the application's sessions are not changed", func(t *testing.T) {
		db, err := pgxpool.New(t.Context(), server.DSN("pool_max_conns=1"))
		require.NoError(t, err)
		defer db.Close()
		p := borrowed(db, table{})
		defer p.close()
		_, err = node{pool: p}.Identify(t.Context())
		require.NoError(t, err)

		conn, err := db.Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
		assert.Empty(t, sessionSettings(t, conn.Conn()))
	})

	for _, refusal := range []string{"insufficient_privilege", "invalid_parameter_value"} {
		t.Run(refusal, func(t *testing.T) {
			exec(t, `CREATE OR REPLACE FUNCTION public.set_config(text, text, boolean) RETURNS text
				LANGUAGE plpgsql AS 'BEGIN RAISE `+refusal+`; END'`)
			exec(t, "ALTER ROLE tuned SET search_path = public, pg_catalog")
			eachLogin(t, server.DSN("user=tuned"), func(conn *pgx.Conn) {
				assert.Empty(t, sessionSettings(t, conn))
				assert.Nil(t, conn.PgConn().CustomData()[getsKeepalives])
			})
		})
	}
}
