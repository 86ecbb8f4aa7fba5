package limiter_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// The tests of this package drive real clients against a simulated database in fake time, and see only what callers
// see. Goroutines that wake at the same instant run in any order, so the figures under overload vary between runs, and
// their bounds leave room for that. The flag -v prints the figures.

const ms, second = time.Millisecond, time.Second

// A service is an application with one or more clients of one database.
type service struct {
	*testing.T
	*database
	config  mutex.Config // for the clients that connect later
	flooded bool         // an Unlock may time out
	clients []*mutex.Client
	running sync.WaitGroup
	arrived atomic.Int64
}

// simulate runs a subtest with one client. It also checks that every Unlock succeeds, and that no row is left.
func simulate(t *testing.T, name string, p profile, test func(*service)) {
	t.Helper()
	simulateWith(t, name, p, mutex.Config{}, test)
}

func simulateWith(t *testing.T, name string, p profile, cfg mutex.Config, test func(*service)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &service{T: t, config: cfg, database: &database{rows: memory.New(), profile: p, random: rand.New(rand.NewPCG(1, 7))}}
			t.Cleanup(func() { time.Sleep(time.Hour) }) // After a failure, the database may still be busy.
			s.connect()
			test(s)
			s.running.Wait()
			time.Sleep(20 * second) // This is enough for the cleanups, and too short for a row to expire.
			for row := range s.rows.List(t.Context(), "") {
				assert.Fail(t, "a row is left", row.Name)
			}
		})
	})
}

// connect adds a client. The clients take turns at serving the callers.
func (s *service) connect() {
	c, err := mutex.New(s.open(), s.config)
	require.NoError(s, err)
	s.Cleanup(func() { assert.NoError(s, c.Close(context.Background())) })
	s.clients = append(s.clients, c)
}

// A caller describes how an application asks for a lock. The zero value waits forever for a name of its own.
type caller struct {
	deadline time.Duration
	option   mutex.Option
	prefix   string
	names    int64         // if it is not zero, names repeat after this many callers
	slots    int           // if it is not zero, the name is that of a semaphore
	work     time.Duration // at least 5 ms
}

var (
	patient      = caller{}
	handler      = caller{deadline: second}
	waitsASecond = caller{option: mutex.WithWait(second)}
	tries        = caller{option: mutex.WithWait(0)}
)

// of returns a caller like c that always asks for the same name.
func (c caller) of(name string) caller {
	c.prefix, c.names = name, 1
	return c
}

// serve locks, works and unlocks for the nth caller. It reports whether the work has finished in time.
func (s *service) serve(c caller, n int64) bool {
	ctx, client := context.Background(), s.clients[n%int64(len(s.clients))]
	if c.deadline > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, c.deadline)
		defer cancel()
	}
	if c.names > 0 {
		n %= c.names
	}
	var g *mutex.Guard
	var err error
	if name := c.prefix + strconv.FormatInt(n, 10); c.slots > 0 {
		g, err = client.Counted(name, c.slots).Lock(ctx, c.option)
	} else {
		g, err = client.Lock(ctx, name, c.option)
	}
	if err != nil {
		return false
	}
	time.Sleep(max(c.work, 5*ms))
	served := g.Context().Err() == nil
	if err := g.Unlock(); !s.flooded {
		assert.NoError(s, err)
	}
	return served
}

// A group counts what has happened to some callers.
type group struct {
	size int

	mu      sync.Mutex
	served  int
	slowest time.Duration
}

func (s *service) start(g *group, c caller) {
	n, came := s.arrived.Add(1), time.Now()
	g.size++
	s.running.Go(func() {
		served := s.serve(c, n)
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.slowest = max(g.slowest, time.Since(came)); served {
			g.served++
		}
	})
}

// burst starts n callers at once, and returns when they are all waiting.
func (s *service) burst(n int, c caller) *group {
	g := new(group)
	for range n {
		s.start(g, c)
	}
	time.Sleep(time.Microsecond)
	return g
}

// offer starts rate callers per second, and returns after d.
func (s *service) offer(rate int, d time.Duration, c caller) *group {
	g := new(group)
	for range d * time.Duration(rate) / second {
		s.start(g, c)
		time.Sleep(second / time.Duration(rate))
	}
	return g
}

// meanwhile is like offer, but returns at once.
func (s *service) meanwhile(rate int, d time.Duration, c caller) {
	s.running.Go(func() { s.offer(rate, d, c) })
}

// expect checks at the end of the test that at least n callers of a group were served.
func (s *service) expect(n int, g *group) {
	s.Helper()
	s.Cleanup(func() {
		s.Helper()
		s.Logf("%d of %d callers were served within %v, and %d are required", g.served, g.size, g.slowest.Round(ms), n)
		assert.GreaterOrEqual(s, g.served, n)
	})
}

func (s *service) expectPercent(percent int, g *group) {
	s.Helper()
	s.expect(g.size*percent/100, g)
}

// expectWithin checks at the end of the test that every caller of a group was served within d of its arrival.
func (s *service) expectWithin(d time.Duration, g *group) {
	s.Helper()
	s.expect(g.size, g)
	s.Cleanup(func() { assert.Less(s, g.slowest, d) })
}
