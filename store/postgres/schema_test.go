package postgres_test

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func TestEnsureSchema(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)

	t.Run("many calls at once", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		var all sync.WaitGroup
		for range 8 {
			s := open(t, dsn, cfg)
			all.Go(func() { assert.NoError(t, s.EnsureSchema(t.Context())) })
		}
		all.Wait()
	})

	t.Run("the script creates the same, and may run several times", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		script, err := postgres.Schema(cfg)
		require.NoError(t, err)
		exec(t, dsn, script)
		exec(t, dsn, script)
		assert.NoError(t, open(t, dsn, cfg).EnsureSchema(t.Context()))
	})

	t.Run("the script fits into the transaction of a migration tool", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		cfg.Table = "a$$b$x$"
		script, err := postgres.Schema(cfg)
		require.NoError(t, err)
		assert.Equal(t, 1, strings.Count(script, ";\n"), "a migration tool must not split the statement")
		exec(t, dsn, "BEGIN; "+script+"ROLLBACK")
		assert.Contains(t, finding(t, open(t, dsn, cfg), "table").Found, "does not exist")
	})

	t.Run("Liquibase does not split the script", func(t *testing.T) {
		t.Parallel()
		script, err := postgres.Schema(postgres.Config{})
		require.NoError(t, err)
		keywords := regexp.MustCompile(`(?i)\b(BEGIN|END)\b`).FindAllString(script, -1)
		assert.Equal(t, []string{"BEGIN", "END"}, keywords, "Liquibase takes any END for the end of the block")
	})

	t.Run("the script of Grants may run several times at once", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		ready(t, dsn, cfg)
		script, err := postgres.Grants(cfg, newRole(t, dsn, ""))
		require.NoError(t, err)
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() { exec(t, dsn, script+"SELECT pg_sleep(0.05)") })
		}
		all.Wait()
	})
}

// A new session has to read the catalogs to run the script, which also refreshes its catalog cache. So only a session
// that has run the script before can miss a schema that was created while it waited.
func TestEnsureSchemaSeesASchemaThatIsCreatedWhileItWaits(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t) // On the shared server, other tests would wait for the rival too.
	for _, route := range []string{"direct", "PgBouncer"} {
		t.Run(route, func(t *testing.T) {
			dsn := server.DSN()
			if route == "PgBouncer" {
				dsn = server.Bouncer(t, "default_pool_size = 1")
			}
			cfg := newTable(t, server.DSN())
			script, err := postgres.Schema(cfg)
			require.NoError(t, err)

			s := ready(t, dsn, cfg)
			exec(t, server.DSN(), "DROP SCHEMA "+quote(cfg.Schema)+" CASCADE")
			rival := begin(t, home{server.DSN(), cfg})
			rival.exec(script)

			var call errgroup.Group
			call.Go(func() error { return s.EnsureSchema(t.Context()) })
			rival.blocked(server.DSN())
			rival.exec("COMMIT")
			require.NoError(t, call.Wait())

			_, err = s.Acquire(t.Context(), claim("job", time.Minute))
			assert.NoError(t, err)
		})
	}
}

func TestRoleThatMayCreateTablesButNoSchemas(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	role := newRole(t, dsn, "")
	limited := as(dsn, role)

	schema := role + `'s "Schema" \ $$` // the script has this name both as an identifier and in a literal
	exec(t, dsn, "CREATE SCHEMA "+quote(schema))
	t.Cleanup(func() { exec(t, dsn, "DROP SCHEMA "+quote(schema)+" CASCADE") })
	exec(t, dsn, "GRANT USAGE, CREATE ON SCHEMA "+quote(schema)+" TO "+quote(role))

	t.Run("the script", func(t *testing.T) {
		cfg := postgres.Config{Schema: schema, Table: "printed"}
		script, err := postgres.Schema(cfg)
		require.NoError(t, err)
		exec(t, limited, script)
		exec(t, limited, script)

		_, err = open(t, limited, cfg).Acquire(t.Context(), claim("job", time.Minute))
		assert.NoError(t, err)
	})

	t.Run("EnsureSchema", func(t *testing.T) {
		s := open(t, limited, postgres.Config{Schema: schema, Table: "ensured"})
		require.NoError(t, s.EnsureSchema(t.Context()))

		_, err := s.Acquire(t.Context(), claim("job", time.Minute))
		assert.NoError(t, err)
	})
}

func TestEnsureSchemaAdvancesTheTokens(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)

	t.Run("tokens that have started again are set forward", func(t *testing.T) {
		t.Parallel()
		cfg, role := newTable(t, dsn), newRole(t, dsn, "")
		owner := ready(t, dsn, cfg)
		token := func(name string) uint64 {
			l, err := owner.Acquire(t.Context(), claim(name, time.Minute))
			require.NoError(t, err)
			return l.Token
		}
		old := token("before")
		grants, err := postgres.Grants(cfg, role)
		require.NoError(t, err)
		exec(t, dsn, grants+"ALTER SEQUENCE "+quote(cfg.Schema, cfg.Table+"_token")+" RESTART")
		user := ready(t, as(dsn, role), cfg)
		assert.True(t, finding(t, user, "tokens").Problem)
		assert.Less(t, token("between"), old)
		require.NoError(t, owner.EnsureSchema(t.Context()))
		assert.Greater(t, token("after"), old)
		assert.False(t, finding(t, user, "tokens").Problem)
	})

	t.Run("tokens keep growing after a backup is restored, and are never set back", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		s := ready(t, dsn, cfg)
		next := func(value string) uint64 {
			exec(t, dsn, "SELECT setval('"+strings.ReplaceAll(quote(cfg.Schema, cfg.Table+"_token"), "'", "''")+"', "+value+")")
			require.NoError(t, s.EnsureSchema(t.Context()))
			l, err := s.Acquire(t.Context(), claim(value, time.Minute))
			require.NoError(t, err)
			return l.Token
		}
		old, err := s.Acquire(t.Context(), claim("before", time.Minute))
		require.NoError(t, err)
		const hour = 3600e6
		assert.Greater(t, next(fmt.Sprint(old.Token-hour)), old.Token)
		assert.Greater(t, next(fmt.Sprint(old.Token+hour)), old.Token+hour, "as after the clock was set back")
	})
}

func TestSchemaChecksAndPermissions(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)

	t.Run("a session that may only read can check a table that exists", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		ready(t, dsn, cfg)
		readOnly := with(with(dsn, "default_transaction_read_only", "on"), "target_session_attrs", "read-only")
		require.NoError(t, open(t, readOnly, cfg).EnsureSchema(t.Context()))
	})

	t.Run("Grant says what is wrong with a role that does not exist", func(t *testing.T) {
		t.Parallel()
		err := ready(t, dsn, newTable(t, dsn)).Grant(t.Context(), "nobody")
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.ErrorContains(t, err, `check that "nobody"`)
	})

	t.Run("the permissions of Grants are enough", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		role := newRole(t, dsn, "")
		s := open(t, as(dsn, role), cfg)

		err := s.EnsureSchema(t.Context())
		require.ErrorIs(t, err, store.ErrMisconfigured, "the user may not create a schema")
		require.ErrorContains(t, err, "Grants")
		ready(t, dsn, cfg)
		_, err = s.Acquire(t.Context(), claim("job", time.Minute))
		require.ErrorIs(t, err, store.ErrMisconfigured)
		require.ErrorContains(t, err, "Grants")

		script, err := postgres.Grants(cfg, role)
		require.NoError(t, err)
		exec(t, dsn, script)
		require.NoError(t, s.EnsureSchema(t.Context()))
		c := claim("job", time.Minute)
		l, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		for _, call := range []func() error{
			func() error { r, err := s.Renew(t.Context(), []store.Claim{c}); return first(r, err) },
			func() error { r, err := s.Release(t.Context(), []store.Claim{c}); return first(r, err) },
		} {
			require.NoError(t, call())
		}
		require.Positive(t, l.Token)
	})

	t.Run("all differences are in one error, and nothing is changed", func(t *testing.T) {
		t.Parallel()
		cfg := newTable(t, dsn)
		exec(t, dsn, strings.NewReplacer("{s}", quote(cfg.Schema), "{t}", quote(cfg.Schema, cfg.Table), "{q}", quote(cfg.Schema, cfg.Table+"_token")).Replace(
			`CREATE SCHEMA {s}; CREATE UNLOGGED TABLE {t} (name varchar(20), owner text NOT NULL, renewed timestamp, expires timestamptz, metadata text NOT NULL,
			tenant int NOT NULL, note text, PRIMARY KEY (name, tenant)); CREATE SEQUENCE {q} CACHE 20`))
		err := open(t, dsn, cfg).EnsureSchema(t.Context())
		require.ErrorIs(t, err, store.ErrMisconfigured)
		for _, difference := range []string{"column name is of type character varying(20), not text", "column acquired is missing",
			"column renewed is of type timestamp without time zone", "metadata must allow NULL", "further column tenant", "primary key", "UNLOGGED", "CACHE 1"} {
			assert.ErrorContains(t, err, difference)
		}
		assert.NotContains(t, err.Error(), "note")
	})
}

// first returns the error of a batch with one claim.
func first(results []store.Result, err error) error {
	if err != nil {
		return err
	}
	return results[0].Err
}
