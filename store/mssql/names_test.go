package mssql_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// Each name is either refused, or used as exactly one identifier.
func TestIdentifiers(t *testing.T) {
	t.Parallel()
	names := []string{
		"lease", "Order", "a b", "x]; DROP TABLE dbo.Canary;--", "le'ase", "lease.Leases", "[lease]", "日本", "{table}", "{mine}", "a]]b", "''",
		strings.Repeat("x", 128), strings.Repeat("🔒", 64),
	}
	for _, name := range pace.UsualOrShort(names, names[3:5]) {
		for what, cfg := range map[string]mssql.Config{"schema": {Schema: name}, "table": {Table: name}} {
			bubble(t, what+" "+name, func(t *testing.T) {
				sim := server(t)
				db := database(t, sim)
				exec(t, db, "CREATE TABLE dbo.Canary (Sings INT NOT NULL)")
				st, err := mssql.OpenSim(sim.DSN(), cfg)
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, st.Close()) })
				require.NoError(t, st.Create(t.Context()))
				require.NoError(t, st.EnsureSchema(t.Context()))
				c, d := claim("job", time.Hour), claim("other", time.Hour)
				grant(t, st, c)
				grant(t, st, d)
				for _, call := range []func() ([]store.Result, error){
					func() ([]store.Result, error) { return st.Renew(t.Context(), []store.Claim{c}) },
					func() ([]store.Result, error) { return st.Renew(t.Context(), []store.Claim{c, d}) },
					func() ([]store.Result, error) { return st.Release(t.Context(), []store.Claim{c, d}) },
				} {
					results, err := call()
					require.NoError(t, err)
					for _, r := range results {
						require.NoError(t, r.Err)
					}
				}
				exec(t, db, "INSERT INTO dbo.Canary (Sings) VALUES (@p1)", 1)
				var tables int
				require.NoError(t, db.QueryRow("SELECT COUNT(*) FROM sys.tables WHERE name <> @p1", "Canary").Scan(&tables))
				assert.Equal(t, 1, tables)
			})
		}
	}
	for name, cfg := range map[string]mssql.Config{
		"too long":                 {Schema: strings.Repeat("x", 129)},
		"too long in UTF-16":       {Table: strings.Repeat("🔒", 65)},
		"invalid UTF-8":            {Table: "a\xff"},
		"a blank at the end":       {Schema: "a "},
		"control characters":       {Table: "a\x00b"},
		"a line break":             {Schema: "a\nb"},
		"both names, in one error": {Schema: " ", Table: "\t"},
	} {
		t.Run("refused: "+name, func(t *testing.T) {
			_, err := mssql.Open("sqlserver://host", cfg)
			assert.ErrorIs(t, err, store.ErrInvalid)
			_, err = mssql.Schema(cfg)
			assert.ErrorIs(t, err, store.ErrInvalid)
			_, err = mssql.Grants(cfg, "x")
			assert.ErrorIs(t, err, store.ErrInvalid)
		})
	}
	t.Run("a principal is one identifier", func(t *testing.T) {
		script, err := mssql.Grants(mssql.Config{}, "x] TO public; --")
		require.NoError(t, err)
		assert.Contains(t, script, "TO [x]] TO public; --];")
		for _, bad := range []string{"", " x", strings.Repeat("x", 129)} {
			_, err := mssql.Grants(mssql.Config{}, bad)
			assert.ErrorIs(t, err, store.ErrInvalid)
		}
	})
}

// TestCollationDecidesWhichNamesAreOneLock checks names that differ only in case or spaces.
func TestCollationDecidesWhichNamesAreOneLock(t *testing.T) {
	t.Parallel()
	bubble(t, "in a table of the .NET package, equal names are one lock, and the stored spelling is shown", func(t *testing.T) {
		sim := server(t)
		exec(t, database(t, sim), dotnetTable)
		st := ready(t, sim)
		c := claim("Job", time.Hour)
		grant(t, st, c)
		_, err := st.Acquire(t.Context(), claim("JOB", time.Hour))
		held, ok := errors.AsType[*store.HeldError](err)
		require.True(t, ok, "%v", err)
		assert.Equal(t, "Job", held.Lease.Name)

		// An owner ID that differs only in case is a different owner, whatever the collation is.
		other := c
		other.Owner = strings.ToUpper(c.Owner)
		assert.ErrorIs(t, renew(t, st, other).Err, store.ErrLost)
		assert.ErrorIs(t, release(t, st, other).Err, store.ErrLost)
		results, err := st.Renew(t.Context(), []store.Claim{other, c})
		require.NoError(t, err)
		assert.ErrorIs(t, results[0].Err, store.ErrLost)
		assert.NoError(t, results[1].Err)

		// The holder can use either spelling.
		c.Name = "jOB"
		require.NoError(t, renew(t, st, c).Err)
		require.NoError(t, release(t, st, c).Err)
	})

	t.Run("our own table distinguishes names, whatever the database's collation is", func(t *testing.T) {
		for _, collation := range []string{"SQL_Latin1_General_CP1_CI_AS", "Latin1_General_100_CI_AS", "Latin1_General_100_BIN2"} {
			st := ready(t, simulated(t, mssqlsim.Options{Node: engine.Config{Collation: collation}}))
			apart(t, st, "Invoice-Batch", "invoice-batch", "FILE", "file", "fıle", "straße", "strasse", "job", "job😼", "ｊｏｂ", "か", "カ")
		}
	})

	t.Run("a table of the .NET package in a database with a binary collation", func(t *testing.T) {
		sim := simulated(t, mssqlsim.Options{Node: engine.Config{Collation: "Latin1_General_100_BIN2"}})
		exec(t, database(t, sim), dotnetTable)
		apart(t, ready(t, sim), "Job", "job", "JOB", "job😼")
	})

	bubble(t, "names that such a table treats as equal are one lock, and no call waits for a free name", func(t *testing.T) {
		sim := server(t)
		exec(t, database(t, sim), dotnetTable)
		st := ready(t, sim)
		for first, others := range map[string][]string{"Job": {"job", "JOB", "ｊｏｂ", "Job😼"}, "straße": {"strasse", "STRASSE"}, "カ": {"か"}} {
			c := claim(first, time.Hour)
			grant(t, st, c)
			for _, name := range others {
				_, err := st.Acquire(t.Context(), claim(name, time.Hour))
				held, ok := errors.AsType[*store.HeldError](err)
				require.True(t, ok, "%s: %v", name, err)
				assert.Equal(t, first, held.Lease.Name, "the refusal for %s shows the stored spelling", name)
				_, err = st.Break(t.Context(), name, claim(name, 0).Owner)
				assert.ErrorIs(t, err, store.ErrNotFound, "the lock has another owner")
				row, err := st.Get(t.Context(), name)
				require.NoError(t, err)
				assert.Equal(t, c.Owner, row.Owner)
			}
			require.NoError(t, release(t, st, c).Err)
		}
	})
}

func TestSpacesAroundNames(t *testing.T) {
	t.Parallel()
	bubble(t, "names with blanks at their ends are refused without a request, for both tables", func(t *testing.T) {
		for _, dotnet := range []bool{false, true} {
			sim := server(t)
			if dotnet {
				exec(t, database(t, sim), dotnetTable)
			}
			st := ready(t, sim)
			held := claim("job", time.Hour)
			grant(t, st, held)
			synctest.Wait() // for the sweep
			before := sim.Wire.Stats().Requests
			for _, name := range []string{"job ", " job", "job\t", "job\u00a0"} {
				c := claim(name, time.Hour)
				_, err := st.Acquire(t.Context(), c)
				oneClass(t, store.ErrInvalid, err)
				_, err = st.Get(t.Context(), name)
				oneClass(t, store.ErrInvalid, err)
				for _, r := range []store.Result{renew(t, st, c), release(t, st, c)} {
					oneClass(t, store.ErrInvalid, r.Err)
				}
			}
			assert.Equal(t, before, sim.Wire.Stats().Requests)
			require.NoError(t, release(t, st, held).Err)
		}
	})

	bubble(t, "rows of other programs whose name or owner ends with blanks", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		exec(t, database(t, sim), `INSERT INTO lease.Leases (LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc)
			VALUES (N'job  ', N'owner ', SYSUTCDATETIME(), SYSUTCDATETIME(), DATEADD(second, 3600, SYSUTCDATETIME()));`)
		_, err := st.Acquire(t.Context(), claim("job", time.Hour))
		require.ErrorIs(t, err, store.ErrHeld)
		assert.ErrorIs(t, release(t, st, store.Claim{Name: "job", Owner: "owner"}).Err, store.ErrLost, "with the blank it is another owner")
		_, err = st.Break(t.Context(), "job", "owner")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})
}

// apart requires that the names are different locks: all can be held, renewed in one batch, and released separately.
func apart(t *testing.T, st *mssql.Store, names ...string) {
	t.Helper()
	var claims []store.Claim
	for _, name := range names {
		c := claim(name, time.Hour)
		assert.Equal(t, name, grant(t, st, c).Name)
		claims = append(claims, c)
	}
	results, err := st.Renew(t.Context(), claims)
	require.NoError(t, err)
	for n, r := range results {
		require.NoError(t, r.Err, names[n])
		assert.Equal(t, names[n], r.Lease.Name)
	}
	for n, c := range claims {
		require.NoError(t, release(t, st, c).Err)
		for _, other := range claims[n+1:] {
			require.NoError(t, renew(t, st, other).Err, "%s was released, not %s", c.Name, other.Name)
		}
	}
}

// Errors show no part of a connection string.
func TestConnectionStrings(t *testing.T) {
	t.Parallel()
	for _, dsn := range []string{
		"sqlserver://u:S3cret!@[bad].host?database=d", "sqlserver://u:S3cret!%zz@host", "sqlserver://u:S3cret!@host:port",
		"server=x;user id=u;password=S3cret!;pwd=S3cret!;port=x", "server=x;password=S3cret!;connection timeout=S3cret!",
		"sqlserver://u:S3cret!@host?dial+timeout=S3cret!", "odbc:server={S3cret!",
	} {
		_, err := mssql.Open(dsn, mssql.Config{})
		require.ErrorIs(t, err, store.ErrInvalid, dsn)
		assert.NotContains(t, err.Error(), "S3cret")
		_, err = mssql.Open("sqlserver://host", mssql.Config{Replicas: []string{dsn}})
		require.ErrorIs(t, err, store.ErrInvalid, dsn)
		assert.NotContains(t, err.Error(), "S3cret")
	}
	t.Run("without a server, the driver would connect to this machine", func(t *testing.T) {
		for _, dsn := range []string{
			"", "S3cret!", "prod.example.com", "sqlserver://", "sqlserver://:1433?database=d", "sqlserver:///instance", "sqlserver:host",
			"sqlsever://u:S3cret!@prod?database=x", "postgres://a:S3cret!@h/x", "user id=u;password=S3cret!",
		} {
			_, err := mssql.Open(dsn, mssql.Config{})
			require.ErrorIs(t, err, store.ErrInvalid, dsn)
			assert.NotContains(t, err.Error(), "S3cret")
		}
		for _, dsn := range []string{
			"server=prod", "data source=prod;database=x", "address=tcp:prod,1433", "sqlserver://prod/instance", `server=prod\instance`,
			"odbc:server=prod", "server=.", "server=(local)", "sqlserver://[::1]:1433",
		} {
			st, err := mssql.Open(dsn, mssql.Config{})
			require.NoError(t, err, dsn)
			require.NoError(t, st.Close())
		}
	})
	t.Run("a parameter that changes the password", func(t *testing.T) {
		for _, dsn := range []string{"sqlserver://u:p@host?change+password=S3cret!", "server=x;user id=u;password=p;Change Password=S3cret!"} {
			_, err := mssql.Open(dsn, mssql.Config{})
			require.ErrorIs(t, err, store.ErrInvalid)
			assert.ErrorContains(t, err, "change password")
			assert.NotContains(t, err.Error(), "S3cret")
		}
	})
	t.Run("an intent that the driver would ignore", func(t *testing.T) {
		for _, intent := range []string{"readonly", "READONLY"} {
			_, err := mssql.Open("sqlserver://host?database=d&ApplicationIntent="+intent, mssql.Config{})
			require.ErrorIs(t, err, store.ErrInvalid)
			assert.ErrorContains(t, err, "ReadOnly")
		}
		st, err := mssql.Open("sqlserver://host?database=d&ApplicationIntent=ReadOnly", mssql.Config{})
		require.NoError(t, err)
		require.NoError(t, st.Close())
	})
	bubble(t, "a refused login, an unknown host, a closed store", func(t *testing.T) {
		sim := server(t)
		sim.Node.AddUser("u", "another")
		for _, dsn := range []string{sim.DSNFor("u", "S3cret!"), "sqlserver://u:S3cret!@192.0.2.1:9?database=d"} {
			st, err := mssql.OpenSim(dsn, mssql.Config{})
			require.NoError(t, err)
			_, err = st.Get(t.Context(), "job")
			require.Error(t, err)
			assert.NotContains(t, err.Error(), "S3cret")
			require.NoError(t, st.Close())
			require.NoError(t, st.Close())
			_, err = st.Get(t.Context(), "job")
			require.ErrorIs(t, err, store.ErrInvalid)
			assert.ErrorContains(t, err, "closed")
		}
	})
}

func TestTemporaryTableIsRefused(t *testing.T) {
	for _, name := range []string{"#leases", "##leases"} {
		_, err := mssql.Schema(mssql.Config{Table: name})
		require.ErrorIs(t, err, store.ErrInvalid)
	}
}
