package chaos

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// cluster is three real servers that survive the loss of any one.
type cluster struct {
	open    func(first int) store.Store // its connection string lists all nodes, beginning with this one
	ledger  *ledger
	outages []outage
}

// outage is the loss of one node. begin returns when the other nodes commit again.
type outage struct {
	name  string
	begin func() survival
}

// survival is a cluster that works without one node.
type survival struct {
	since time.Time
	heal  func() // brings the node back
}

var clusters = []struct {
	name  string
	start func(testing.TB) cluster
}{{"PostgreSQL quorum", startQuorum}, {"Galera or several primaries", startWriters}, {"group with one primary", startGroup}}

// TestCluster takes one node after another away from clients that each prefer a different node. The locks that are held
// all the time are renewed often, but their TTL is so long that a busy machine cannot use it up.
func TestCluster(t *testing.T) {
	for _, c := range clusters {
		t.Run(c.name, func(t *testing.T) {
			h, _, lost := outlive(t, c.start(t), mutex.Config{TTL: time.Hour, Renew: time.Second}, time.Hour)
			assert.Zero(t, lost)
			report(t, "see .ci/clusters", h, append(check.Overlaps(h, 0, check.Stalls(h)...), check.TokensGrow(h)...))
		})
	}
}

// BenchmarkCluster is TestCluster with default locks. It reports how many were lost, and the longest time from a cluster's
// first commit after an outage until each client has got a lock. Run it with -benchtime 1x.
func BenchmarkCluster(b *testing.B) {
	for _, c := range clusters {
		b.Run(c.name, func(b *testing.B) {
			h, resumed, lost := outlive(b, c.start(b), mutex.Config{}, 30*time.Second)
			require.Empty(b, append(check.Overlaps(h, 0), check.TokensGrow(h)...))
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(resumed.Seconds(), "s-to-resume")
			b.ReportMetric(float64(lost), "lost")
		})
	}
}

const (
	clusterGrants = 10_000
	clusterNames  = 200             // for which all clients compete
	contendedTTL  = 3 * time.Second // shorter than most outages, so those end with takeovers
	never         = 3 * time.Minute
)

// clusterRun is the clients of a cluster.
type clusterRun struct {
	rec     *history.Recorder
	grants  atomic.Int64              // of the contended names
	healing atomic.Pointer[time.Time] // since when a node is coming back
	granted [6]atomic.Int64           // when each holder and each competing client last got a lock, in Unix nanoseconds
	slowest [3]time.Duration          // the longest wait of each holder for a free name; read it after the run
}

// outlive runs all outages of a cluster, and then continues until there have been enough grants. Each client holds one
// lock with cfg and ttl all the time. outlive returns the history, the longest time until grants resumed, and how many
// of those locks were lost.
func outlive(t testing.TB, c cluster, cfg mutex.Config, ttl time.Duration) (_ history.History, resumed time.Duration, lost int) {
	start := time.Now()
	r := &clusterRun{rec: history.NewRecorder(func() time.Duration { return time.Since(start) }, nil)}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer stop() // a failure does not wait for the clients: some may hang on a frozen node until the cluster is removed
	all.Go(func() { r.rec.Pulse(ctx, "") })
	var kept []*history.Guard
	var clients []*history.Client
	for i := range 3 {
		st := c.open(i)
		holder, err := history.NewClient(r.rec, fmt.Sprint("holder", i), st, history.Mutex(cfg))
		require.NoError(t, err)
		client, err := history.NewClient(r.rec, fmt.Sprint("c", i), st, history.Mutex(mutex.Config{}))
		require.NoError(t, err)
		g, err := holder.Lock(t.Context(), fmt.Sprint("kept-", i), ttl, never)
		require.NoError(t, err)
		kept, clients = append(kept, g), append(clients, holder, client)
		all.Go(func() { r.takeFreeNames(ctx, i, holder) })
		all.Go(func() { r.keepBooks(ctx, i, client, c.ledger) })
		for worker := range 32 { // enough for their statements to be batched
			all.Go(func() { r.compete(ctx, 3+i, client, worker, rand.New(rand.NewPCG(uint64(i), uint64(worker)))) })
		}
	}
	for _, o := range c.outages {
		r.awaitAllClients(t, time.Now())
		began := time.Now()
		s := o.begin()
		stood, took := s.since.Sub(began), r.awaitAllClients(t, s.since)
		t.Logf("%s: the cluster committed after %.1f s, and each client had a new lock %.1f s later", o.name, stood.Seconds(), took.Seconds())
		resumed = max(resumed, took)
		r.healing.Store(new(time.Now()))
		s.heal()
		t.Logf("the node was back after %.0f s", time.Since(*r.healing.Swap(nil)).Seconds())
	}
	for r.grants.Load() < clusterGrants {
		r.awaitAllClients(t, time.Now())
	}
	stop()
	all.Wait()
	for _, g := range kept {
		if g.Context().Err() != nil {
			lost++
			t.Log(context.Cause(g.Context()))
		}
		_ = g.Unlock()
	}
	for _, client := range clients {
		_ = client.Close(t.Context())
	}
	c.ledger.close()
	require.NoError(t, c.ledger.audit())
	require.Positive(t, c.ledger.entered.Load())
	t.Logf("%d contended grants in %.0f s; longest waits for a free name %v; %v", r.grants.Load(), time.Since(start).Seconds(), r.slowest, c.ledger.counts())
	return r.rec.History(), resumed, lost
}

// awaitAllClients returns how long after a moment each client has got another lock.
func (r *clusterRun) awaitAllClients(t testing.TB, since time.Time) time.Duration {
	for i := range r.granted {
		require.Eventually(t, func() bool { return r.granted[i].Load() > since.UnixNano() }, never, 10*time.Millisecond, "client %d gets no lock", i)
	}
	return time.Since(since)
}

// pause sleeps for a time that grows while a node is catching up. Under a steady load, a slow node would never catch
// up.
func (r *clusterRun) pause(ctx context.Context, d time.Duration) {
	if since := r.healing.Load(); since != nil {
		d += time.Since(*since) / 20
	}
	pause(ctx, d)
}

func (r *clusterRun) takeFreeNames(ctx context.Context, i int, c *history.Client) {
	var unlocks sync.WaitGroup // an Unlock that hangs must not delay the next Lock
	defer unlocks.Wait()
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		if g, err := c.Lock(ctx, fmt.Sprint("free-", i, "-", n), 30*time.Second, never); err == nil {
			r.granted[i].Store(time.Now().UnixNano())
			r.slowest[i] = max(r.slowest[i], time.Since(began).Round(100*time.Millisecond))
			unlocks.Go(func() { _ = g.Unlock() })
		}
		r.pause(ctx, 100*time.Millisecond)
	}
}

func (r *clusterRun) compete(ctx context.Context, i int, c *history.Client, worker int, rng *rand.Rand) {
	for ctx.Err() == nil {
		if r.healing.Load() != nil {
			if r.pause(ctx, 200*time.Millisecond); worker > 0 {
				continue
			}
		}
		g, err := c.Lock(ctx, fmt.Sprint("lock-", rng.IntN(clusterNames)), contendedTTL, 0)
		if err != nil {
			pause(ctx, 10*time.Millisecond)
			continue
		}
		r.granted[i].Store(time.Now().UnixNano())
		pause(g.Context(), rng.N(10*time.Millisecond))
		_ = g.Unlock()
		r.grants.Add(1)
	}
}

func (r *clusterRun) keepBooks(ctx context.Context, i int, c *history.Client, l *ledger) {
	for rng := rand.New(rand.NewPCG(uint64(i), 99)); ctx.Err() == nil; r.pause(ctx, 50*time.Millisecond) {
		if g, err := c.Lock(ctx, "books", contendedTTL, time.Second); err == nil {
			l.use(i, g, rng, 200*time.Millisecond)
			_ = g.Unlock()
		}
	}
}

// firstToCommit repeats a change on each pool, and returns the number of the first one on which it succeeds.
func firstToCommit(t testing.TB, pools map[int]*sql.DB, change string) int {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), never)
	defer cancel()
	done := make(chan int, len(pools))
	for node, db := range pools {
		all.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, 20*time.Millisecond) {
				if _, err := db.ExecContext(ctx, change); err == nil {
					done <- node
					return
				}
			}
		})
	}
	select {
	case node := <-done:
		return node
	case <-ctx.Done():
		require.FailNow(t, "the cluster does not commit")
		return 0
	}
}
