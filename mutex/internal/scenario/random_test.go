package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestRandomFaults lets nine callers in three processes compete for one lock, with random options, while calls to the
// store fail, hang and lose their responses. The time is fake, so every outcome is checked exactly.
func TestRandomFaults(t *testing.T) {
	for seed := range pace.ExhaustiveOrQuick[uint64](20, 5) {
		bubble(t, fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			c := competition{t: t, mem: memory.New(), start: time.Now(), rng: rand.New(rand.NewPCG(seed, 0))}
			c.run()
		})
	}
}

type competition struct {
	t     *testing.T
	mem   *memory.Store
	start time.Time

	mu     sync.Mutex
	rng    *rand.Rand
	inside int
	closed time.Time // until then, a minimum hold keeps the name locked
	last   time.Time // when the lock was last held
	grants int
}

const (
	competes = 2 * time.Minute   // how long the callers compete
	faulty   = 100 * time.Second // how long the store has faults
	mostIdle = 15 * time.Second  // more than the longest TTL and the longest minimum hold, one after the other
)

func (c *competition) run() {
	var callers sync.WaitGroup
	var links []*faultstore.Store
	var clients []*Client
	for range 3 {
		link := faultstore.Wrap(c.mem)
		client, err := New(link, Config{TTL: 3 * time.Second, NoBreaker: c.draw(2) == 0})
		require.NoError(c.t, err)
		links, clients = append(links, link), append(clients, client)
		for range 3 {
			callers.Go(func() {
				for time.Since(c.start) < competes {
					c.compete(client)
				}
			})
		}
	}
	for time.Since(c.start) < faulty {
		c.disturb(links[c.draw(len(links))])
		time.Sleep(c.upTo(3 * time.Second))
	}
	for _, link := range links {
		link.Clear()
	}
	synctest.Wait() // a call that has met a fault already is about to hang
	for _, link := range links {
		link.Free()
	}
	callers.Wait()
	for _, client := range clients {
		require.NoError(c.t, client.Close(c.t.Context()))
	}
	require.Greater(c.t, c.grants, 10)
	row, err := c.mem.Get(c.t.Context(), "job")
	assert.True(c.t, err != nil || store.IsFinished(row.Owner) || row.Left == 0, "a row is left: %+v", row)
}

// compete makes one call of Lock, and works under the guard.
func (c *competition) compete(client *Client) {
	time.Sleep(c.upTo(300 * time.Millisecond))
	ctx, cancel := context.WithTimeout(context.Background(), time.Second+c.upTo(20*time.Second))
	defer cancel()
	options := []Option{WithTTL(time.Second + c.upTo(4*time.Second)), WithWait(c.upTo(10 * time.Second))}
	var hold time.Duration
	if c.draw(5) == 0 {
		hold = time.Millisecond + c.upTo(4*time.Second)
		options = append(options, WithMinHold(hold))
	}
	g, err := client.Lock(ctx, "job", options...)
	if err != nil {
		return
	}
	defer g.Unlock()

	row, _ := c.mem.Get(context.Background(), "job")
	c.mu.Lock()
	if g.Context().Err() != nil { // another caller may hold the lock already
		c.mu.Unlock()
		return
	}
	acquired := row.Acquired
	c.inside++
	c.grants++
	assert.Equal(c.t, 1, c.inside, "holders")
	assert.False(c.t, acquired.Before(c.closed), "granted %v before the minimum hold was over", c.closed.Sub(acquired))
	if idle := min(time.Since(c.last), time.Since(c.start)-faulty); idle > 0 {
		assert.Less(c.t, idle, mostIdle, "no caller got the lock")
	}
	c.closed, c.last = acquired.Add(hold), time.Now()
	c.mu.Unlock()

	work := time.NewTimer(c.upTo([]time.Duration{time.Second, time.Second, 10 * time.Second}[c.draw(3)]))
	defer work.Stop()
	select {
	case <-work.C:
	case <-g.Context().Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inside--
	c.last = time.Now()
}

// disturb changes what happens to all calls of a process.
func (c *competition) disturb(link *faultstore.Store) {
	link.Clear()
	if c.draw(2) == 0 {
		link.Free()
	}
	down := errors.New("down")
	fault := []faultstore.Fault{
		{}, // none
		{Delay: c.upTo(time.Second)},
		{Delay: c.upTo(time.Second)},
		{HangBefore: true},
		{HangAfter: true},
		{Lose: unclearError(down)},
		{Fail: downError(down)},
	}[c.draw(7)]
	fault.Ops = faultstore.All
	link.Add(fault)
}

func (c *competition) draw(n int) int { return int(c.upTo(time.Duration(n))) }

func (c *competition) upTo(d time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rng.N(d)
}
