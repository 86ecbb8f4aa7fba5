package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// setups lists healthy and broken databases. Each broken one is checked again after its repair.
var setups = []struct {
	name  string
	start func(*testing.T) *setup
	line  string // a pattern for one line of the report
}{
	{"SQLite", sqliteSetup, `ok +break`},
	{"SQLite with a trigger that refuses rows", sqliteWithTrigger, `problem +grant`},

	{"PostgreSQL through a pooler in transaction mode", postgresPooled("transaction"), `ok +fence`},
	{"PostgreSQL through a pooler in statement mode", postgresPooled("statement"), `advice +fence`},
	{"PostgreSQL with a host that is down", postgresWithDeadHost, `advice +host`},
	{"PostgreSQL with a replica that is behind", postgresWithPausedReplica, `problem +replication`},
	{"PostgreSQL without its synchronous standby", postgresWithoutStandby, `problem +quorum`},
	{"PostgreSQL with only an asynchronous standby", postgresWithOtherStandby, `problem +grant`},

	{"MySQL", mysqlSetup, `ok +break`},
	{"MySQL without the permission to insert", mysqlWithoutInsert, `problem +permissions`},
	{"MySQL with a replica that is behind", mysqlWithStalledReplica, `problem +replication`},

	{"SQL Server with a replica that lags a little", sqlServerWithSlowReplica, `ok +replication`},
	{"SQL Server with a replica that is behind", sqlServerWithSuspendedReplica, `problem +replication`},
	{"SQL Server without its required secondary", sqlServerWithoutSecondary, `problem `},
}

func TestDoctorAgreesWithALock(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	for _, c := range setups {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := c.start(t)

			if s.repair == nil {
				assert.Regexp(t, "(?m)^"+c.line, requireBothPass(t, s))
				return
			}

			code, report := s.tool(t, "doctor")
			assert.Equal(t, codeMisconfigured, code, report)
			assert.Regexp(t, "(?m)^"+c.line, report)
			assert.True(t, strings.HasSuffix(report, "locks are not proven to work.\n"), report)

			code, said := s.tool(t, "run", "broken", "--wait", "2s", "--", "true")
			require.NotZero(t, code, "a lock works: %s", said)

			s.repair()
			code, said = s.tool(t, "run", "repaired", "--wait", "1m", "--", "true")
			require.Zero(t, code, said)
			requireBothPass(t, s)
		})
	}
}

// requireBothPass checks that doctor proves that locks work, and that they do. It returns the report.
func requireBothPass(t *testing.T, s *setup) string {
	t.Helper()
	code, report := s.tool(t, "doctor")
	require.Zero(t, code, report)
	assert.NotContains(t, report, "not proven")

	code, said := s.tool(t, "run", "healthy", "--wait", "1m", "--", "true")
	require.Zero(t, code, said)
	return report
}

func TestDoctorLeavesTheTableAsItWas(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *setup{
		"SQLite":     sqliteSetup,
		"PostgreSQL": postgresSetup,
		"MySQL":      mysqlSetup,
		"SQL Server": sqlServerSetup,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			code, said := s.tool(t, "acquire", "expired", "--for", "1h")
			require.Zero(t, code, said)
			s.exec(t, "UPDATE "+s.table+" SET "+s.expire)

			code, report := s.tool(t, "doctor")
			require.Zero(t, code, report)

			assert.Equal(t, []string{"expired"}, s.names(t))
		})
	}
}

// The stores fall back to single renewals, but that does not scale to many locks. Package mssql has the same test.
func TestDoctorReportsARefusedBatchOfRenewals(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	check := func(t *testing.T, s *setup, trigger string) {
		s.exec(t, trigger)
		code, report := s.tool(t, "doctor")
		assert.Equal(t, codeMisconfigured, code)
		assert.Regexp(t, `(?m)^problem +renewal .*one at a time`, report)
	}

	t.Run("PostgreSQL", func(t *testing.T) {
		check(t, postgresSetup(t), `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF (SELECT count(*) FROM changed) > 1 THEN RAISE 'one at a time'; END IF;
				RETURN NULL;
			END $$;
			CREATE TRIGGER refuses AFTER UPDATE ON leasehold.leases REFERENCING NEW TABLE AS changed
			EXECUTE FUNCTION refuse()`)
	})

	t.Run("MySQL", func(t *testing.T) { // NOW is the same for all rows of a statement
		check(t, mysqlSetup(t), `CREATE TRIGGER refuses BEFORE UPDATE ON leasehold_leases FOR EACH ROW BEGIN
				IF @previous_row = NOW(6) THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'one at a time'; END IF;
				SET @previous_row = NOW(6);
			END`)
	})
}
