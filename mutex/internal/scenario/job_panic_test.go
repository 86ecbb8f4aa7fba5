package scenario_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
)

// survive runs f on a goroutine of its own, and returns the value of its panic.
func survive(f func()) (value any) {
	var done sync.WaitGroup
	done.Go(func() {
		defer func() { value = recover() }()
		f()
	})
	done.Wait()
	return value
}

// deeply calls f below that many further calls.
func deeply(depth int, f func()) {
	if depth == 0 {
		f()
		return
	}
	deeply(depth-1, f)
}

func TestJobThatPanicsUnderADeferredUnlockHasFailed(t *testing.T) {
	job := []Option{WithMinHold(time.Minute), WithReopenOnFailure()}
	for name, run := range map[string]func(t *testing.T, c *Client){
		"Unlock": func(t *testing.T, c *Client) {
			defer assertLockWith(t, c, job...).Unlock()
			panic("no template")
		},
		"UnlockContext, far below the deferred function": func(t *testing.T, c *Client) {
			g := assertLockWith(t, c, job...)
			defer deeply(200, func() { _ = g.UnlockContext(t.Context()) })
			panic("no template")
		},
		"a slot": func(t *testing.T, c *Client) {
			g, _ := c.Counted("job", 1).Lock(t.Context(), job...)
			defer g.Unlock()
			panic("no template")
		},
		"LockAll": func(t *testing.T, c *Client) {
			all, _ := c.LockAll(t.Context(), []string{"a", "job", "z"}, job...)
			defer all.Unlock()
			panic("no template")
		},
		"during another panic": func(t *testing.T, c *Client) {
			defer func() {
				defer assertLockWith(t, c, job...).Unlock()
				panic("no template")
			}()
			panic("earlier")
		},
	} {
		bubble(t, name, func(t *testing.T) {
			c := newRig(t).client(three())
			require.Equal(t, "no template", survive(func() { run(t, c) }))
			assert.Equal(t, []string{"failed 0s the work has panicked, or ended its goroutine"}, told(history(t, c, "job")))
			assert.False(t, once(t, c), "the work may have been done before the panic")
		})
	}
}

func TestJobThatEndsItsGoroutineHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).client(three())
		survive(func() {
			defer assertLockWith(t, c, WithHistory(time.Hour)).Unlock()
			runtime.Goexit()
		})
		assert.Equal(t, Failed, history(t, c, "job")[0].Outcome)
	})
}

func TestPanicOutsideAJobIsNotItsFailure(t *testing.T) {
	hold := WithMinHold(time.Minute)
	for name, run := range map[string]func(t *testing.T, c *Client){
		"after the Unlock": func(t *testing.T, c *Client) {
			g := assertLockWith(t, c, hold)
			defer g.Unlock()
			_ = g.Do(works(0, nil))
			panic("later")
		},
		"before the Lock": func(t *testing.T, c *Client) {
			defer deeply(200, func() { defer assertLockWith(t, c, hold).Unlock() })
			panic("earlier")
		},
		"in a joined call, and recovered": func(t *testing.T, c *Client) {
			_ = c.Do(t.Context(), "job", func(ctx context.Context) error {
				defer func() { _ = recover() }()
				joined, _ := c.Lock(ctx, "job", WithJoin())
				defer joined.Unlock()
				panic("handled")
			}, hold)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			c := newRig(t).client(three())
			survive(func() { run(t, c) })
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, c, "job")))
		})
	}
}

// assertLockWith locks "job" on another goroutine than the test's own.
func assertLockWith(t *testing.T, c *Client, opts ...Option) *Guard {
	g, err := c.Lock(t.Context(), "job", opts...)
	assert.NoError(t, err)
	return g
}
