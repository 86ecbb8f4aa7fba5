package situations

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
)

// Fleet is a server with its default connection limit, which many quiet processes share with their application. No other
// test may use it.
type Fleet struct {
	// Open returns the store of another process, which connects through Proxy. The table exists.
	Open  func(Pool) Store
	Proxy *proxy.Proxy

	// DB is the pool for the application's transactions. It does not connect through Proxy.
	DB *sql.DB

	// KeepAlive is how long the stores' TCP keepalives need to find a dead connection. The proxy responds to
	// keepalives, so a test has to imitate their effect.
	KeepAlive time.Duration

	// Sessions returns how many sessions the stores have on the server.
	Sessions func() int

	// Bystander logs in as the application, which has no reserved connections, and commits a change.
	Bystander func() error

	// StallCommits makes all commits wait until the function that it returns is called.
	StallCommits func() (undo func())

	// Restart ends all sessions, and returns when the server accepts new ones.
	Restart func()

	// FakeTime is true if the test runs in a synctest bubble.
	FakeTime bool
}

// Pool says where a store gets its connections.
type Pool struct {
	MaxConns int  // zero means the default
	Borrowed bool // the pool belongs to the application
}

const (
	longTTL      = 10 * time.Minute
	stall        = 2 * time.Second
	requestEvery = 200 * time.Millisecond
)

// Test takes the fleet through a commit stall, a network stall and a restart, and watches it from the application's side.
func (f Fleet) Test(t *testing.T, pool Pool) {
	// One lock is renewed during each fault, and outlasts a slow restart.
	holder, err := mutex.New(f.Open(pool), mutex.Config{TTL: longTTL, Renew: stall})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, holder.Close(context.Background())) })
	r := &fleetRun{Fleet: f, t: t, clients: []*mutex.Client{holder}}
	for len(r.clients) < pace.ExhaustiveOrQuick(40, 8) {
		r.clients = append(r.clients, newClient(t, f.Open(pool)))
	}
	held, err := holder.Lock(t.Context(), "held")
	require.NoError(t, err)
	defer func() { assert.NoError(t, held.Unlock()) }()
	r.settle("the start")
	r.disturb("a commit stall", f.StallCommits)
	r.disturb("a network stall", f.Proxy.Hold)
	r.disturb("a restart", func() func() {
		f.Proxy.Refuse()
		f.Restart()
		return f.Proxy.Accept
	})
}

type fleetRun struct {
	Fleet
	t       *testing.T
	clients []*mutex.Client
	names   atomic.Int64
}

func (r *fleetRun) request(c *mutex.Client) {
	g, err := c.Lock(r.t.Context(), fmt.Sprint("order/", r.names.Add(1)), mutex.WithTTL(longTTL), mutex.WithWait(longTTL))
	if assert.NoError(r.t, err) {
		assert.NotErrorIs(r.t, g.Unlock(), mutex.ErrLost) // it may time out on a busy machine
	}
}

// disturb injects a fault. As in a real service, requests keep arriving although the earlier ones have not returned.
func (r *fleetRun) disturb(fault string, begin func() (undo func())) {
	if r.FakeTime {
		synctest.Wait() // for the first sweeps, because a store allows a second probe if its sweep succeeds during a stall
	}
	undo := begin()
	began := time.Now()
	var requests sync.WaitGroup
	for range stall / requestEvery {
		for _, c := range r.clients {
			requests.Go(func() { r.request(c) })
		}
		time.Sleep(requestEvery)
	}
	// If the machine is so busy that calls take seconds, the stores rightly open further sessions for their releases.
	check := func(when string) (onTime bool) {
		n, sessions, took := len(r.clients), r.Sessions(), time.Since(began)
		r.t.Logf("%s %s, at %v: %d sessions", when, fault, took.Round(time.Millisecond), sessions)
		if onTime = took < stall*5/2; onTime {
			assert.LessOrEqual(r.t, sessions, 2*n+n/4, "%s %s, each process has about one more session", when, fault)
		}
		return onTime
	}
	check("during")
	undo()
	requests.Wait()
	if check("right after") {
		assert.NoError(r.t, r.Bystander(), "the application right after %s", fault)
	}
	r.settle(fault)
}

// settle keeps the clients in use until each has one session. The holder of the long lock may have a reserve.
func (r *fleetRun) settle(event string) {
	for rounds := 0; ; rounds++ {
		for _, c := range r.clients {
			r.request(c)
		}
		sessions := r.Sessions()
		if sessions <= len(r.clients)+1 {
			r.t.Logf("%d rounds after %s, %d processes have %d sessions", rounds, event, len(r.clients), sessions)
			break
		}
		require.Less(r.t, rounds, 60, "%d sessions remain after %s", sessions, event)
		time.Sleep(time.Second)
	}
	require.NoError(r.t, r.Bystander(), "the application after %s", event)
}
