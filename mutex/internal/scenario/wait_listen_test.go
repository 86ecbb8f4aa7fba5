package scenario_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// asked counts the requests of a process, and can replace the store's Listen.
type asked struct {
	*memory.Store
	n      atomic.Int64
	listen func(ctx context.Context, freed func(string)) error
}

func (a *asked) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	a.n.Add(1)
	return a.Store.Acquire(ctx, c)
}

func (a *asked) Listen(ctx context.Context, freed func(string)) error {
	if a.listen != nil {
		return a.listen(ctx, freed)
	}
	return a.Store.Listen(ctx, freed)
}

func TestReleaseNotifications(t *testing.T) {
	deaf := errors.New("deaf")
	silent := func(ctx context.Context, freed func(string)) error {
		freed("")
		<-ctx.Done()
		return nil
	}
	const awake = limits.SlowAfter - time.Second
	for _, c := range []struct {
		name      string
		listen    func(ctx context.Context, freed func(string)) error
		late      time.Duration // until the waiter has the lock
		questions int64         // requests during the wait
		wait      time.Duration
	}{
		{"releases are reported", nil, 0, 60 * 3, awake},
		{"releases are reported to a standby that polls slowly", nil, 0, 60*3 + 20, 2 * time.Minute},
		{"the connection dies silently", silent, 400 * time.Millisecond, 60 * 3, awake},
		{"the connection of a standby that polls slowly dies silently", silent, limits.SlowPause, 60*3 + 20, 2 * time.Minute},
		{"the store cannot listen", func(context.Context, func(string)) error { return deaf }, 125 * time.Millisecond, 60 * 9, awake},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memory.New()
				st := &asked{Store: mem, listen: c.listen}
				holder, waiter := process(t, mem), process(t, st)
				held, err := holder.Lock(t.Context(), "job")
				require.NoError(t, err)
				type result struct {
					guard *mutex.Guard
					at    time.Time
				}
				got := make(chan result)
				go func() {
					g, err := waiter.Lock(context.Background(), "job")
					assert.NoError(t, err)
					got <- result{g, time.Now()}
				}()
				time.Sleep(c.wait)
				assert.LessOrEqual(t, st.n.Load(), c.questions)
				released := time.Now()
				require.NoError(t, held.Unlock())
				a := <-got
				assert.LessOrEqual(t, a.at.Sub(released), c.late)
				require.NoError(t, a.guard.Unlock())
				// The bubble can end without Close, because no goroutine is left.
			})
		})
	}
}

func process(t *testing.T, st store.Store) *mutex.Client {
	t.Helper()
	c, err := mutex.New(st, mutex.Config{})
	require.NoError(t, err)
	return c
}
