package scenario_test

import (
	"context"
	"io"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestOnceWithAWaitDoesNotRepeatTheTick(t *testing.T) {
	const hold = time.Minute
	for name, test := range map[string]struct{ late, wait, waited time.Duration }{
		"a short wait":                     {0, 10 * time.Second, 10 * time.Second},
		"a wait beyond the hold":           {0, time.Hour, hold / 2},
		"a late instance with a long wait": {29 * time.Second, 50 * time.Second, hold / 2},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			require.True(t, once(t, r.client(three())))
			time.Sleep(test.late)

			ran, err := r.client(three()).Once(t.Context(), "job", hold, works(0, nil), WithWait(test.wait))
			require.NoError(t, err)
			assert.False(t, ran)
			assert.Equal(t, test.late+test.waited, r.at())
		})
	}
}

// crashing is the store of a process that neither renews its locks nor writes its records after a crash.
type crashing struct {
	*memory.Store
	crashed atomic.Bool
}

func (c *crashing) Acquire(ctx context.Context, claim store.Claim) (store.Lease, error) {
	if c.crashed.Load() {
		return store.Lease{}, downError(io.EOF)
	}
	return c.Store.Acquire(ctx, claim)
}

func (c *crashing) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if c.crashed.Load() {
		return nil, downError(io.EOF)
	}
	return c.Store.Renew(ctx, claims)
}

func TestOnceReportsARunThatHasCrashed(t *testing.T) {
	for name, opts := range map[string][]Option{"with a history": nil, "without a history": {WithHistory(0)}} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			st := &crashing{Store: r.mem}
			g := mustLock(t, r.on(st, three()), "job", append(opts, WithMinHold(time.Minute))...)
			defer g.Unlock()
			synctest.Wait()
			st.crashed.Store(true)

			other := r.healthy(three())
			r.sleepUntil(3*time.Second - time.Millisecond)
			require.False(t, once(t, other), "a crash cannot be told from a live run yet")

			r.sleepUntil(3 * time.Second)
			ran, err := other.Once(t.Context(), "job", time.Minute, works(0, nil))
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorContains(t, err, "probably crashed")
			require.False(t, ran)

			r.sleepUntil(time.Minute + time.Second)
			assert.True(t, once(t, other))
		})
	}
}

// listCounter counts the reads of the history.
type listCounter struct {
	*memory.Store
	lists atomic.Int64
}

func (c *listCounter) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	c.lists.Add(1)
	return c.Store.List(ctx, prefix)
}

func TestOnceSkipsALiveOrFinishedRunInSilence(t *testing.T) {
	for name, test := range map[string]struct {
		opts       []Option
		unlocks    bool
		sameClient bool
		reads      bool
	}{
		"running":                         {},
		"running, without a history":      {opts: []Option{WithHistory(0)}},
		"running in the same client":      {opts: []Option{WithHistory(0)}, sameClient: true},
		"finished":                        {unlocks: true},
		"running, with a much longer TTL": {opts: []Option{WithTTL(2 * time.Minute)}, reads: true},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.healthy(three())
			g := mustLock(t, c, "job", append(test.opts, WithMinHold(time.Minute))...)
			defer g.Unlock()
			if test.unlocks {
				require.NoError(t, g.Unlock())
			}
			st := &listCounter{Store: r.mem}
			if !test.sameClient {
				c = r.on(st, three())
			}

			time.Sleep(20 * time.Second)
			assert.False(t, once(t, c))
			assert.Equal(t, test.reads, st.lists.Load() > 0)
		})
	}
}
