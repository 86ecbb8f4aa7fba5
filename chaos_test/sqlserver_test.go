package chaos

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// sqlServer is a simulated SQL Server, used with the real driver. It runs in real time.
type sqlServer struct {
	wires
	sim    *mssqlsim.Server
	stores []*mssql.Store
	admin  *mssql.Store  // used by the operator
	db     *sql.DB       // for sessions that lock rows
	step   time.Duration // of the clock
}

// realTimeProfile is a profile with large margins, because timers are late on a busy machine.
func realTimeProfile() profile {
	p := defaultProfile()
	p.duration, p.quiet, p.breaks = 5*time.Second, 150*time.Millisecond, 2*time.Second
	if *durationFlag != 0 {
		p.duration = *durationFlag
	}
	p.ttls = []time.Duration{800 * time.Millisecond, 1500 * time.Millisecond}
	p.moment = 10 * time.Second
	p.margin = func(ttl time.Duration) time.Duration { return ttl / 3 }
	p.open = history.Mutex(mutex.Config{TTL: 1500 * time.Millisecond, Renew: 400 * time.Millisecond, Margin: 500 * time.Millisecond})
	return p
}

func newSQLServer(t *testing.T, clients int) *sqlServer {
	s := &sqlServer{sim: mssqlsim.New(mssqlsim.Options{})}
	s.servers = []*mssqlsim.Server{s.sim}
	open := func(app string) *mssql.Store {
		st, err := mssql.Open(s.sim.DSN("app name="+app), mssql.Config{})
		require.NoError(t, err)
		require.NoError(t, st.EnsureSchema(t.Context()))
		return st
	}
	for i := range clients {
		s.stores = append(s.stores, open(app(i)))
	}
	s.admin = open("operator")
	s.openBooks(t, clients, s.sim.DSN)
	var err error
	s.db, err = sql.Open("sqlserver", s.sim.DSN("app name=other"))
	require.NoError(t, err)
	return s
}

// newCoarseSQLServer returns a server with those documented behaviors that the simulator does not have by default.
func newCoarseSQLServer(t *testing.T, p profile, _ uint64) topology {
	s := newSQLServer(t, p.clients)
	s.step = engine.WindowsClockStep
	s.sim.Node.SetClockStep(s.step)
	s.sim.Node.SetOptimizedLocking(true)
	s.sim.Node.SetScanSmallTables(true)
	return s
}

func (s *sqlServer) store(i int) store.Store { return s.stores[i] }

func (s *sqlServer) inspector() store.Inspector { return s.admin }

// longest is how long a statement can be delayed before it is executed: first by a fault, then by a locked row.
const longest = 1500 * time.Millisecond

func (s *sqlServer) limits() limits {
	return limits{
		late: 2 * longest, timers: time.Second,
		clock: check.Clock{Skew: skew + 20*time.Millisecond + s.step, Grain: 2*time.Millisecond + s.step},
	}
}

func (s *sqlServer) faults() []fault {
	leases := engine.Match{Contains: "[Leases]"}
	return append(s.wires.faults(),
		fault{
			name: "restart", resource: network, longest: 400 * time.Millisecond,
			begin: func(*rand.Rand, int) func() {
				s.sim.Wire.Refuse()
				s.sim.Disconnect(tds.RST)
				s.tally.add("restart", 1)
				return s.sim.Wire.Listen
			},
			hits: s.tally.of("restart"),
		},
		fault{
			name: "clock ahead", resource: network, longest: longest,
			begin: func(*rand.Rand, int) func() {
				s.sim.Node.Step(skew)
				s.tally.add("clock ahead", 1)
				return func() { s.sim.Node.Step(-skew) }
			},
			hits: s.tally.of("clock ahead"),
		},
		s.delay("row versions delayed", engine.RowVersionDrawn, leases),
		s.delay("responses read long after the commit", engine.AfterCommit, engine.Match{}),
		rowLocked(&s.tally, s.db, "[lease].[Leases]", 100*time.Millisecond),
	)
}

// delay returns a fault that holds statements at a point.
func (s *sqlServer) delay(name string, point engine.Point, match engine.Match) fault {
	return fault{
		name: name, resource: network, longest: 200 * time.Millisecond, hits: s.tally.of(name),
		begin: func(*rand.Rand, int) func() {
			gate := s.sim.Node.Gate(point, match)
			return func() {
				s.tally.add(name, len(gate.Arrived()))
				gate.Open()
			}
		},
	}
}

// rowLocked returns a fault in which another session locks a row in a long transaction, if it gets the lock soon.
func rowLocked(t *tally, db *sql.DB, table string, within time.Duration) fault {
	const name = "row locked"
	return fault{
		name: name, resource: network, longest: 600 * time.Millisecond, hits: t.of(name),
		begin: func(rng *rand.Rand, _ int) func() {
			ctx, cancel := context.WithTimeout(context.Background(), within)
			defer cancel()
			tx, err := db.BeginTx(context.WithoutCancel(ctx), nil)
			if err != nil {
				return func() {}
			}
			result, err := tx.ExecContext(ctx, "UPDATE "+table+" SET Metadata = Metadata WHERE LeaseName = @p1", fmt.Sprintf("lock-%d", rng.IntN(2)))
			if err == nil {
				n, _ := result.RowsAffected()
				t.add(name, int(n))
			}
			return func() { _ = tx.Rollback() }
		},
	}
}

func (s *sqlServer) settle() {}

func (s *sqlServer) close() {
	for _, st := range append(s.stores, s.admin) {
		_ = st.Close()
	}
	_ = s.db.Close()
	s.sim.Close()
}
