package mutex

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
)

// Fake time stands still while a goroutine waits for a mutex. So the first test lets a cpuLimiter measure a wait in real time,
// and the second one gives a client limiters that have measured one.

func TestCPULimiterIsSlowOnlyWhileItIsCrowded(t *testing.T) {
	const wait = time.Millisecond
	slow := func(d *cpuLimiter) bool { return d.tooSlowFor(time.Unix(0, 0), time.Unix(0, 0).Add(3*wait)) }
	d := new(cpuLimiter)
	d.callers.Store(crowd - 2)
	d.mu.Lock()
	d.run(func() { require.False(t, slow(d), "few callers do not wait") })

	d.callers.Store(crowd - 1)
	var caller sync.WaitGroup
	caller.Go(func() { d.run(func() { assert.True(t, slow(d)) }) })
	for !waitsAtACPULimiter() {
		runtime.Gosched()
	}
	time.Sleep(wait)
	d.mu.Unlock()
	caller.Wait()
	require.False(t, slow(d), "the crowd has gone")
}

func waitsAtACPULimiter() bool {
	stacks := make([]byte, 1<<20)
	for stack := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
		if bytes.Contains(stack, []byte("(*cpuLimiter).run")) && bytes.Contains(stack, []byte("(*Mutex).Lock")) {
			return true
		}
	}
	return false
}

func TestCallerWhoIsRejectedEndsWithItsParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		parent, cancel := context.WithTimeout(t.Context(), limiter.Slack/2)
		defer cancel()
		deadline, _ := parent.Deadline()
		c.limiter.cpu[limiter.QueueFor(time.Now(), deadline)].full.Store(true)

		_, err := c.Lock(t.Context(), "job", WithParent(parent))
		require.ErrorIs(t, err, ErrOverloaded)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, limiter.Slack/2, r.at())
	})
}

func TestSlowCPULimiterTurnsAwayOnlyItsHastyCallers(t *testing.T) {
	const unlimited = 0
	for name, test := range map[string]struct {
		queue, time time.Duration // of the callers at the slow limiter, and of the new caller
		waited      time.Duration
		want        error
	}{
		"a caller of its queue":           {time.Second, time.Second, 260 * time.Millisecond, ErrOverloaded},
		"one of its queue with more time": {time.Second, 1500 * time.Millisecond, 260 * time.Millisecond, nil},
		"one of a longer queue":           {time.Second, 2 * time.Second, time.Hour, nil},
		"one of a shorter queue":          {time.Minute, time.Second, time.Hour, nil},
		"one beside a batch":              {unlimited, time.Second, time.Hour, nil},
		"one without a deadline":          {unlimited, unlimited, time.Hour, nil},
	} {
		bubble(t, name, func(t *testing.T) {
			within := func(d time.Duration) context.Context {
				if d == unlimited {
					return t.Context()
				}
				ctx, cancel := context.WithTimeout(t.Context(), d)
				t.Cleanup(cancel)
				return ctx
			}
			r := newRig(t)
			c := r.client(Config{})
			deadline, _ := within(test.queue).Deadline()
			d := &c.limiter.cpu[limiter.QueueFor(time.Now(), deadline)]
			d.callers.Store(crowd)
			d.waited.Store(int64(test.waited))

			g, err := c.Lock(within(test.time), "job")
			require.ErrorIs(t, err, test.want)
			if err == nil {
				require.Zero(t, r.at())
				require.NoError(t, g.Unlock())
			} else {
				require.Equal(t, limiter.Slack, r.at())
				require.Zero(t, r.faults.Calls(faultstore.All))
			}
		})
	}
}
