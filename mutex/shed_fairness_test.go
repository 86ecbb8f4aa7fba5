package mutex

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverloadStarvesNobody(t *testing.T) {
	overload := func(t *testing.T, cfg Config) *traffic {
		tr := newTraffic(t, 0, cfg, within(time.Second, ownName))
		tr.callers.Go(func() { tr.offer(4*capacity, 6) })
		time.Sleep(2 * time.Second)
		return tr
	}
	bubble(t, "callers without a deadline get one name in their order", func(t *testing.T) {
		tr := overload(t, Config{})
		var next atomic.Int64
		for n := range int64(5) {
			tr.callers.Go(func() {
				g := mustLock(t, tr.client, "job")
				assert.Equal(t, n, next.Add(1)-1)
				assert.Less(t, tr.at(), 4*time.Second)
				assert.NoError(t, g.Unlock())
			})
			time.Sleep(time.Millisecond)
		}
		tr.end()
	})
	bubble(t, "the process keeps its place in line", func(t *testing.T) {
		tr := overload(t, Config{})
		other := mustLock(t, tr.healthy(Config{}), "job")
		tr.callers.Go(func() { assert.NoError(t, mustLock(t, tr.client, "job").Unlock()) })
		time.Sleep(500 * time.Millisecond)
		for n := range 2 * capacity { // two seconds of work for the store
			tr.callers.Go(func() { assert.NoError(t, mustLock(t, tr.client, fmt.Sprint("batch/", n)).Unlock()) })
		}
		time.Sleep(2 * time.Second)
		require.NoError(t, other.Unlock())
		_, err := tr.healthy(Config{}).TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrHeld)
		tr.end()
	})
	bubble(t, "a batch with minutes of time lets callers with a second go between", func(t *testing.T) {
		tr := newTraffic(t, 0, Config{}, within(time.Second, ownName))
		tr.offer(2*capacity, 1) // so the client knows the store
		tr.offer(capacity/4, 3)
		for n := range 4 * capacity {
			tr.callers.Go(func() { assert.NoError(t, tr.try(within(time.Minute, ownName), -n)) })
		}
		tr.offer(capacity/4, 7)
		tr.end()
		// The batch takes four seconds. In the first one, those that were sent at once are still in front.
		require.GreaterOrEqual(t, tr.rate(4, 7), capacity/4)
	})
	bubble(t, "hasty callers of one name delay neither a patient caller of it, nor those of other names", func(t *testing.T) {
		tr := overload(t, Config{})
		for n := 0; tr.at() < 4*time.Second; n++ {
			tr.callers.Go(func() { _ = tr.try(within(100*time.Millisecond, ownName), 0) })
			if n%20 == 0 {
				tr.callers.Go(func() {
					came := time.Now()
					assert.NoError(t, tr.try(within(5*time.Second, ownName), -n)) // the first one wants that name
					assert.Less(t, time.Since(came), time.Second)
				})
			}
			time.Sleep(20 * time.Millisecond)
		}
		tr.end()
	})
	bubble(t, "callers with too little time do not block those with just enough", func(t *testing.T) {
		tr := overload(t, Config{})
		for n := 1; n <= 100; n++ {
			tr.callers.Go(func() { _ = tr.try(within(150*time.Millisecond, ownName), -n) })
			if n%10 == 0 {
				tr.callers.Go(func() { assert.NoError(t, tr.try(within(390*time.Millisecond, ownName), -1000*n)) })
			}
			time.Sleep(20 * time.Millisecond)
		}
		tr.end()
	})
	bubble(t, "hooks hear of each caller that is shed, and the log once", func(t *testing.T) {
		var refused atomic.Int64
		var log strings.Builder
		tr := overload(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Hooks: Hooks{Refused: func(e Event) {
			assert.ErrorIs(t, e.Err, ErrOverloaded)
			refused.Add(1)
		}}})
		tr.end()
		require.NoError(t, tr.client.Close(t.Context()))
		require.Equal(t, tr.shed.Load(), refused.Load())
		require.Equal(t, 1, strings.Count(log.String(), "overloaded"))
	})
}

func TestPatientCallerDoesNotTakeOthersBehindABatch(t *testing.T) {
	for name, busy := range map[string]func(context.Context, *Client, int) (*Guard, error){
		"of its name": func(ctx context.Context, c *Client, _ int) (*Guard, error) { return ownName(ctx, c, 0) },
		"of its set":  func(ctx context.Context, c *Client, _ int) (*Guard, error) { return c.Counted("tenant/0", 3).Lock(ctx) },
	} {
		bubble(t, name, func(t *testing.T) {
			tr := newTraffic(t, 0, Config{}, within(time.Second, ownName))
			tr.offer(2*capacity, 1) // so the client knows the store
			tr.sleepUntil(2 * time.Second)
			for n := range 5 * capacity {
				tr.callers.Go(func() { assert.NoError(t, tr.try(within(time.Minute, ownName), -1-n)) })
			}
			tr.sleepUntil(3500 * time.Millisecond)
			tr.callers.Go(func() { assert.NoError(t, tr.try(within(time.Minute, busy), 0)) })
			tr.sleepUntil(4 * time.Second)
			tr.request = within(time.Second, busy)
			tr.offer(4, 6)
			tr.end()
			require.Equal(t, 4, tr.rate(4, 6))
		})
	}
}
