package mssql_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// The simulated server cannot lock a whole table.
func TestSituations(t *testing.T) {
	situations.Test(t, situations.Server{
		Blocks: map[string]situations.Block{"a row": {Statements: "UPDATE lease.Leases SET Metadata = NULL WHERE LeaseName = N'job'", Remedy: "roll it back"}},
		Run: func(t *testing.T, name string, f func(*testing.T, situations.Site)) {
			bubble(t, name, func(t *testing.T) { f(t, newSite(t)) })
		},
	})
}

func TestFleet(t *testing.T) {
	for name, open := range map[string]func(*testing.T, *mssqlsim.Server) *mssql.Store{
		"own pools": func(t *testing.T, sim *mssqlsim.Server) *mssql.Store { return open(t, sim) },
		"the application's pools": func(t *testing.T, sim *mssqlsim.Server) *mssql.Store {
			db := database(t, sim)
			db.SetMaxIdleConns(1) // the application decides what its pool keeps
			st, err := mssql.New(db, mssql.Config{})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, st.Close()) })
			return st
		},
	} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			require.NoError(t, ready(t, sim).Close())
			app := database(t, sim)
			app.SetMaxIdleConns(0)
			exec(t, app, "CREATE TABLE dbo.Pay (Id INT NOT NULL PRIMARY KEY); INSERT INTO dbo.Pay (Id) VALUES (1)")
			situations.Fleet{
				Open:     func() situations.Store { return open(t, sim) },
				Network:  networkOf(sim),
				Sessions: func() int { return int(sim.Wire.Stats().Open) },
				Bystander: func() error {
					_, err := app.ExecContext(t.Context(), "DELETE FROM dbo.Pay; INSERT INTO dbo.Pay (Id) VALUES (1)")
					return err
				},
				StallCommits: func() func() { return sim.Node.Gate(engine.BeforeCommit, engine.Match{}).Open },
				Restart:      func() { sim.Disconnect(tds.RST) },
				FakeTime:     true,
			}.Test(t)
		})
	}
}

func newSite(t *testing.T) situations.Site {
	sim := server(t)
	require.NoError(t, ready(t, sim).Close())
	db := database(t, sim)
	exec(t, db, "CREATE TABLE dbo.Pay (Id INT NOT NULL PRIMARY KEY)")
	hold := func(statement string) string {
		tx := begin(t, db, sql.LevelReadCommitted)
		t.Cleanup(func() { _ = tx.Rollback() })
		var id int
		require.NoError(t, tx.QueryRowContext(t.Context(), statement+"; SELECT @@SPID").Scan(&id))
		return fmt.Sprint("KILL ", id)
	}
	return situations.Site{
		Open:       func() situations.Store { return open(t, sim) },
		OpenRemote: func() (situations.Store, situations.Network) { return mssql.KeepSurplus(open(t, sim)), networkOf(sim) },
		OpenIdle: func(maxIdle time.Duration) situations.Store {
			s := open(t, sim)
			mssql.SetMaxIdle(s, maxIdle)
			return s
		},
		OpenUnknownUser: func() situations.Store {
			refuseLogins(sim)
			return open(t, sim)
		},
		Settle:   func(s situations.Store) { mssql.Settle(s.(*mssql.Store)) },
		FakeTime: true,
		Backdate: func(name string, by time.Duration) {
			exec(t, db, "UPDATE lease.Leases SET AcquiredAtUtc = DATEADD(second, @p1, AcquiredAtUtc), ExpiresAtUtc = DATEADD(second, @p1, ExpiresAtUtc) WHERE LeaseName = @p2",
				-int(by.Seconds()), name)
		},
		Connections: func() int { return int(sim.Wire.Stats().Open) - db.Stats().OpenConnections },
		Cut: func() int { // the protocol has no logout
			stats := sim.Wire.Stats()
			return int(stats.Attentions + stats.Accepted - stats.Logins)
		},
		Bystander: func() string { return hold("INSERT INTO dbo.Pay (Id) VALUES (1)") },
		Hold:      hold,
	}
}

func networkOf(sim *mssqlsim.Server) situations.Network {
	inject := func(place tds.Place, effect tds.Effect) func() {
		return sim.Wire.Inject(tds.Fault{Place: place, Effect: effect}).Off
	}
	return situations.Network{
		Refuse: func() func() { return inject(tds.AtAccept, tds.Close(tds.RST)) },
		Stall:  func() func() { return inject(tds.AtWire, tds.Silence()) },
		Forget: func() func() { return drop(sim).Off },
	}
}
