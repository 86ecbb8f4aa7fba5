package mssql_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/mssql"
)

var (
	slowSeeds = flag.Int("slow.seeds", 1, "the number of schedules that TestSlowServer runs")
	slowFor   = flag.Duration("slow.duration", time.Minute, "how long each of them lasts, in fake time")
)

// On a cold server, the first statement on each connection takes longer than the lease.
func TestColdServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		ready(t, sim)
		sim.SetPace(mssqlsim.Cold)
		locks := client(t, open(t, sim), brief)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		g, err := locks.Lock(ctx, "job")
		require.NoError(t, err)
		_ = g.Unlock()
	})
}

// TestSlowServer holds many locks while the server stalls, is slow on new connections, and runs few statements at a
// time. No lock is lost if the trust left at a renewal is enough for two of the longest round trips.
func TestSlowServer(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*slowSeeds) {
		for _, ttl := range []time.Duration{15 * time.Second, 30 * time.Second} {
			for _, n := range []int{20, pace.ExhaustiveOrQuick(500, 60)} {
				bubble(t, fmt.Sprintf("seed %d, %d locks with a TTL of %v", seed, n, ttl), func(t *testing.T) {
					locks := &slowLocks{
						sim: server(t), held: make([]*mutex.Guard, n),
						random: rand.New(rand.NewPCG(seed, uint64(n))), longest: min(ttl*8/30, 5*time.Second), // half of L − M − 1.1 R
					}
					locks.client = client(t, ready(t, locks.sim), mutex.Config{TTL: ttl})
					locks.run(t)
				})
			}
		}
	}
}

// slowLocks are locks on a separate server.
type slowLocks struct {
	sim     *mssqlsim.Server
	client  *mutex.Client
	held    []*mutex.Guard
	random  *rand.Rand
	longest time.Duration // the longest stall
}

// each calls a function for all locks, a few at a time.
func (l *slowLocks) each(f func(i int)) {
	var wait sync.WaitGroup
	const workers = 8
	for first := range workers {
		wait.Go(func() {
			for i := first; i < len(l.held); i += workers {
				f(i)
			}
		})
	}
	wait.Wait()
}

func (l *slowLocks) run(t *testing.T) {
	l.each(func(i int) {
		g, err := l.client.Lock(t.Context(), fmt.Sprint("job ", i))
		assert.NoError(t, err)
		l.held[i] = g
	})
	renewals := l.sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "SET RenewedAtUtc"}, Place: tds.AtRequest})
	speed := mssqlsim.Cold
	speed.Workers, speed.Request = 2, 50*time.Millisecond
	l.sim.SetPace(speed)
	ctx, cancel := context.WithTimeout(t.Context(), *slowFor)
	defer cancel()
	stalls, length := 0, l.longest
	for ctx.Err() == nil {
		if length > l.longest/2 { // at the worst time
			_ = renewals.Reached(ctx, renewals.Count()+1)
		}
		s := l.sim.Wire.Inject(tds.Fault{Place: tds.AtWire, Effect: tds.Silence()})
		pause(ctx, length)
		s.Off()
		stalls++
		pause(ctx, time.Second+l.random.N(2*time.Second)) // the server can finish pending statements
		length = time.Second + l.random.N(l.longest-time.Second)
	}
	l.sim.SetPace(mssqlsim.Pace{})
	var lost atomic.Int64
	l.each(func(i int) {
		if err := l.held[i].Unlock(); err != nil && lost.Add(1) == 1 {
			t.Log(err)
		}
	})
	t.Logf("%d stalls of up to %v, %d renewals", stalls, l.longest, renewals.Count())
	assert.Zero(t, lost.Load(), "locks were lost")
}

// In these tests, a firewall silently drops all existing connections.
func TestSilentConnections(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(t *testing.T, sim *mssqlsim.Server) *mssql.Store{"own pool": warm, "the application's pool": warmBatched} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			locks := client(t, open(t, sim), mutex.Config{TTL: 9 * time.Second, Renew: time.Second})
			g, err := locks.Lock(t.Context(), "job")
			require.NoError(t, err)
			require.GreaterOrEqual(t, sim.Wire.Stats().Open, int64(4))
			defer drop(sim).Off()
			time.Sleep(10 * time.Second)
			assert.NoError(t, g.Err(), "the lock is renewed on a new connection")
			assert.NoError(t, g.Unlock())
		})
		bubble(t, name+", before an Unlock", func(t *testing.T) {
			sim := server(t)
			locks := client(t, open(t, sim), mutex.Config{})
			g, err := locks.Lock(t.Context(), "job")
			require.NoError(t, err)
			defer drop(sim).Off()
			assert.NoError(t, g.Unlock(), "the third attempt has a new connection")
			time.Sleep(time.Minute) // until the driver has given up the others
		})
		bubble(t, name+", nothing is held", func(t *testing.T) {
			sim := server(t)
			locks := client(t, open(t, sim), mutex.Config{})
			defer drop(sim).Off()
			began := time.Now()
			g, err := locks.Lock(t.Context(), "job")
			require.NoError(t, err)
			assert.Less(t, time.Since(began), 20*time.Second, "only the first connection costs time")
			assert.NoError(t, g.Unlock())
			time.Sleep(time.Minute) // until the driver has given up the first one
		})
	}
}

func TestStatementsOnDeadConnectionsDoNotBlockOtherNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		locks := client(t, warm(t, sim), mutex.Config{})
		noWork := func(context.Context) error { return nil }
		defer drop(sim).Off()
		var callers sync.WaitGroup
		for _, name := range []string{"first", "second"} { // two statements may be in flight
			callers.Go(func() { assert.NoError(t, locks.Do(t.Context(), name, noWork)) })
			synctest.Wait()
		}
		time.Sleep(time.Second)

		assert.NoError(t, locks.Do(t.Context(), "third", noWork, mutex.WithWait(time.Second)))
		callers.Wait()
		time.Sleep(time.Minute) // until the driver has given up the dead connections
	})
}

// drop makes all connections silent that are open now.
func drop(sim *mssqlsim.Server) *tds.Switch {
	newest := tds.ConnID(sim.Wire.Stats().Accepted)
	return sim.Wire.Inject(tds.Fault{
		Match: tds.Match{Func: func(s tds.Subject) bool { return s.Conn <= newest }},
		Place: tds.AtWire, Effect: tds.Silence(),
	})
}

// warm opens a store with several idle connections.
func warm(t *testing.T, sim *mssqlsim.Server) *mssql.Store {
	st := ready(t, sim)
	defer sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "FROM [lease]"}, Place: tds.AtReply, Effect: tds.Delay(time.Millisecond)}).Off()
	atOnce(64, func(int) { _, _ = st.Get(t.Context(), "warm") })
	require.GreaterOrEqual(t, mssql.Connections(st), 4)
	return st
}

// warmBatched does the same with a pool of the application.
func warmBatched(t *testing.T, sim *mssqlsim.Server) *mssql.Store {
	db := database(t, sim)
	db.SetMaxIdleConns(10)
	st, err := mssql.New(db, mssql.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	require.NoError(t, st.EnsureSchema(t.Context()))
	var idle [10]interface{ Close() error }
	for n := range idle {
		idle[n], err = db.Conn(t.Context())
		require.NoError(t, err)
	}
	for _, conn := range idle {
		require.NoError(t, conn.Close())
	}
	return st
}
