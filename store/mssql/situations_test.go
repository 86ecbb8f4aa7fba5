package mssql_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/dial"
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
	bubble(t, "own pools", func(t *testing.T) { newFleet(t, 1).Test(t, situations.Pool{}) })
	bubble(t, "the application's pools", func(t *testing.T) { newFleet(t, 1).Test(t, situations.Pool{Borrowed: true}) })
}

func TestRecovery(t *testing.T) {
	for _, cell := range situations.Table() {
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newFleet(t, 16).Recover(t, cell) })
		})
	}
}

func TestHealthDoesNotWaitForTheReleasesOfLostLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newFleet(t, 1)
		fleet.Proxy.Delay(30*time.Millisecond, 30*time.Millisecond)
		st := fleet.Open(situations.Pool{MaxConns: 10})
		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(t.Context())

		var releases sync.WaitGroup
		defer releases.Wait()
		releaseLost := func() {
			claims := make([]store.Claim, 100)
			for i := range claims {
				claims[i] = store.Claim{Name: fmt.Sprint("order/", i), Owner: "a"}
			}
			_, err := st.Release(t.Context(), claims)
			assert.NoError(t, err)
		}

		releases.Go(releaseLost)
		time.Sleep(time.Second) // these are now being retried one by one
		releases.Go(releaseLost)
		synctest.Wait() // the health check joins their batch

		assert.NoError(t, locks.Health(t.Context()).Store)
	})
}

// newFleet starts a server. maxIdle is how many connections each pool of the application keeps.
func newFleet(t *testing.T, maxIdle int) situations.Fleet {
	sim := server(t)
	require.NoError(t, ready(t, sim).Close())
	app := database(t, sim)
	exec(t, app, "CREATE TABLE dbo.Pay (Id INT NOT NULL PRIMARY KEY); INSERT INTO dbo.Pay (Id) VALUES (1)")
	bystander := database(t, sim)
	bystander.SetMaxIdleConns(0)

	direct := sim.Wire.Addr().String()
	network := proxy.Serve(mssql.Network.Listen(), func() (net.Conn, error) {
		return mssql.Network.DialContext(context.Background(), "tcp", direct)
	})
	t.Cleanup(network.Close)
	remote := strings.Replace(sim.DSN(), direct, network.Address(), 1)

	open := func(pool situations.Pool) (*mssql.Store, error) {
		cfg := mssql.Config{MaxConns: pool.MaxConns}
		if !pool.Borrowed {
			return mssql.OpenSim(remote, cfg)
		}
		db := databaseAt(t, remote)
		db.SetMaxIdleConns(maxIdle)
		return mssql.New(db, cfg)
	}
	return situations.Fleet{
		Open: func(pool situations.Pool) situations.Store {
			st, err := open(pool)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, st.Close()) })
			return st
		},
		Proxy:     network,
		DB:        app,
		KeepAlive: dial.DeadAfter,
		Sessions: func() int {
			synctest.Wait() // so that both counts are of the same moment
			return int(sim.Wire.Stats().Open) - app.Stats().OpenConnections
		},
		Bystander: func() error {
			_, err := bystander.ExecContext(t.Context(), "DELETE FROM dbo.Pay; INSERT INTO dbo.Pay (Id) VALUES (1)")
			return err
		},
		StallCommits: func() func() { return sim.Node.Gate(engine.BeforeCommit, engine.Match{}).Open },
		Restart:      func() { sim.Disconnect(tds.RST) },
		FakeTime:     true,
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
