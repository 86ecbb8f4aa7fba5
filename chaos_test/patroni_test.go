//go:build unix

package chaos

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

var patroniFlag = flag.Bool("chaos.patroni", false, "run TestPatroni, which needs Patroni, etcd and HAProxy")

// patroniTTL is the TTL that docs/postgresql.md recommends for Patroni with its default timeouts.
const patroniTTL = 2 * time.Minute

// TestPatroni runs a drill with a fixed sequence of operations on a cluster that real Patroni manages. It also logs the figures
// that the godoc of store/postgres gives: how long grants pause, and which locks survive.
func TestPatroni(t *testing.T) {
	if !*patroniFlag {
		t.Skip("it waits for Patroni's timeouts, which takes minutes: set -chaos.patroni")
	}
	nodes := pgtest.StartPatroni(t)
	var addresses []string
	for _, n := range nodes.Nodes {
		addresses = append(addresses, n.Address())
	}
	hostList := patroniRoute(func(order []int) string { return inOrder(addresses, order) })
	schema, err := postgres.Open(pgHostList(hostList([]int{0, 1, 2})), postgres.Config{})
	require.NoError(t, err)
	defer schema.Close()
	require.NoError(t, schema.EnsureSchema(t.Context()))

	for i, c := range []struct {
		name  string
		route patroniRoute
	}{
		{"host list", hostList},
		{"HAProxy", func([]int) string { return nodes.HAProxy }},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := startDrill(t, c.route, uint64(i), "go test ./chaos_test -v -timeout 30m -run TestPatroni -chaos.patroni")
			for _, o := range patroniOperations(t, nodes) {
				observeOutage(t, c.route, func() { d.perform(o) })
			}
			d.finish()
		})
	}
}

// patroniRoute returns the hosts for the connection string of a process.
type patroniRoute func(order []int) string

func (r patroniRoute) open(order []int) (closingStore, error) {
	return postgres.Open(pgHostList(r(order)), postgres.Config{})
}

// splitBrain is always false, because in strict synchronous mode a primary cannot commit without its synchronous standby.
func (patroniRoute) splitBrain() bool { return false }

func patroniOperations(t *testing.T, p *pgtest.Patroni) []operation {
	var primary, synchronous, failed int
	await := func(nodes ...int) {
		var err error
		primary, synchronous, err = p.Await(t.Context(), nodes...)
		require.NoError(t, err)
	}
	fail := func(node int, how func(*pgtest.PatroniNode) error) {
		failed = node
		require.NoError(t, how(p.Nodes[node]))
		await((node+1)%3, (node+2)%3)
	}
	rejoin := operation{name: "the node rejoins", run: func() {
		require.NoError(t, p.Nodes[failed].Start())
		await(0, 1, 2)
	}}
	await(0, 1, 2)
	return []operation{
		{name: "switchover", run: func() {
			require.NoError(t, p.Switchover(t.Context(), primary, synchronous))
			await(0, 1, 2)
		}},
		{name: "the primary's machine fails", run: func() { fail(primary, (*pgtest.PatroniNode).Crash) }},
		rejoin,
		{name: "the primary's Patroni dies, and its PostgreSQL keeps running", run: func() { fail(primary, (*pgtest.PatroniNode).KillPatroni) }},
		rejoin,
		{name: "the synchronous standby's machine fails", run: func() { fail(synchronous, (*pgtest.PatroniNode).Crash) }},
		rejoin,
	}
}

// observeOutage holds a lock with the default TTL and one with patroniTTL during an outage, and keeps taking free locks. The lock
// with patroniTTL must survive.
func observeOutage(t *testing.T, route patroniRoute, outage func()) {
	st, err := route.open([]int{0, 1, 2})
	require.NoError(t, err)
	client, err := mutex.New(st, mutex.Config{CloseStore: true})
	require.NoError(t, err)
	defer client.Close(t.Context())
	prefix := fmt.Sprint("observer-", time.Now().UnixNano(), "/")
	usual, err := client.Lock(t.Context(), prefix+"default", mutex.WithWait(never))
	require.NoError(t, err)
	defer usual.Unlock()
	long, err := client.Lock(t.Context(), prefix+"long", mutex.WithTTL(patroniTTL), mutex.WithWait(never))
	require.NoError(t, err)
	defer long.Unlock()

	var longestWait time.Duration
	var all sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer all.Wait()
	defer stop()
	all.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			began := time.Now()
			g, err := client.Lock(ctx, fmt.Sprint(prefix, n))
			longestWait = max(longestWait, time.Since(began))
			if err == nil {
				all.Go(func() { _ = g.Unlock() }) // an Unlock that hangs must not hide a part of the outage
			} else if ctx.Err() == nil {
				t.Errorf("Lock did not wait for the end of the outage: %v", err)
			}
			pause(ctx, 100*time.Millisecond)
		}
	})
	outage()
	stop()
	all.Wait()
	assert.NoError(t, long.Err())
	t.Logf("    the longest wait for a free lock was %.1f s; a lock with the default TTL survived: %t", longestWait.Seconds(), usual.Err() == nil)
}
