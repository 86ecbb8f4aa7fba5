package call_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	"github.com/aaravsoft/leasehold/store"
)

// fake is a store that consists of functions. A test sets only those that it uses.
type fake struct {
	acquire func(context.Context, store.Claim) (store.Lease, error)
	renew   func(context.Context, []store.Claim) ([]store.Result, error)
	release func(context.Context, []store.Claim) ([]store.Result, error)
}

func (f *fake) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return f.acquire(ctx, c)
}

func (f *fake) Renew(ctx context.Context, cs []store.Claim) ([]store.Result, error) {
	return f.renew(ctx, cs)
}

func (f *fake) Release(ctx context.Context, cs []store.Claim) ([]store.Result, error) {
	return f.release(ctx, cs)
}

// deaf returns a store whose calls ignore their context until free is closed, and then succeed.
func deaf(free <-chan struct{}, started *atomic.Int64) *fake {
	batch := func(_ context.Context, cs []store.Claim) ([]store.Result, error) {
		started.Add(1)
		<-free
		return granted(cs), nil
	}
	return &fake{
		acquire: func(_ context.Context, c store.Claim) (store.Lease, error) {
			started.Add(1)
			<-free
			return store.Lease{Name: c.Name, Owner: c.Owner, Token: 7}, nil
		},
		renew: batch, release: batch,
	}
}

// granted returns a success for each claim.
func granted(claims []store.Claim) []store.Result {
	results := make([]store.Result, len(claims))
	for i, c := range claims {
		results[i].Lease = store.Lease{Name: c.Name, Owner: c.Owner}
	}
	return results
}

const limit = 3 * time.Second

var claim = store.Claim{Name: "job", Owner: "me/1", TTL: 10 * time.Second}

// kinds contains the three kinds of calls with the same signature, for tests of all of them.
var kinds = map[string]func(c *call.Calls, ctx context.Context, limit time.Duration, late func(error)) error{
	"acquire": func(c *call.Calls, ctx context.Context, limit time.Duration, late func(error)) error {
		_, err := c.Acquire(ctx, limit, claim, func(_ store.Lease, err error) { late(err) })
		return err
	},
	"renew": func(c *call.Calls, ctx context.Context, limit time.Duration, late func(error)) error {
		_, err := c.Renew(ctx, limit, []store.Claim{claim}, func(_ []store.Result, err error) { late(err) })
		return err
	},
	"release": func(c *call.Calls, ctx context.Context, limit time.Duration, late func(error)) error {
		_, err := c.Release(ctx, limit, []store.Claim{claim}, func(_ []store.Result, err error) { late(err) })
		return err
	},
}

func TestTheResponseIsReturned(t *testing.T) {
	want := store.Lease{Name: "job", Owner: "me/1", Token: 3}
	lost := errors.New("who")
	st := &fake{
		acquire: func(_ context.Context, c store.Claim) (store.Lease, error) {
			assert.Equal(t, claim, c)
			return want, nil
		},
		renew: func(_ context.Context, cs []store.Claim) ([]store.Result, error) {
			return []store.Result{{Lease: want}, {Err: errors.Join(store.ErrLost, lost)}}, nil
		},
	}
	calls := call.New(st)
	lease, err := calls.Acquire(t.Context(), limit, claim, nil)
	require.NoError(t, err)
	assert.Equal(t, want, lease)
	results, err := calls.Renew(t.Context(), limit, []store.Claim{claim, claim}, nil)
	require.NoError(t, err)
	assert.Equal(t, want, results[0].Lease)
	require.NoError(t, results[0].Err)
	require.ErrorIs(t, results[1].Err, store.ErrLost)
	assert.ErrorIs(t, results[1].Err, lost)
}

func TestCallReturnsAtItsTimeout(t *testing.T) {
	for kind, ask := range kinds {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				free := make(chan struct{})
				var started, late atomic.Int64
				calls := call.New(deaf(free, &started))
				start := time.Now()
				err := ask(calls, t.Context(), limit, func(err error) {
					assert.NoError(t, err)
					late.Add(1)
				})
				assert.Equal(t, limit, time.Since(start))
				require.ErrorIs(t, err, store.ErrUnavailable)
				require.ErrorIs(t, err, store.ErrUnclear)
				require.ErrorIs(t, err, call.ErrHung)
				require.ErrorIs(t, err, store.ErrLimit)
				require.ErrorContains(t, err, limit.String())
				require.NotErrorIs(t, err, context.DeadlineExceeded, "the limit has ended the call, not a context")

				time.Sleep(time.Hour)
				assert.Zero(t, late.Load())
				close(free)
				synctest.Wait()
				if kind != "release" {
					assert.EqualValues(t, 1, late.Load(), "the late response is delivered once")
				}
				assert.EqualValues(t, 1, started.Load())
			})
		})
	}
}

func TestLateGrantCarriesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		var started atomic.Int64
		var got store.Lease
		_, err := call.New(deaf(free, &started)).Acquire(t.Context(), limit, claim, func(l store.Lease, _ error) { got = l })
		require.ErrorIs(t, err, call.ErrHung)
		close(free)
		synctest.Wait()
		assert.Equal(t, store.Lease{Name: "job", Owner: "me/1", Token: 7}, got)
	})
}

// A store that honors its context can say itself whether the statement was sent.
func TestStoreRespondsBeforeTheLimit(t *testing.T) {
	for name, unclear := range map[string]bool{"sent": true, "not sent": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := &fake{acquire: func(ctx context.Context, _ store.Claim) (store.Lease, error) {
					deadline, ok := ctx.Deadline()
					assert.True(t, ok)
					<-ctx.Done()
					assert.Equal(t, deadline, time.Now())
					assert.ErrorIs(t, context.Cause(ctx), store.ErrLimit, "the cause is the limit")
					return store.Lease{}, &store.UnavailableError{
						Op: "acquire", Unclear: unclear, RetryAfter: time.Second, Err: errors.Join(errEngine, ctx.Err()),
					}
				}}
				start := time.Now()
				_, err := call.New(st).Acquire(t.Context(), limit, claim, func(store.Lease, error) { t.Error("late") })
				assert.Equal(t, limit*9/10, time.Since(start))
				u, ok := errors.AsType[*store.UnavailableError](err)
				require.True(t, ok)
				assert.Equal(t, unclear, u.Unclear)
				assert.Equal(t, time.Second, u.RetryAfter)
				require.ErrorIs(t, err, store.ErrLimit)
				require.NotErrorIs(t, err, call.ErrHung)
				require.NotErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, errEngine, "the driver's own error stays reachable")
			})
		})
	}
}

func TestCallerLeaves(t *testing.T) {
	for name, tt := range map[string]struct {
		limit, after, returns time.Duration
		deadline              bool
	}{
		"canceled":                                {limit: limit, after: time.Second, returns: time.Second + 25*time.Millisecond},
		"at its deadline":                         {limit: limit, after: time.Second, returns: time.Second + 25*time.Millisecond, deadline: true},
		"short limit":                             {limit: 100 * time.Millisecond, after: 50 * time.Millisecond, returns: 60 * time.Millisecond},
		"shortly before the store's time is up":   {limit: limit, after: 2699 * time.Millisecond, returns: 2724 * time.Millisecond},
		"after the store's time is up":            {limit: limit, after: 2800 * time.Millisecond, returns: 2825 * time.Millisecond},
		"so late that the limit is reached first": {limit: limit, after: 2990 * time.Millisecond, returns: 3000 * time.Millisecond},
		"with its deadline at that of the store":  {limit: limit, after: 2700 * time.Millisecond, returns: 2725 * time.Millisecond, deadline: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				free := make(chan struct{})
				defer close(free)
				var started atomic.Int64
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				want := context.Canceled
				if tt.deadline {
					ctx, cancel = context.WithTimeout(ctx, tt.after)
					defer cancel()
					want = context.DeadlineExceeded
				} else {
					time.AfterFunc(tt.after, cancel)
				}
				start := time.Now()
				_, err := call.New(deaf(free, &started)).Acquire(ctx, tt.limit, claim, nil)
				assert.Equal(t, tt.returns, time.Since(start))
				require.ErrorIs(t, err, call.ErrHung)
				require.ErrorIs(t, err, store.ErrUnclear)
				require.ErrorIs(t, err, want)
				require.NotErrorIs(t, err, store.ErrLimit, "the caller has ended the call, not the limit")
			})
		})
	}
}

func TestStoreHearsThatTheCallerLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(&store.HeldError{Lease: store.Lease{Name: "another lock"}}) })
		st := &fake{acquire: func(ctx context.Context, _ store.Claim) (store.Lease, error) {
			<-ctx.Done()
			return store.Lease{}, &store.UnavailableError{Unclear: true, Err: context.Cause(ctx)}
		}}
		start := time.Now()
		_, err := call.New(st).Acquire(ctx, limit, claim, nil)
		assert.Equal(t, time.Second, time.Since(start))
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, store.ErrUnclear)
		assert.ErrorContains(t, err, "another lock", "the cause is mentioned")
		require.NotErrorIs(t, err, store.ErrHeld, "the cause does not set the class, because this name may have been granted")
		_, held := errors.AsType[*store.HeldError](err)
		assert.False(t, held)
	})
}

func TestContextThatHasEnded(t *testing.T) {
	for kind, ask := range kinds {
		t.Run(kind, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			err := ask(call.New(&fake{}), ctx, limit, func(error) { t.Error("late") }) // a call would panic
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, err, store.ErrUnavailable)
			assert.NotErrorIs(t, err, store.ErrUnclear)
		})
	}
	t.Run("no time left", func(t *testing.T) {
		var started atomic.Int64
		free := make(chan struct{})
		close(free)
		_, err := call.New(deaf(free, &started)).Acquire(t.Context(), 0, claim, nil)
		if err != nil { // an immediate response is allowed
			require.ErrorIs(t, err, store.ErrUnavailable)
		}
	})
}

// Whenever the response arrives, either the return value or late has it, but not both.
func TestEveryResponseArrivesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := rand.Uint64()
		t.Log("seed", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		moments := []time.Duration{0, limit / 2, limit * 9 / 10, limit*9/10 + 25*time.Millisecond, limit, 2 * limit}
		var hung, returned int
		for range 3000 {
			response, leave := moments[random.IntN(len(moments))], moments[random.IntN(len(moments))]
			st := &fake{acquire: func(context.Context, store.Claim) (store.Lease, error) {
				time.Sleep(response)
				return store.Lease{Owner: claim.Owner, Token: 9}, nil
			}}
			ctx, cancel := context.WithTimeout(t.Context(), leave+time.Nanosecond)
			var late atomic.Int64
			lease, err := call.New(st).Acquire(ctx, limit, claim, func(l store.Lease, err error) {
				assert.NoError(t, err)
				assert.EqualValues(t, 9, l.Token)
				late.Add(1)
			})
			cancel()
			synctest.Sleep(2 * limit)
			if err == nil {
				returned++
				assert.EqualValues(t, 9, lease.Token)
				require.Zero(t, late.Load())
				continue
			}
			hung++
			require.ErrorIs(t, err, call.ErrHung)
			require.EqualValues(t, 1, late.Load())
		}
		assert.Positive(t, hung)
		assert.Positive(t, returned)
	})
}

// A client whose calls hang forever keeps trying, and the cost is limited.
func TestAStoreThatNeverResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		var started atomic.Int64
		calls := call.New(deaf(free, &started))
		before := goroutines.Bubble()
		var most int64 = call.MaxHung + 4
		for hour := range 3 {
			for start := time.Now(); time.Since(start) < time.Hour; {
				for _, ask := range kinds {
					assert.ErrorIs(t, ask(calls, t.Context(), limit, func(error) {}), store.ErrUnavailable)
				}
			}
			most += 60
			assert.LessOrEqual(t, started.Load(), 3*most)
			assert.Greater(t, started.Load(), 3*50*int64(hour+1), "the client keeps trying")
		}
		synctest.Wait()
		assert.EqualValues(t, started.Load(), goroutines.Bubble()-before)
		close(free)
		synctest.Wait()
		assert.Equal(t, before, goroutines.Bubble())
	})
}

// As soon as the store responds again, calls are not delayed, even if others still hang.
func TestAStoreThatRespondsAgain(t *testing.T) {
	for kind, ask := range kinds {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			var started atomic.Int64
			st := deaf(free, &started)
			calls := call.New(st)
			fill(t, calls, kind)
			responses := func(_ context.Context, cs []store.Claim) ([]store.Result, error) { return granted(cs), nil }
			st.renew, st.release = responses, responses
			st.acquire = func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{Owner: claim.Owner}, nil }
			start := time.Now()
			for ask(calls, t.Context(), limit, nil) != nil {
			}
			assert.LessOrEqual(t, time.Since(start), call.MinRelief+call.MinRelief/10)
			start = time.Now()
			for range 1000 {
				require.NoError(t, ask(calls, t.Context(), limit, nil))
			}
			assert.Zero(t, time.Since(start))
		})
	}
}

// With a store that responds at once, this measures the overhead.
func BenchmarkAcquire(b *testing.B) {
	st := &fake{acquire: func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{Owner: claim.Owner}, nil }}
	calls := call.New(st)
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	b.ReportAllocs()
	for b.Loop() {
		_, _ = calls.Acquire(ctx, limit, claim, nil)
	}
}
