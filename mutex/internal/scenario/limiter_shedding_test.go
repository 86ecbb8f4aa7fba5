package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

const (
	capacity = 100                        // locks per second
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

// offer sends rate requests per second, until a second of the test.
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

// end waits for all callers, and checks that nothing was lost or left.
func (tr *traffic) end() {
	tr.callers.Wait()
	require.NoError(tr.t, tr.held.Unlock(), "the held lock")
	time.Sleep(3 * time.Second)
	for row := range tr.mem.List(context.Background(), "") {
		require.FailNow(tr.t, "a row is left", row.Name)
	}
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

// TestLastingOverload checks that each kind of Lock goes through the concurrency limiter. Package limiter tests the
// limiter itself.
func TestLastingOverload(t *testing.T) {
	for _, test := range []struct {
		name    string
		request request
		lag     time.Duration
		calls   int // of the store, for one lock
	}{
		{"deadlines", within(time.Second, ownName), 0, 2},
		{"replicas", within(time.Second, ownName), 200 * time.Millisecond, 2},
		{"WithWait", limitedWait(300 * time.Millisecond), 0, 2},
		{"sets", within(time.Second, func(ctx context.Context, c *Client, n int) (*Guard, error) {
			return c.Counted(fmt.Sprint("tenant/", n), 3).Lock(ctx)
		}), 0, 3},
	} {
		bubble(t, test.name, func(t *testing.T) {
			tr, possible := newTraffic(t, test.lag, Config{}, test.request), capacity*2/test.calls
			tr.offer(3*possible, 6)
			tr.end()
			require.Greater(t, tr.rate(2, 6), possible*7/10)
			require.Greater(t, int(tr.shed.Load()), tr.sent/4)
			granted := tr.sent - int(tr.shed.Load())
			require.LessOrEqual(t, int(tr.server.acquires.Load()), granted+1+granted/20, "a caller that is rejected costs no statement")
		})
	}
}

func TestRequestsForLockedRowsLeaveRoomForOthers(t *testing.T) {
	for _, latency := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond} {
		bubble(t, fmt.Sprint("one in five waits until its deadline, and the others take ", latency), func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: latency})
			c := r.on(lockedRows{r.faults}, Config{})
			var callers sync.WaitGroup
			for n := range 2000 {
				name, limit := fmt.Sprint("order/", n), time.Second
				if n > 500 && n%5 == 0 {
					name, limit = "locked/"+name, 2*time.Second
				}
				callers.Go(func() {
					ctx, cancel := context.WithTimeout(context.Background(), limit)
					defer cancel()
					if g, err := c.Lock(ctx, name); limit == time.Second && assert.NoError(t, err) {
						assert.NoError(t, g.Unlock())
					}
				})
				time.Sleep(5 * time.Millisecond)
			}
			callers.Wait()
			time.Sleep(time.Minute)
		})
	}
}

// lockedRows is a store in which another session has locked the rows of all names that begin with "locked/".
type lockedRows struct{ store.Store }

func (s lockedRows) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if strings.HasPrefix(c.Name, "locked/") {
		<-ctx.Done()
		return store.Lease{}, downError(ctx.Err())
	}
	return s.Store.Acquire(ctx, c)
}

func TestReleasesOfLateGrantsCountAgainstTheLimit(t *testing.T) {
	bubble(t, "at most a probe is sent behind them, until a grant shows that they are no queue", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{NoBreaker: true})
		var callers sync.WaitGroup
		burst := func(first int) {
			for n := range 100 {
				callers.Go(func() {
					_, cancel, err := within(time.Second, ownName)(c, first+n)
					cancel()
					assert.Error(t, err)
				})
			}
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		burst(0)
		time.Sleep(2 * time.Second) // the requests are abandoned, and their cleanups find no rows

		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: 2 * time.Second})
		r.faults.Free()
		synctest.Wait()
		before := r.faults.Calls(faultstore.Acquire)
		burst(100)
		synctest.Wait()
		require.LessOrEqual(t, r.faults.Calls(faultstore.Acquire)-before, 1)

		callers.Wait()
		r.faults.Clear()
		r.faults.Free()
		time.Sleep(time.Minute)
	})
}

func TestCallerWhoIsRejected(t *testing.T) {
	bubble(t, "cannot try again at once; hooks hear of each one, and the log once", func(t *testing.T) {
		var refused atomic.Int64
		var log strings.Builder
		tr := newTraffic(t, 0, Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Hooks: Hooks{Refused: func(e Event) {
			assert.ErrorIs(t, e.Err, ErrOverloaded)
			refused.Add(1)
		}}}, func(c *Client, n int) (*Guard, context.CancelFunc, error) {
			came := time.Now()
			g, cancel, err := within(time.Second, ownName)(c, n)
			if err != nil {
				assert.GreaterOrEqual(t, time.Since(came), limiter.Slack)
			}
			return g, cancel, err
		})
		tr.offer(4*capacity, 3)
		tr.end()
		require.NoError(t, tr.client.Close(t.Context()))
		require.Equal(t, tr.shed.Load(), refused.Load())
		require.Equal(t, 1, strings.Count(log.String(), "overloaded"))
	})
}

func TestOverloadWithoutResponses(t *testing.T) {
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
	bubble(t, "nor is one that has just fallen silent", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 20 * time.Millisecond})
		c := r.client(Config{})
		require.NoError(t, mustLock(t, c, "first").Unlock())
		r.faults.Clear()
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		var callers sync.WaitGroup
		for n := range 200 {
			callers.Go(func() {
				_, cancel, err := within(time.Second, ownName)(c, n)
				cancel()
				assert.ErrorIs(t, err, ErrUnavailable)
				assert.NotErrorIs(t, err, ErrOverloaded)
			})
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

func TestBurstOfTryLocksIsServed(t *testing.T) {
	bubble(t, "each waits in the limiter for as long as for a response", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, limitedWait(0))
		for range 2 * capacity {
			tr.send()
		}
		tr.end()
		require.Equal(t, tr.sent, tr.rate(0, 1))
	})
}

func TestTryLockBehindACallerAtTheLimiter(t *testing.T) {
	bubble(t, "hears that the name is held, not that the store is overloaded", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Minute, ownName))
		for range capacity {
			tr.send()
		}
		synctest.Wait()
		tr.send()
		synctest.Wait()
		_, _, err := limitedWait(0)(tr.client, tr.sent)
		assert.ErrorIs(t, err, ErrHeld)
		tr.end()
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

func TestLimiterCountsOnlyRequests(t *testing.T) {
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
	bubble(t, "requests that hang do not block the limiter, and Close ends the waits in it", func(t *testing.T) {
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

func TestMaxInFlight(t *testing.T) {
	for _, limit := range []int{1, 1200} { // The adaptive limit is never below 2, and begins at 1,000.
		bubble(t, fmt.Sprint("exactly ", limit, " requests are sent, and the others follow"), func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 2 * time.Second})
			c := r.client(Config{MaxInFlight: limit})
			var callers sync.WaitGroup
			for n := range limit + 3 {
				callers.Go(func() {
					assert.NoError(t, c.Do(t.Context(), fmt.Sprint(n), func(context.Context) error { return nil }))
				})
			}
			time.Sleep(time.Second)
			assert.Equal(t, limit, r.faults.Calls(faultstore.Acquire))
			callers.Wait()
		})
	}
	bubble(t, "held locks do not count, whatever their kind", func(t *testing.T) {
		c := newRig(t).client(Config{MaxInFlight: 1})
		all, err := c.LockAll(t.Context(), []string{"a", "b"})
		require.NoError(t, err)
		slot, err := c.Counted("slots", 20).Lock(t.Context())
		require.NoError(t, err)
		require.NoError(t, c.RWLock("table", 4).Write(t.Context(), func(context.Context) error { return nil }))
		require.NoError(t, errors.Join(slot.Unlock(), all.Unlock()))
	})
	bubble(t, "a negative number is rejected", func(t *testing.T) {
		_, err := New(newRig(t).mem, Config{MaxInFlight: -1})
		require.ErrorIs(t, err, ErrInvalid)
		require.ErrorContains(t, err, "MaxInFlight is -1")
	})
}
