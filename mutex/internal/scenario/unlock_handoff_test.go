package scenario_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// lineUp lets a caller wait for the name "job". Its guard is nil if it gets no lock.
func lineUp(ctx context.Context, c *Client, opts ...Option) <-chan *Guard {
	next := make(chan *Guard, 1)
	go func() {
		g, _ := c.Lock(ctx, "job", opts...)
		next <- g
	}()
	synctest.Wait()
	return next
}

type handoffPair struct{ *pair }

func (handoffPair) Queues() bool            { return true }
func (handoffPair) Passes(store.Store) bool { return true }

func TestHandoff(t *testing.T) {
	bubble(t, "it takes one request, after the end of the context", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
		const slow = 50 * time.Millisecond
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: slow, Before: func() { assert.Error(t, first.Context().Err()) }})
		require.NoError(t, first.Unlock())
		second := <-next
		assert.Equal(t, 2, r.faults.Calls(faultstore.All))
		assert.Equal(t, second.Owner(), r.owner("job"))
		assert.Greater(t, second.Token(), first.Token())
		assert.Equal(t, threeTrust-slow, second.Remaining(), "the trust window counts from before the request")
		require.NoError(t, second.Unlock())
	})
	bubble(t, "a wrapper sees a release for each grant", func(t *testing.T) {
		r := newRig(t)
		c := r.on(struct{ *faultstore.Store }{r.faults}, three())
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
		require.NoError(t, first.Unlock())
		require.NoError(t, (<-next).Unlock())
		assert.Equal(t, 2, r.faults.Calls(faultstore.Release))
	})
	bubble(t, "a process that waits goes first", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, own, other := mustLock(t, c, "job"), lineUp(t.Context(), c), lineUp(t.Context(), r.healthy(three()))
		time.Sleep(time.Millisecond)
		require.NoError(t, first.Unlock())
		synctest.Wait()
		require.Empty(t, own)
		require.NoError(t, (<-other).Unlock())
		require.NoError(t, (<-own).Unlock())
	})
	bubble(t, "a minimum hold keeps the name locked", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, next := mustLock(t, c, "job", WithMinHold(time.Minute)), lineUp(t.Context(), c)
		require.NoError(t, first.Unlock())
		require.NoError(t, (<-next).Unlock())
		assert.GreaterOrEqual(t, r.at(), time.Minute)
	})
	bubble(t, "replicas confirm the grant, and Unlock does not wait for them", func(t *testing.T) {
		r := newPairRig(t)
		r.faults = faultstore.Wrap(handoffPair{r.pair})
		c := r.client(Config{})
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
		r.sleepUntil(50 * time.Millisecond)
		r.set(func() { r.lag = time.Second })
		require.NoError(t, first.Unlock())
		assert.Equal(t, 50*time.Millisecond, r.at())
		second := <-next
		assert.GreaterOrEqual(t, r.at(), time.Second)
		assert.Zero(t, r.faults.Calls(faultstore.Release))
		require.NoError(t, second.Unlock())
	})
	bubble(t, "a caller with a minimum hold asks for itself", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c, WithMinHold(time.Hour), WithWait(time.Minute))
		require.NoError(t, first.Unlock())
		assert.Equal(t, 1, r.faults.Calls(faultstore.Release))
		require.NoError(t, (<-next).Unlock())
	})
}

func TestHandoffEdgeCases(t *testing.T) {
	bubble(t, "a busy name is free now and then, for clients without a next-waiter row", func(t *testing.T) {
		for hold, releases := range map[time.Duration]int{0: 3, 50 * time.Millisecond: 13, time.Second: 39} {
			r := newRig(t)
			c := r.client(three())
			g := mustLock(t, c, "job")
			for range 39 {
				next := lineUp(t.Context(), c)
				time.Sleep(hold)
				require.NoError(t, g.Unlock())
				g = <-next
			}
			assert.Equal(t, releases, r.faults.Calls(faultstore.Release), "holds of %v", hold)
			require.NoError(t, g.Unlock())
		}
	})
	bubble(t, "a slow response is no failure for the breaker", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 2 * time.Second})
		require.NoError(t, first.Unlock())
		assert.Zero(t, stateOf(c).Breaker.Failures)
		require.NoError(t, (<-next).Unlock())
	})
	bubble(t, "a caller who comes while an unwanted row is deleted gets a row of its own", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, impatient := mustLock(t, c, "job"), lineUp(t.Context(), c, WithWait(5*time.Millisecond))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire | faultstore.Release, Delay: 10 * time.Millisecond})
		go func() { assert.NoError(t, first.Unlock()) }()
		r.sleepUntil(15 * time.Millisecond)
		require.Nil(t, <-impatient)
		second := mustLock(t, c, "job")
		assert.Equal(t, second.Owner(), r.owner("job"))
		require.NoError(t, second.Unlock())
	})
	bubble(t, "Unlock reports that the row was gone", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
		_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: first.Owner()}})
		require.NoError(t, err)
		require.ErrorIs(t, first.Unlock(), ErrLost)
		require.NoError(t, (<-next).Unlock())
	})
}

func TestHandoffSurvivesFaults(t *testing.T) {
	broken := errors.New("the network is broken")
	for name, f := range map[string]faultstore.Fault{
		"no fault":      {},
		"not sent":      {Fail: downError(broken)},
		"request lost":  {Fail: unclearError(broken)},
		"response lost": {Lose: unclearError(broken)},
		"request late":  {HangBefore: true},
		"response late": {HangAfter: true},
		"panic":         {Panic: true},
	} {
		f.Ops, f.Times = faultstore.Acquire, 1
		bubble(t, name+": the next caller gets the lock", func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			first, next := mustLock(t, c, "job"), lineUp(t.Context(), c)
			r.faults.Add(f)
			require.NoError(t, first.Unlock())
			assert.Equal(t, 1, r.faults.Hits())
			second := <-next
			assert.LessOrEqual(t, r.at(), threeTrust/4)
			r.faults.Free()
			time.Sleep(time.Minute)
			require.NoError(t, second.Unlock())
		})
		bubble(t, name+": a caller who has left leaves no row", func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			first, next := mustLock(t, c, "job"), lineUp(ctx, c)
			f.Before = func() { leave(); assert.Nil(t, <-next) }
			r.faults.Add(f)
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: time.Millisecond})
			require.NoError(t, first.Unlock())
			_, found := r.row("job")
			assert.False(t, found, "the program may exit now")
			synctest.Wait()
			r.faults.Free()
			synctest.Wait()
			_, found = r.row("job")
			assert.False(t, found)
		})
	}
}
