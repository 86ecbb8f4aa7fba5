package situations

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Network injects faults between a store and its server. Each fault lasts until the function that it returns is called.
type Network struct {
	Refuse func() (undo func()) // new connections are reset
	Stall  func() (undo func()) // connections are accepted, but no data passes
	Forget func() (undo func()) // the present connections go silent, and new ones work
}

// StartProxy starts a proxy in front of a real server, and closes it when the test ends.
func StartProxy(t *testing.T, server string) *proxy.Proxy {
	t.Helper()
	p, err := proxy.New(server)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

// Proxy starts a Network in front of a real server, and returns the address to connect to.
func Proxy(t *testing.T, server string) (address string, _ Network) {
	t.Helper()
	p := StartProxy(t, server)
	return p.Address(), Network{
		Refuse: func() func() {
			p.Refuse()
			return p.Accept
		},
		Stall: p.Hold,
		Forget: func() func() {
			p.Forget()
			return p.Cut
		},
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func newClient(t *testing.T, st Store) *mutex.Client {
	t.Helper()
	locks, err := mutex.New(st, mutex.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
	return locks
}

func noWork(context.Context) error { return nil }

func serverStartsLate(t *testing.T, site Site) {
	st, network := site.OpenRemote()
	start := network.Refuse()
	require.ErrorIs(t, st.EnsureSchema(t.Context()), store.ErrUnavailable, "without a deadline it makes one attempt")

	err := st.EnsureSchema(within(t, 100*time.Millisecond))
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	time.AfterFunc(200*time.Millisecond, start)
	require.NoError(t, st.EnsureSchema(within(t, time.Minute)))
}

func serverResumes(t *testing.T, site Site) {
	pause := time.Minute // longer than any driver waits for a login
	if !site.FakeTime {
		pace.SkipUnlessExhaustive(t)
		pause = 16 * time.Second // longer than the drivers of the real servers wait
	}
	st, network := site.OpenRemote()
	time.AfterFunc(pause, network.Stall())
	require.NoError(t, st.EnsureSchema(within(t, 2*time.Minute)))
}

func wrongPassword(t *testing.T, site Site) {
	ctx := within(t, time.Minute)
	require.ErrorIs(t, site.OpenUnknownUser().EnsureSchema(ctx), store.ErrMisconfigured)
	require.NoError(t, ctx.Err())
}

// fillPool gives a store several idle connections, as a burst of requests does.
func fillPool(t *testing.T, site Site, st Store, network Network) {
	t.Helper()
	const connections = 8
	get := func() {
		_, err := st.Get(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrNotFound)
	}
	for began := time.Now(); site.Connections() < connections; {
		require.Less(t, time.Since(began), time.Minute, "the pool does not grow")
		time.AfterFunc(100*time.Millisecond, network.Stall()) // so that the calls overlap
		var burst sync.WaitGroup
		for range 4 * connections {
			burst.Go(get)
		}
		burst.Wait()
	}
	site.Settle(st)
	get()
}

func droppedConnections(t *testing.T, site Site) {
	if !site.FakeTime {
		pace.Long(t)
	}
	st, network := site.OpenRemote()
	locks := newClient(t, st)
	fillPool(t, site, st, network)
	defer network.Forget()()

	_ = locks.Do(within(t, 1500*time.Millisecond), "job", noWork) // this is the request that may fail
	for i, name := range []string{"job", "a", "b", "c"} {
		// A dead connection would take the call's whole timeout of 9 s.
		require.NoError(t, locks.Do(within(t, 8*time.Second), name, noWork), "request %d", 2+i)
	}
}

// slowServerKeepsConnections checks that a slow response is not mistaken for dropped connections.
func slowServerKeepsConnections(t *testing.T, site Site) {
	if !site.FakeTime {
		pace.Long(t)
	}
	st, network := site.OpenRemote()
	fillPool(t, site, st, network)
	before := site.Connections()
	time.AfterFunc(3*time.Second, network.Stall())
	grant(t, st, claim("job"))
	// The server needs a moment to notice a closed connection. require.Never would not wait for its last query.
	for range 10 {
		time.Sleep(20 * time.Millisecond)
		require.GreaterOrEqual(t, site.Connections(), before)
	}
}

func idleClient(t *testing.T, site Site) {
	locks := newClient(t, site.OpenIdle(200*time.Millisecond))
	for i, use := range []func(name string) error{
		func(name string) error { return locks.Do(t.Context(), name, noWork) },
		func(name string) error {
			_, err := locks.Once(t.Context(), name, time.Hour, noWork)
			return err
		},
		func(name string) error { return locks.Pause(t.Context(), name, time.Hour, "") },
		func(name string) error {
			g, err := locks.Lock(t.Context(), name)
			require.NoError(t, err)
			handle, err := locks.Detach(g, 24*time.Hour)
			require.NoError(t, err)
			g, err = locks.Borrow(t.Context(), handle)
			require.NoError(t, err)
			require.NoError(t, g.Unlock())
			return locks.Extend(t.Context(), handle)
		},
	} {
		require.NoError(t, use(fmt.Sprint("job ", i)))
	}
	require.Eventually(t, func() bool { return site.Connections() == 0 }, 20*time.Second, 20*time.Millisecond)
}
