package postgres_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// A publication covers a whole database, so the cases take turns in one that no other test uses.
func TestEnsureSchemaUnderAPublication(t *testing.T) {
	t.Parallel()
	shared := pgtest.Start(t, "wal_level = logical").DSN()
	dsn := onDatabase(shared, newDatabase(t, shared))
	script, err := postgres.Schema(postgres.Config{})
	require.NoError(t, err)

	const lastSteps = `; grant the subscription's role .*SELECT.*REFRESH PUBLICATION on each subscriber`
	publish := func(t *testing.T, tables string) {
		exec(t, dsn, "CREATE PUBLICATION reports FOR "+tables)
		t.Cleanup(func() { exec(t, dsn, "DROP PUBLICATION reports; DROP SCHEMA IF EXISTS leasehold CASCADE") })
	}
	assertRefused := func(t *testing.T, dsn string, cfg postgres.Config) {
		s := open(t, dsn, cfg)
		err := s.EnsureSchema(t.Context())
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.Regexp(t, `"reports".*own locks.*schema --apply.*each PostgreSQL subscriber.*then on this database`+lastSteps, err)

		f := finding(t, s, "table")
		assert.Contains(t, f.Found, "does not exist")
		assert.Regexp(t, "^the publication", f.Remedy)
		assert.ErrorContains(t, err, f.Remedy)
	}
	assertLocks := func(t *testing.T, dsn string, cfg postgres.Config) {
		_, err := ready(t, dsn, cfg).Acquire(t.Context(), claim(t.Name(), time.Minute))
		assert.NoError(t, err)
	}
	limitedRole := func(t *testing.T, hiddenCatalog string) string {
		role := newRole(t, dsn, "")
		exec(t, dsn, "GRANT CREATE ON SCHEMA public TO "+quote(role)+"; REVOKE SELECT ON "+hiddenCatalog+" FROM PUBLIC")
		t.Cleanup(func() { exec(t, dsn, "GRANT SELECT ON "+hiddenCatalog+" TO PUBLIC") })
		return as(dsn, role)
	}

	t.Run("no process creates the table, until the script has run", func(t *testing.T) {
		publish(t, "ALL TABLES")
		var starts sync.WaitGroup
		for range 4 {
			s := open(t, dsn, postgres.Config{})
			starts.Go(func() { assert.ErrorIs(t, s.EnsureSchema(t.Context()), store.ErrMisconfigured) })
		}
		starts.Wait()
		assertRefused(t, dsn, postgres.Config{})

		exec(t, dsn, "CREATE SCHEMA leasehold") // this fails if a refused call has created it
		assert.Contains(t, script, "subscriber first")
		exec(t, dsn, script)
		assertLocks(t, dsn, postgres.Config{})
	})

	t.Run("the script works with its lines joined", func(t *testing.T) {
		publish(t, "ALL TABLES")
		exec(t, dsn, strings.ReplaceAll(script, "\n", " "))
		assertLocks(t, dsn, postgres.Config{})
	})

	t.Run("a person can ask for the table", func(t *testing.T) {
		publish(t, "ALL TABLES")
		var warnings []string
		ctx := servererr.WithSchemaRequest(t.Context(), func(text string) { warnings = append(warnings, text) })
		require.NoError(t, open(t, dsn, postgres.Config{}).EnsureSchema(ctx))
		assertLocks(t, dsn, postgres.Config{})

		err := open(t, dsn, postgres.Config{Table: "lease.Leases"}).EnsureSchema(ctx)
		require.ErrorIs(t, err, store.ErrMisconfigured, "a mistaken name is still refused")
		require.Len(t, warnings, 1)
		assert.Regexp(t, `"reports".*own locks.*each PostgreSQL subscriber, if there is one`+lastSteps, warnings[0])
	})

	t.Run("a missing sequence is created, but a missing table is not", func(t *testing.T) {
		publish(t, "ALL TABLES")
		exec(t, dsn, script+"DROP SEQUENCE leasehold.leases_token")
		assert.NotContains(t, finding(t, open(t, dsn, postgres.Config{}), "table").Remedy, "publication")
		assertLocks(t, dsn, postgres.Config{})

		exec(t, dsn, "DROP TABLE leasehold.leases")
		assertRefused(t, dsn, postgres.Config{})
	})

	t.Run("a publication of a schema covers only that schema", func(t *testing.T) {
		if version := finding(t, open(t, dsn, postgres.Config{}), "connection").Found; isBefore15(version) {
			t.Skip(version)
		}

		cfg := postgres.Config{Schema: `Shop's "locks"`}
		exec(t, dsn, "CREATE SCHEMA "+quote(cfg.Schema))
		publish(t, "TABLES IN SCHEMA "+quote(cfg.Schema))
		assertRefused(t, dsn, cfg)
		assertLocks(t, dsn, postgres.Config{})

		script, err := postgres.Schema(cfg)
		require.NoError(t, err)
		exec(t, dsn, script+"DROP SEQUENCE "+quote(cfg.Schema, "leases_token"))
		assertLocks(t, dsn, cfg)
	})

	t.Run("a publication of other tables, or in another database, does not matter", func(t *testing.T) {
		exec(t, dsn, "CREATE TABLE sales (id int PRIMARY KEY)")
		publish(t, "TABLE sales")
		assertLocks(t, dsn, postgres.Config{})

		exec(t, dsn, "DROP PUBLICATION reports; CREATE PUBLICATION reports FOR ALL TABLES")
		assertLocks(t, shared, newTable(t, shared))
	})

	t.Run("an ordinary role is refused too", func(t *testing.T) {
		publish(t, "ALL TABLES")
		assertRefused(t, limitedRole(t, "pg_publication_rel"), postgres.Config{Schema: "public"})
	})

	t.Run("a role that cannot read pg_publication is not refused", func(t *testing.T) {
		publish(t, "ALL TABLES")
		assertLocks(t, limitedRole(t, "pg_publication"), postgres.Config{Schema: "public"})
	})
}

func TestEnsureSchemaIgnoresAPublicationThatCanHaveNoSubscriber(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"wal_level = replica", "wal_level = logical\nmax_wal_senders = 0"} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			dsn := pgtest.Start(t, settings).DSN()
			exec(t, dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
			if !isBefore15(finding(t, open(t, dsn, postgres.Config{}), "connection").Found) {
				exec(t, dsn, "CREATE SCHEMA leasehold; CREATE PUBLICATION locks FOR TABLES IN SCHEMA leasehold")
			}

			s := open(t, dsn, postgres.Config{})
			assert.NotContains(t, finding(t, s, "table").Remedy, "publication")
			assert.NoError(t, s.EnsureSchema(t.Context()))
		})
	}
}

func isBefore15(connection string) bool {
	return strings.HasPrefix(connection, "PostgreSQL 13") || strings.HasPrefix(connection, "PostgreSQL 14")
}
