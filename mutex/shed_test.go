package mutex

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

const (
	capacity = 100                        // locks a second
	callCost = time.Second / capacity / 2 // a lock needs two calls
)

var shedText = regexp.MustCompile(`^mutex: lock .*(order|tenant)/\d+.*: overloaded: `)

// request is a way to ask for a lock. n is different for each call.
type request func(c *Client, n int) (*Guard, context.CancelFunc, error)

func within(d time.Duration, lock func(ctx context.Context, c *Client, n int) (*Guard, error)) request {
	return func(c *Client, n int) (*Guard, context.CancelFunc, error) {
		ctx, cancel := context.WithTimeout(context.Background(), d)
		g, err := lock(ctx, c, n)
		return g, cancel, err
	}
}

func ownName(ctx context.Context, c *Client, n int) (*Guard, error) {
	return c.Lock(ctx, fmt.Sprint("order/", n))
}

func limitedWait(d time.Duration) request {
	return func(c *Client, n int) (*Guard, context.CancelFunc, error) {
		g, err := c.Lock(context.Background(), fmt.Sprint("order/", n), WithWait(d))
		return g, func() {}, err
	}
}

// traffic sends requests at their own rate to a client on a [server]. The client also holds a lock all the time.
type traffic struct {
	*rig
	server  *server
	client  *Client
	request request
	held    *Guard

	callers sync.WaitGroup
	sent    int
	served  [60]atomic.Int64 // by the second in which the request came
	shed    atomic.Int64
}

func newTraffic(t *testing.T, lag time.Duration, cfg Config, r request) *traffic {
	return trafficOn(t, cfg, r, func(s *server) store.Store {
		if lag > 0 {
			return replicated{s, lag}
		}
		return s
	})
}

func trafficOn(t *testing.T, cfg Config, r request, wrap func(*server) store.Store) *traffic {
	tr := &traffic{rig: newRig(t), request: r}
	tr.server = &server{mem: tr.mem, cost: callCost, delay: time.Millisecond}
	cfg.TTL = 9 * time.Second
	cfg.Hooks.Breaker = func(s breaker.State) { t.Errorf("the breaker is %v", s.Phase) }
	tr.client = tr.on(wrap(tr.server), cfg)
	tr.held = mustLock(t, tr.client, "held")
	tr.start = time.Now()
	return tr
}

// offer sends rate requests a second, until a second of the test.
func (tr *traffic) offer(rate, until int) {
	for tr.at() < time.Duration(until)*time.Second {
		tr.send()
		time.Sleep(time.Second / time.Duration(rate))
	}
}

func (tr *traffic) send() {
	tr.sent++
	n, second := tr.sent, tr.at()/time.Second
	tr.callers.Go(func() {
		g, cancel, err := tr.request(tr.client, n)
		defer cancel()
		if err != nil {
			if errors.Is(err, ErrOverloaded) {
				tr.shed.Add(1)
				assert.ErrorIs(tr.t, err, ErrUnavailable)
				assert.Regexp(tr.t, shedText, err.Error())
			}
			return
		}
		if time.Sleep(5 * time.Millisecond); g.Context().Err() == nil {
			tr.served[second].Add(1)
		}
		assert.NoError(tr.t, g.Unlock())
	})
}

// try takes a lock beside the traffic, and unlocks it at once.
func (tr *traffic) try(r request, n int) error {
	g, cancel, err := r(tr.client, n)
	defer cancel()
	if err == nil {
		assert.NoError(tr.t, g.Unlock())
	}
	return err
}

// end waits for all callers, and checks that nothing was lost or left.
func (tr *traffic) end() {
	tr.callers.Wait()
	require.NoError(tr.t, tr.held.Unlock(), "the held lock")
	time.Sleep(3 * time.Second)
	for row := range tr.mem.List(context.Background(), "") {
		require.FailNow(tr.t, "a row is left", row.Name)
	}
	tr.client.mu.Lock()
	defer tr.client.mu.Unlock()
	require.Zero(tr.t, tr.client.gate.Waiting())
	require.Nil(tr.t, tr.client.gate.probe)
}

// rate returns how many requests of these seconds were served, per second.
func (tr *traffic) rate(from, to int) int {
	var each []int64
	sum := 0
	for s := range to {
		if each = append(each, tr.served[s].Load()); s >= from {
			sum += int(each[s])
		}
	}
	tr.t.Logf("served in each second: %v; %d of %d shed", each, tr.shed.Load(), tr.sent)
	return sum / (to - from)
}

func TestLastingOverload(t *testing.T) {
	for _, test := range []struct {
		name    string
		request request
		lag     time.Duration
		calls   int // of the store, for one lock
		times   []float64
	}{
		{"deadlines", within(time.Second, ownName), 0, 2, []float64{0.5, 0.9, 2, 10}},
		{"short deadlines", within(60*time.Millisecond, ownName), 0, 2, []float64{0.5, 4}},
		{"replicas", within(time.Second, ownName), 200 * time.Millisecond, 2, []float64{0.5, 4}},
		{"WithWait", limitedWait(300 * time.Millisecond), 0, 2, []float64{4}},
		{"TryLock", limitedWait(0), 0, 2, []float64{0.9, 4}},
		{"names that repeat", within(time.Second, func(ctx context.Context, c *Client, n int) (*Guard, error) {
			return ownName(ctx, c, n%150)
		}), 0, 2, []float64{0.5, 4}},
		{"sets", within(time.Second, func(ctx context.Context, c *Client, n int) (*Guard, error) {
			return c.Counted(fmt.Sprint("tenant/", n), 3).Lock(ctx)
		}), 0, 3, []float64{0.5, 4}},
	} {
		for _, times := range test.times {
			bubble(t, fmt.Sprintf("%s, %v times the capacity", test.name, times), func(t *testing.T) {
				tr, possible := newTraffic(t, test.lag, Config{}, test.request), capacity*2/test.calls
				offered := int(times * float64(possible))
				tr.offer(offered, 7)
				tr.end()
				if times < 1 {
					require.GreaterOrEqual(t, tr.rate(0, 7), offered)
					return
				}
				require.Greater(t, tr.rate(2, 6), possible*8/10)
				require.Greater(t, int(tr.shed.Load()), tr.sent/4)
				granted := tr.sent - int(tr.shed.Load())
				require.LessOrEqual(t, int(tr.server.acquires.Load()), granted+1+granted/20, "a caller that is shed costs no statement")
			})
		}
	}
}

func TestOverloadEndsWithItsCause(t *testing.T) {
	const usual = capacity * 7 / 10
	for name, cause := range map[string]func(tr *traffic){
		"a burst": func(tr *traffic) { tr.offer(5*usual, 5) },
		"thousands at one instant": func(tr *traffic) {
			tr.offer(2*capacity, 3) // so the client knows the store
			for range 2000 {
				tr.send()
			}
			tr.offer(usual, 5)
		},
		"a server that slows down": func(tr *traffic) {
			tr.server.set(5*callCost, time.Millisecond)
			tr.offer(usual, 5)
			tr.server.set(callCost, time.Millisecond)
		},
		"a server that pauses": func(tr *traffic) {
			tr.offer(usual, 4)
			tr.server.pause(time.Second)
			tr.offer(usual, 5)
		},
	} {
		for _, lag := range []time.Duration{0, 100 * time.Millisecond} {
			bubble(t, fmt.Sprint(name, ", replicas behind by ", lag), func(t *testing.T) {
				tr := newTraffic(t, lag, Config{}, within(time.Second, ownName))
				tr.offer(usual, 2)
				cause(tr)
				tr.offer(usual, 9)
				tr.end()
				require.GreaterOrEqual(t, tr.rate(7, 9), usual*95/100)
			})
		}
	}
}

func TestServedRateIsSteady(t *testing.T) {
	bubble(t, "twice the capacity", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Second, ownName))
		tr.offer(2*capacity, 8)
		tr.end()
		for second := 2; second < 8; second++ {
			require.InDelta(t, capacity, tr.served[second].Load(), capacity/10, "second %d", second)
		}
	})
}

func TestOverloadWithoutAnswers(t *testing.T) {
	bubble(t, "after a pause each request would leave the pool's queue just before its turn", func(t *testing.T) {
		tr := trafficOn(t, Config{}, within(time.Second, ownName), func(s *server) store.Store { return pooled{s, make(chan struct{}, 6)} })
		tr.server.set(callCost, 40*time.Millisecond)
		tr.server.pause(2 * time.Second)
		tr.offer(3*capacity, 9)
		tr.end()
		require.Greater(t, tr.rate(6, 9), capacity*8/10)
	})
	bubble(t, "a silent store is not called overloaded", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		c := r.client(Config{})
		var callers sync.WaitGroup
		for n := range 200 {
			callers.Go(func() {
				_, cancel, err := within(time.Second, ownName)(c, n)
				cancel()
				assert.ErrorIs(t, err, ErrUnavailable)
				assert.NotErrorIs(t, err, ErrOverloaded)
			})
			time.Sleep(20 * time.Millisecond)
		}
		callers.Wait()
	})
	bubble(t, "a first burst on a very slow store opens no breaker", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Second, ownName))
		require.NoError(t, tr.held.Unlock()) // this server would let its renewals wait behind the burst
		tr.server.set(5*callCost, time.Millisecond)
		tr.offer(4*capacity, 1)
		tr.offer(capacity/10, 9)
		tr.callers.Wait()
		require.GreaterOrEqual(t, tr.rate(7, 9), capacity/10)
	})
}

func TestSlowNetworkIsNoOverload(t *testing.T) {
	const rate = 400
	bubble(t, "answers suddenly take 250 ms", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Second, ownName))
		tr.server.set(callCost/100, time.Millisecond)
		tr.offer(rate, 1)
		tr.server.set(callCost/100, 250*time.Millisecond)
		tr.offer(rate, 5)
		tr.end()
		require.GreaterOrEqual(t, tr.rate(0, 5), rate)
	})
}

func TestBurstThatFitsItsDeadlineIsServed(t *testing.T) {
	bubble(t, "the store is never idle while callers wait", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(4*time.Second, ownName))
		tr.offer(2*capacity, 1)
		tr.sleepUntil(5 * time.Second)
		for range 3 * capacity {
			tr.send()
		}
		tr.offer(capacity/10, 9)
		tr.end()
		require.Zero(t, tr.shed.Load())
	})
}

func TestCloseEndsAnOverload(t *testing.T) {
	bubble(t, "no caller stays, and no row", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Minute, ownName))
		require.NoError(t, tr.held.Unlock())
		tr.offer(4*capacity, 2)
		require.NoError(t, tr.client.Close(t.Context()))
		tr.callers.Wait()
		require.Less(t, tr.at(), 3*time.Second)
		tr.end()
	})
}

func TestGateCountsOnlyRequests(t *testing.T) {
	const beyondLimit = 3 * store.MaxBatch
	bubble(t, "callers that wait for a holder leave room for others", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		mustLock(t, r.healthy(Config{}), "busy")
		for range beyondLimit {
			go c.Lock(t.Context(), "busy")
		}
		r.sleepUntil(time.Second)
		mustLock(t, c, "free")
		require.Equal(t, time.Second, r.at())
	})
	bubble(t, "requests that hang do not close the gate, and Close ends the waits at it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 2 * store.MaxBatch, Delay: 5 * time.Second})
		var granted atomic.Int64
		var callers sync.WaitGroup
		for n := range beyondLimit {
			callers.Go(func() {
				if g, err := c.Lock(t.Context(), fmt.Sprint(n)); err != nil {
					assert.ErrorIs(t, err, ErrClosed)
				} else {
					granted.Add(1)
					assert.NoError(t, g.Unlock())
				}
			})
		}
		r.sleepUntil(time.Second)
		require.Positive(t, granted.Load())
		require.NoError(t, c.Close(t.Context()))
		callers.Wait()
		time.Sleep(time.Minute) // for the late grants
	})
}

func TestCallersDoNotPileUp(t *testing.T) {
	for name, r := range map[string]request{"deadlines": within(time.Second, ownName), "TryLock": limitedWait(0)} {
		bubble(t, name, func(t *testing.T) {
			tr := newTraffic(t, 0, Config{}, r)
			tr.offer(10*capacity, 2) // so the client knows the store
			most := 0
			for ; tr.at() < 5*time.Second; time.Sleep(time.Second / capacity / 10) {
				tr.send()
				tr.client.mu.Lock()
				most = max(most, tr.client.gate.Waiting())
				tr.client.mu.Unlock()
			}
			tr.end()
			t.Log("at most", most, "have waited")
			require.Less(t, most, capacity, "more callers wait than the store can serve in their time")
		})
	}
}
