package hosts

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// behavior is how a simulated server responds.
type behavior struct {
	node      Node
	err       error         // of each connection
	frozen    bool          // it accepts connections, and sends nothing
	stuck     bool          // its commits hang
	locked    bool          // its commits fail after a second, because another session has locked the table
	killed    int           // the number of its next steps that fail because the session is terminated
	delay     time.Duration // before its first byte
	roundTrip time.Duration // a connection needs ten
}

// cluster is the simulated servers a, b and c, and a List for them.
type cluster struct {
	*List
	t *testing.T

	mu                   sync.Mutex
	changed              chan struct{}
	servers              []behavior
	connections, commits [3]int
	open                 int
}

var errPassword = errors.New("wrong password")

// simulate runs a test with fake time.
func simulate(t *testing.T, servers []behavior, test func(*testing.T, *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, servers: slices.Clone(servers), changed: make(chan struct{})}
		c.List = New(Config{
			Names: []string{"a", "b", "c"}[:len(servers)], Open: c.connect,
			Dial: func(context.Context, string, string) (net.Conn, error) { return wire{}, nil },
			Meaning: func(err error) servererr.Meaning {
				if errors.Is(err, errPassword) {
					return servererr.Wrong("")
				}
				return servererr.Meaning{}
			},
		})
		c.AllowCommits()
		defer func() {
			c.Close()
			require.Zero(t, c.open, "sessions are left open")
		}()
		test(t, c)
	})
}

// wire is a connection that always has a byte to read.
type wire struct{ net.Conn }

func (wire) Read([]byte) (int, error) { return 1, nil }

func (c *cluster) set(host int, b behavior) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.servers[host] = b
	close(c.changed)
	c.changed = make(chan struct{})
}

// await returns the behavior of a host as soon as it is ready.
func (c *cluster) await(ctx context.Context, host int, ready func(behavior) bool) (behavior, error) {
	for {
		c.mu.Lock()
		b, changed := c.servers[host], c.changed
		c.servers[host].killed = max(0, b.killed-1)
		c.mu.Unlock()
		if b.killed > 0 {
			return b, io.EOF
		}
		if ready(b) {
			return b, b.err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return b, ctx.Err()
		}
	}
}

func (c *cluster) count(counter *int, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	*counter += n
	return *counter
}

func (c *cluster) connect(ctx context.Context, host int, dial Dial) (Session, error) {
	c.count(&c.connections[host], 1)
	conn, _ := dial(ctx, "", "")
	b, err := c.await(ctx, host, func(b behavior) bool { return !b.frozen })
	if err != nil {
		return Session{}, err
	}
	time.Sleep(b.delay)
	for range 10 {
		time.Sleep(b.roundTrip)
		_, _ = conn.Read(nil)
	}
	b.node.Server = c.config.Names[host]
	c.count(&c.open, 1)
	read := func(ctx context.Context) error {
		_, err := c.await(ctx, host, func(b behavior) bool { return !b.frozen })
		return err
	}
	return Session{Node: b.node, Read: read, Close: func() { c.count(&c.open, -1) }, Commit: func(ctx context.Context) error {
		c.count(&c.commits[host], 1)
		time.Sleep(b.roundTrip)
		if b.locked {
			time.Sleep(time.Second)
			return errors.New("lock wait timeout")
		}
		_, err := c.await(ctx, host, func(b behavior) bool { return !b.frozen && !b.stuck })
		return err
	}}, nil
}

// chooses requires that the next connection goes to a host.
func (c *cluster) chooses(host int) *Route {
	c.t.Helper()
	route, err := c.Choose(c.t.Context())
	require.NoError(c.t, err)
	require.Equal(c.t, host, route.Host)
	return route
}

// call waits for the host for some time, or until the store leaves the host.
func call(route *Route, d time.Duration) {
	defer route.Watch()()
	select {
	case <-time.After(d):
	case <-route.ctx.Done():
	}
}

func TestHealthyClusterCostsOneConnectionToEachHost(t *testing.T) {
	simulate(t, []behavior{{node: standby}, {node: primary(1, NeedsQuorum, 2)}, {node: standby}}, func(t *testing.T, c *cluster) {
		start := time.Now()
		var connections sync.WaitGroup
		for range 100 {
			connections.Go(func() { _, _ = c.Choose(t.Context()) })
		}
		connections.Wait()
		require.Zero(t, time.Since(start))
		route := c.chooses(1)
		for time.Since(start) < 10*scanEvery {
			call(route, overdueAfter/2)
		}
		synctest.Wait()
		require.Equal(t, [3]int{10, 1, 10}, c.connections, "and one a minute to each standby")
		require.Zero(t, c.commits)
		require.Nil(t, c.scan, "nothing runs between two scans")
	})
}

func TestFrozenHostDelaysTheFirstConnectionByLessThanASecond(t *testing.T) {
	simulate(t, []behavior{{frozen: true}, {node: primary(2, NeedsQuorum, 1)}, {node: standby}}, func(t *testing.T, c *cluster) {
		start := time.Now()
		c.chooses(1)
		require.Less(t, time.Since(start), time.Second)
	})
}

func TestOnlyPrimaryMayBeSlow(t *testing.T) {
	simulate(t, []behavior{{node: standby}, {node: primary(1, NoQuorum, 1), delay: 10 * time.Second}}, func(_ *testing.T, c *cluster) {
		c.chooses(1)
	})
}

func TestHostIsLeftSoonAfterAnotherCanCommit(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 60 {
		before, after := []behavior{{node: primary(1, NeedsQuorum, 2)}, {node: standby}, {node: standby}}, behavior{node: primary(2, NoQuorum, 0)}
		broken := []behavior{{frozen: true}, {node: standby}, {node: standby}}
		switch i % 3 {
		case 1:
			broken[0] = behavior{node: before[0].node, stuck: true}
		case 2:
			before, after = slices.Repeat([]behavior{{node: galera(3)}}, 3), behavior{node: galera(2)}
			broken = []behavior{{frozen: true}, {node: galera(3), stuck: true}, {node: galera(3), stuck: true}}
		}
		simulate(t, before, func(t *testing.T, c *cluster) {
			route := c.chooses(0)
			for host, b := range broken {
				c.set(host, b)
			}
			failover := time.Now().Add(rng.N(40*time.Second) >> (i % 8))
			time.AfterFunc(time.Until(failover), func() { c.set(2, after) })
			call(route, time.Hour)
			require.WithinRange(t, time.Now(), failover, failover.Add(3*overdueAfter), "case %d", i)
			require.EqualError(t, route.Explain(io.EOF), "the store has moved from a to c")
			c.chooses(2)
		})
	}
}

func TestHostIsKeptDuringASlowCall(t *testing.T) {
	member, stuck := behavior{node: galera(3)}, behavior{node: galera(3), stuck: true}
	for name, test := range map[string]struct {
		call    time.Duration
		servers []behavior
	}{
		"it commits, and the call waits for a row": {time.Minute, []behavior{member, member, member}},
		"it commits, and is far away":              {time.Minute, []behavior{{node: galera(3), roundTrip: overdueAfter * 9 / 10}, member, member}},
		"no other host commits":                    {time.Minute, []behavior{stuck, {err: errRefused}, stuck}},
		"the call ends before the test commit":     {2*overdueAfter - tick, []behavior{stuck, member, member}},
	} {
		simulate(t, test.servers, func(t *testing.T, c *cluster) {
			route := c.chooses(0)
			call(route, test.call)
			require.Equal(t, io.EOF, route.Explain(io.EOF), name)
		})
	}
}

func TestHostIsKeptIfTheWholeClusterHasStoodStill(t *testing.T) {
	simulate(t, slices.Repeat([]behavior{{node: galera(3), stuck: true}}, 3), func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		time.AfterFunc(5*time.Second, func() { c.set(1, behavior{node: galera(3)}) })
		time.AfterFunc(5*time.Second+overdueAfter/2, func() { c.set(0, behavior{node: galera(3)}) })
		call(route, time.Minute)
		require.NoError(t, route.Left())
	})
}

func TestCallThatFailsEarlyCanWaitForTheVerdict(t *testing.T) {
	for _, stuck := range []bool{true, false} {
		simulate(t, []behavior{{node: galera(2), stuck: stuck}, {node: galera(2)}}, func(t *testing.T, c *cluster) {
			route := c.chooses(0)
			defer route.Watch()()
			time.Sleep(overdueAfter + tick)
			route.AwaitVerdict(t.Context())
			require.Equal(t, stuck, route.Left() != nil)
		})
	}
}

func TestOverdueCallsShareTheirScansAndSpareThePrimary(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 2)}, {node: standby}, {node: standby}}, func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() { call(route, 2*overdueAfter) })
			time.Sleep(overdueAfter / 50)
		}
		calls.Wait()
		require.InDelta(t, 22, c.count(&c.connections[1], 0), 1)
		require.Equal(t, 1, c.count(&c.connections[0], 0))
	})
}

func TestSplitBrainEndsWhenOnePrimaryIsGone(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 0)}, {node: primary(2, NoQuorum, 1)}, {node: standby}}, func(t *testing.T, c *cluster) {
		_, err := c.Choose(t.Context())
		require.ErrorContains(t, err, "split brain: a (timeline 1, 0 followers, system one) and b (timeline 2, 1 follower, system one)")
		require.Zero(t, c.commits, "a write would make it harder for the old primary to rejoin")
		c.set(0, behavior{err: errRefused})
		c.chooses(1)
	})
}

func TestTerminatedSessionDoesNotHideAPrimary(t *testing.T) {
	stray, primary := behavior{node: primary(2, NeedsQuorum, 1)}, behavior{node: primary(1, NeedsQuorum, 1), killed: 1}
	simulate(t, []behavior{stray, primary}, func(t *testing.T, c *cluster) {
		_, err := c.Choose(t.Context())
		require.ErrorContains(t, err, "split brain")
	})
	primary.killed, primary.stuck = 0, true
	simulate(t, []behavior{stray, primary}, func(t *testing.T, c *cluster) {
		time.AfterFunc(tick, func() { c.set(1, behavior{node: primary.node, killed: 1}) })
		_, err := c.Choose(t.Context())
		require.ErrorContains(t, err, "split brain", "the session is terminated during its test commit")
	})
}

func TestLockedTableDoesNotHideAPrimary(t *testing.T) {
	first := behavior{node: primary(1, NoQuorum, 0), locked: true}
	simulate(t, []behavior{first, {node: standby}}, func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		c.set(1, behavior{node: primary(2, NoQuorum, 0)})
		defer route.Watch()() // a call waits for the table
		for range 20 {
			time.Sleep(overdueAfter)
			route, err := c.Choose(t.Context())
			require.False(t, err == nil && route.Host == 1, "the locks on the first host are still held")
		}
		_, err := c.Choose(t.Context())
		require.ErrorContains(t, err, "split brain")
	})
}

func TestWrongPasswordIsTriedOnceOnEachHost(t *testing.T) {
	simulate(t, slices.Repeat([]behavior{{err: errPassword}}, 3), func(t *testing.T, c *cluster) {
		_, err := c.Choose(t.Context())
		require.ErrorIs(t, err, errPassword)
		require.Equal(t, [3]int{1, 1, 1}, c.connections)
	})
}

func TestRivalThatRespondsTooLateStillStopsTheStore(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 0)}, {node: primary(2, NoQuorum, 0), delay: 2 * time.Second}}, func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, route.Left(), "split brain")
		for range 3 {
			_, err := c.Choose(t.Context())
			require.ErrorContains(t, err, "split brain", "the store now knows that the rival is slow")
		}
	})
}

func TestRivalThatAppearsLaterStopsTheStoreWithinAMinute(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 1)}, {node: standby}}, func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		c.set(1, behavior{node: primary(2, NoQuorum, 0)})
		time.Sleep(scanEvery)
		call(route, time.Millisecond)
		require.ErrorContains(t, route.Left(), "split brain")
	})
}

func TestStoreSoonLeavesAHostThatCannotCommit(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, LacksQuorum, 0)}, {err: errRefused}}, func(_ *testing.T, c *cluster) {
		c.chooses(0)
		c.set(1, behavior{node: primary(2, NeedsQuorum, 1)})
		time.Sleep(scanStopgapEvery)
		c.chooses(1)
	})
}

func TestStoreNoticesThatItsHostCanCommitAgain(t *testing.T) {
	simulate(t, []behavior{{node: primary(2, LacksQuorum, 0)}, {node: standby}}, func(t *testing.T, c *cluster) {
		c.chooses(0)
		c.set(0, behavior{node: primary(2, NeedsQuorum, 1)})
		for range 10 {
			time.Sleep(scanStopgapEvery)
			c.chooses(0)
		}
		require.Equal(t, 2, c.count(&c.connections[1], 0), "the frequent scans have ended")

		c.set(0, behavior{err: errRefused})
		c.set(1, behavior{node: primary(1, NoQuorum, 0)})
		c.Doubt()
		_, err := c.Choose(t.Context())
		require.ErrorContains(t, err, "has already used timeline 2")
	})
}

func TestReplicasBehindALoadBalancerAreAdmitted(t *testing.T) {
	simulate(t, []behavior{{err: errRefused}, {node: readable}}, func(t *testing.T, c *cluster) {
		other := readable
		other.Server = "another replica"
		require.NoError(t, c.chooses(1).Admit(other))
	})
}

func TestConnectionThatFindsAChangeStartsAScan(t *testing.T) {
	chosen := galera(3)
	chosen.Server = "a"
	for name, change := range map[string]func(*Node){
		"a restart":        func(n *Node) { n.Uptime = time.Second },
		"another server":   func(n *Node) { n.Server, n.MultiPrimary = "other", false },
		"another system":   func(n *Node) { n.System = "two" },
		"another timeline": func(n *Node) { n.Timeline++ },
		"a minority":       func(n *Node) { n.Members = 1 },
		"a replica":        func(n *Node) { n.Role = Replica },
		"a refusal":        func(n *Node) { n.Refusal = errOutside },
	} {
		simulate(t, slices.Repeat([]behavior{{node: chosen}}, 3), func(t *testing.T, c *cluster) {
			route, found := c.chooses(0), chosen
			time.Sleep(10 * time.Second)
			found.Uptime, found.Members = 11*time.Second, 2
			require.NoError(t, route.Admit(found))
			change(&found)
			require.Error(t, route.Admit(found), name)
			c.set(0, behavior{node: outsider})
			c.chooses(1)
		})
	}
}

func TestOpenConnectionsSurviveWhileTheHostRefusesNewOnes(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 1)}, {node: standby}}, func(t *testing.T, c *cluster) {
		route := c.chooses(0)
		c.set(0, behavior{err: errRefused})
		c.Doubt()
		_, err := c.Choose(t.Context())
		require.EqualError(t, err, "a: connection refused; b: read-only")
		require.NoError(t, route.Left())
	})
}

func TestErrorWrapsTheMostRelevantReason(t *testing.T) {
	for want, servers := range map[error][]behavior{
		errPassword: {{frozen: true}, {node: outsider}, {err: errPassword}},
		errOutside:  {{node: standby}, {err: errRefused}, {node: outsider}},
		errRefused:  {{node: standby}, {node: standby}, {err: errRefused}},
		errReadOnly: {{node: standby}, {node: standby}, {node: standby}},
	} {
		simulate(t, servers, func(t *testing.T, c *cluster) {
			_, err := c.Choose(t.Context())
			require.ErrorIs(t, err, want)
			require.Regexp(t, `^([abc]: [^;]+(; |$)){3}`, err.Error())
		})
	}
}

func TestCallerThatGivesUpLearnsWhy(t *testing.T) {
	simulate(t, []behavior{{frozen: true}, {node: outsider}}, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second+overdueAfter/2)
		defer cancel()
		_, err := c.Choose(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "b: outside its cluster; a: no response")
	})
}

func TestRetryRepeatsOnlyAMovedCallAndKeepsItsOutcomeUnknown(t *testing.T) {
	moved := &store.UnavailableError{Unclear: true, Err: &movedError{"a", "b"}}
	notSent := &store.UnavailableError{Err: errRefused}
	retry := func(errs ...error) (calls int, err error) {
		return Retry(func() (int, error) { calls++; return calls, errs[calls-1] })
	}
	calls, err := retry(moved, nil)
	require.NoError(t, err)
	require.Equal(t, 2, calls)

	calls, _ = retry(moved, moved)
	require.Equal(t, 2, calls)
	calls, _ = retry(notSent)
	require.Equal(t, 1, calls)

	_, err = retry(moved, notSent)
	require.ErrorIs(t, err, store.ErrUnclear)
	require.NotErrorIs(t, notSent, store.ErrUnclear)
}
