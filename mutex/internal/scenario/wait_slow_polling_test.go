package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// surveyed also counts surveys.
type surveyed struct{ asked }

func (s *surveyed) Survey(ctx context.Context, names []string) (store.Survey, error) {
	s.n.Add(1)
	return s.Store.Survey(ctx, names)
}

// oneOf returns the Lock of a name, or of so many slots.
func oneOf(c *mutex.Client, slots int) func(context.Context, ...mutex.Option) (*mutex.Guard, error) {
	if slots > 1 {
		return c.Counted("job", slots).Lock
	}
	return func(ctx context.Context, opts ...mutex.Option) (*mutex.Guard, error) {
		return c.Lock(ctx, "job", opts...)
	}
}

// standBy waits for a lock on another goroutine.
func standBy(t *testing.T, c *mutex.Client, slots int) <-chan *mutex.Guard {
	got := make(chan *mutex.Guard, 1)
	go func() {
		g, err := oneOf(c, slots)(t.Context())
		assert.NoError(t, err)
		got <- g
	}()
	return got
}

func TestStandbyPollsSlowlyAndKeepsItsTurn(t *testing.T) {
	deaf := func(context.Context, func(string)) error { return errors.New("deaf") }
	for _, c := range []struct {
		slots    int
		listen   func(context.Context, func(string)) error
		requests int64         // in a minute
		late     time.Duration // until it has a released lock
	}{
		{1, nil, 16, 0},
		{1, deaf, 61, time.Second},
		{2, nil, 16 + 61, time.Second},
		{20, nil, 16 + 61, time.Second},
	} {
		for seed := range pace.ExhaustiveOrQuick[uint64](3, 1) {
			t.Run(fmt.Sprintf("%d slots, deaf %v, seed %d", c.slots, c.listen != nil, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					random, mem := rand.New(rand.NewPCG(seed, 0)), memory.New()
					lock := oneOf(process(t, mem), c.slots)
					held := make([]*mutex.Guard, c.slots)
					for i := range held {
						held[i], _ = lock(t.Context())
						defer held[i].Unlock()
					}
					st := &surveyed{asked{Store: mem, listen: c.listen}}
					got := standBy(t, process(t, st), c.slots)
					time.Sleep(time.Minute + 2*time.Second)
					st.n.Store(0)
					time.Sleep(time.Minute)
					require.LessOrEqual(t, st.n.Load(), c.requests)

					time.Sleep(random.N(4 * time.Second))
					released := time.Now()
					require.NoError(t, held[random.IntN(c.slots)].Unlock())
					if c.slots == 1 {
						_, err := lock(t.Context(), mutex.WithWait(0))
						require.ErrorIs(t, err, mutex.ErrHeld, "the last holder must not overtake it")
					}
					g := <-got
					require.LessOrEqual(t, time.Since(released), c.late)
					require.NoError(t, g.Unlock())
				})
			})
		}
	}
}

func TestSlowPollingStandbysGetACrashedHoldersLockInTimeAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		network := faultstore.Wrap(mem)
		crashed, err := process(t, network).Lock(t.Context(), "job")
		require.NoError(t, err)
		first := standBy(t, process(t, mem), 1)
		time.Sleep(time.Second)
		behind := &asked{Store: mem}
		second := standBy(t, process(t, behind), 1)
		time.Sleep(time.Minute + 2*time.Second)
		behind.n.Store(0)
		time.Sleep(time.Minute)
		require.LessOrEqual(t, behind.n.Load(), int64(16), "the second one polls slowly too")

		network.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: &store.UnavailableError{Err: errors.New("no network")}})
		row, err := mem.Get(t.Context(), "job")
		require.NoError(t, err)
		g := <-first
		require.WithinRange(t, time.Now(), row.Expires, row.Expires.Add(50*time.Millisecond))

		released := time.Now()
		require.NoError(t, g.Unlock())
		require.NoError(t, (<-second).Unlock())
		require.LessOrEqual(t, time.Since(released), 4*time.Second)
		require.ErrorIs(t, crashed.Unlock(), mutex.ErrLost)
	})
}
