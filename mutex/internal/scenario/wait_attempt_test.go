package scenario_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// newBatchingClient returns a client whose acquisitions are batched, and take 10 ms.
func newBatchingClient(t *testing.T, cfg Config) *Client {
	faults := faultstore.Wrap(memory.New())
	faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 10 * time.Millisecond})
	c, err := New(callpath.Batched(faults), cfg)
	require.NoError(t, err)
	return c
}

// freezable is a user's context all of whose methods block while frozen is set.
type freezable struct {
	context.Context
	frozen *atomic.Bool
	thaw   chan struct{}
}

func (f freezable) block() {
	if f.frozen.Load() {
		<-f.thaw
	}
}

func (f freezable) Deadline() (time.Time, bool) { f.block(); return f.Context.Deadline() }
func (f freezable) Done() <-chan struct{}       { f.block(); return f.Context.Done() }
func (f freezable) Err() error                  { f.block(); return f.Context.Err() }
func (f freezable) Value(key any) any           { f.block(); return f.Context.Value(key) }

// One goroutine delivers all grants of a batch. If it ran any code of one caller, that caller could stall the others.
func TestBlockedUserCodeDoesNotDelayTheBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var frozen atomic.Bool
		thaw := make(chan struct{})
		c := newBatchingClient(t, Config{
			Hooks:  Hooks{Acquired: func(Event) { <-thaw }},
			Logger: slog.New(slog.DiscardHandler),
		})
		var callers sync.WaitGroup
		var served atomic.Int64
		for i := range 20 {
			callers.Go(func() {
				ctx := []context.Context{t.Context(), freezable{t.Context(), &frozen, thaw}, t.Context(), freezable{context.Background(), &frozen, thaw}}[i%4]
				g, err := c.Lock(ctx, fmt.Sprint("order/", i))
				if assert.NoError(t, err) && i%2 == 0 {
					served.Add(1)
				}
				<-thaw
				assert.NoError(t, g.Unlock())
			})
			synctest.Wait()
		}
		frozen.Store(true)
		time.Sleep(time.Second)
		assert.EqualValues(t, 10, served.Load())
		close(thaw)
		callers.Wait()
		require.NoError(t, c.Close(t.Context()))
	})
}

func TestQueuedRequestsNeedNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBatchingClient(t, Config{})
		var callers sync.WaitGroup
		lock := func(from, to int) {
			for i := from; i < to; i++ {
				callers.Go(func() { assert.NoError(t, c.Do(t.Context(), fmt.Sprint("order/", i), context.Cause)) })
				synctest.Wait()
			}
		}
		lock(0, 2) // they fill the slots for statements
		before := goroutines.Bubble()
		lock(2, 102)
		assert.Equal(t, 100, goroutines.Bubble()-before, "only the callers themselves")
		callers.Wait()
		require.NoError(t, c.Close(t.Context()))
	})
}
