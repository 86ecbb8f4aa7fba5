package mssql_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// findings returns a store's findings by check. Each problem must have a remedy.
func findings(t *testing.T, s *mssql.Store) map[string]store.Finding {
	t.Helper()
	byCheck := map[string]store.Finding{}
	for _, f := range s.DiagnoseReadOnly(t.Context()) {
		assert.NotContains(t, byCheck, f.Check)
		assert.NotEmpty(t, f.Found)
		assert.False(t, f.Problem && f.Remedy == "", "%+v", f)
		byCheck[f.Check] = f
	}
	return byCheck
}

func TestDiagnoseChecksTheConnection(t *testing.T) {
	t.Parallel()
	t.Run("a healthy server", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		s := ready(t, sim)
		before := sim.Node.Work().Commits
		found := findings(t, s)
		assert.Equal(t, before, sim.Node.Work().Commits, "DiagnoseReadOnly must not change the database")
		for _, check := range []string{"connection", "encryption", "table", "permissions", "compatibility level", "delayed durability", "isolation", "collation", "round trip", "replicas"} {
			assert.Contains(t, found, check)
			assert.False(t, found[check].Problem, "%+v", found[check])
		}
		assert.Contains(t, found["connection"].Found, "database "+sim.Node.Database())
		assert.Equal(t, "this login has all that locks need", found["permissions"].Found)
		assert.Equal(t, "requests are not encrypted", found["encryption"].Found)
		for l, err := range s.List(t.Context(), "") {
			require.Fail(t, "Diagnose has left a row", "%v %v", l, err)
		}
	})

	t.Run("encryption", func(t *testing.T) {
		t.Parallel()
		sim := simulated(t, mssqlsim.Options{Wire: tds.Options{Encryption: tds.EncryptionRequired}})
		f := findings(t, ready(t, sim, "encrypt=true", "TrustServerCertificate=true"))["encryption"]
		assert.Equal(t, store.Finding{Check: "encryption", Found: "requests are encrypted"}, f)

		loopback := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{Encryption: tds.EncryptionRequired}})
		forced, err := mssql.Open(withoutMode(loopback), mssql.Config{})
		require.NoError(t, err)
		defer forced.Close()
		assert.Contains(t, findings(t, forced)["encryption"].Found, "certificate is not checked")

		local, err := mssql.Open(simtest.Run(t, mssqlsim.Options{}).DSN(), mssql.Config{})
		require.NoError(t, err)
		defer local.Close()
		assert.Equal(t, store.Finding{Check: "encryption", Found: "the connection stays on this machine"}, findings(t, local)["encryption"])
	})

	t.Run("a server that does not respond", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		s := open(t, sim)
		sim.Close()
		found := findings(t, s)
		require.Len(t, found, 1)
		assert.True(t, found["connection"].Problem)
	})

	t.Run("a refused login", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		s, err := mssql.OpenSim(sim.DSNFor("app", "S3cret!"), mssql.Config{})
		require.NoError(t, err)
		defer s.Close()
		sim.Node.AddUser("app", "another")
		found := findings(t, s)
		require.Len(t, found, 1)
		assert.Contains(t, found["connection"].Remedy, "password")
		assert.NotContains(t, found["connection"].Found+found["connection"].Remedy, "S3cret!")
	})
}

func TestDiagnoseChecksTheTable(t *testing.T) {
	t.Parallel()
	t.Run("no table", func(t *testing.T) {
		t.Parallel()
		found := findings(t, open(t, server(t)))
		assert.True(t, found["table"].Problem)
		assert.NotContains(t, found, "permissions")
		assert.Contains(t, found, "compatibility level", "the other checks still run")
	})

	t.Run("a wrong table", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		exec(t, database(t, sim), "CREATE SCHEMA lease")
		exec(t, database(t, sim), "CREATE TABLE lease.Leases (LeaseName NVARCHAR(100) NOT NULL PRIMARY KEY)")
		f := findings(t, open(t, sim))["table"]
		assert.True(t, f.Problem)
		assert.Contains(t, f.Found, "column LeaseName holds 100 characters, not 200; column OwnerInstanceId is missing")
	})

	bubble(t, "a table with a history works, but grows", func(t *testing.T) {
		sim := variant(t, tableKey, nil, "ValidFrom DATETIME2(7) GENERATED ALWAYS AS ROW START NOT NULL")
		f := findings(t, ready(t, sim))["table"]
		assert.False(t, f.Problem)
		assert.Contains(t, f.Found, "every renewal")
	})

	bubble(t, "a name that is too long to ask for its permissions", func(t *testing.T) {
		s, err := mssql.OpenSim(server(t).DSN(), mssql.Config{Table: strings.Repeat("x", 128)})
		require.NoError(t, err)
		defer s.Close()
		require.NoError(t, s.EnsureSchema(t.Context()))
		assert.Contains(t, findings(t, s)["permissions"].Found, "not checked")
	})

	t.Run("permissions", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		ready(t, sim)
		db := database(t, sim)
		require.NoError(t, db.Ping())
		sim.Node.AddOwner("sa", mssqlsim.Password)
		sim.Node.AddUser("app", "S3cret!")
		exec(t, db, "GRANT SELECT, UPDATE ON lease.Leases TO app")
		s, err := mssql.OpenSim(sim.DSNFor("app", "S3cret!"), mssql.Config{})
		require.NoError(t, err)
		defer s.Close()
		assert.Contains(t, findings(t, s)["connections"].Found, "VIEW SERVER STATE")
		assert.Contains(t, findings(t, open(t, sim))["connections"].Found, "of 32767 are free")
		assert.Contains(t, fmt.Sprint(s.Diagnose(t.Context())), "not tried, because of the problems")
		f := findings(t, s)["permissions"]
		assert.True(t, f.Problem)
		assert.Equal(t, "this login lacks INSERT, DELETE on [lease].[Leases]", f.Found)
	})

	t.Run("settings of the database", func(t *testing.T) {
		t.Parallel()
		sim := server(t)
		s := ready(t, sim)
		sim.Node.SetRCSI(true)
		assert.Equal(t, "READ_COMMITTED_SNAPSHOT is on", findings(t, s)["isolation"].Found)
		sim.Node.SetRCSI(false)
		sim.Node.SetDelayedDurability("FORCED")
		found := findings(t, s)
		assert.Contains(t, found["isolation"].Found, "off")
		assert.True(t, found["delayed durability"].Problem)
	})
}

func TestDiagnoseChecksTheReplicas(t *testing.T) {
	t.Parallel()
	bubble(t, "a secondary that cannot be read", func(t *testing.T) {
		g := simulatedGroup(t, mssqlsim.GroupOptions{Nodes: []mssqlsim.NodeOptions{{Name: "a"}, {Name: "b", Readable: mssqlsim.NotReadable}}})
		s, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.NodeDSN("b", "ApplicationIntent=ReadOnly")}})
		require.NoError(t, err)
		defer s.Close()
		assert.Contains(t, fmt.Sprint(findings(t, s)), "ALLOW_CONNECTIONS = READ_ONLY")
		for _, class := range []error{store.ErrUnavailable, store.ErrMisconfigured} {
			time.Sleep(90 * time.Second)
			_, err = s.Confirm(t.Context(), []store.Lease{{Name: "job", Owner: "me/1"}})
			assert.ErrorIs(t, err, class)
		}
	})

	t.Run("replicas", func(t *testing.T) {
		t.Parallel()
		g, s := confirming(t)
		find := func(s *mssql.Store) (list []store.Finding) {
			for _, f := range s.DiagnoseReadOnly(t.Context()) {
				if f.Check == "replicas" || len(f.Check) > len("replica ") && f.Check[:len("replica ")] == "replica " {
					list = append(list, f)
				}
			}
			return list
		}
		found := find(s)
		require.Len(t, found, 2)
		assert.Contains(t, found[0].Found, "a, primary, responds in")
		assert.Contains(t, found[1].Found, "b, secondary, responds in")
		assert.Empty(t, found[1].Remedy)

		g.Node("b").Node.Step(time.Hour)
		assert.Contains(t, find(s)[1].Remedy, "clocks")
		g.Down("b")
		found = find(s)
		require.Len(t, found, 3)
		assert.True(t, found[1].Problem, "the replica does not respond")
		assert.True(t, found[2].Problem, "no secondary responds")

		twice, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.NodeDSN("a"), g.DSN()}})
		require.NoError(t, err)
		defer twice.Close()
		found = find(twice)
		require.Len(t, found, 3)
		assert.True(t, found[1].Problem)
		assert.Contains(t, found[1].Found, "it is the same server as")
	})
}

func TestDiagnosePromisesASafeFailoverOnlyToListedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := confirming(t)
		assert.Contains(t, findings(t, s)["topology"].Found, "a failover to a listed node loses none")
	})
}

func TestDiagnoseWarnsOfAGroupWithoutReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Empty(t, findings(t, ready(t, server(t)))["replicas"].Remedy)
		g, _ := confirming(t)
		st, err := mssql.OpenSim(g.DSN(), mssql.Config{})
		require.NoError(t, err)
		defer st.Close()
		assert.NotContains(t, findings(t, st)["topology"].Found, "two processes", "the commit mode is unknown")
		f := findings(t, st)["replicas"]
		assert.Contains(t, f.Found, "availability group")
		assert.Contains(t, f.Remedy, "--replica")
	})
}
