package heartbeat_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

func TestFailures(t *testing.T) {
	t.Run("a failed renewal is retried", func(t *testing.T) {
		st := &fakeStore{}
		bubble(t, st, func(w *world) {
			// With any jitter, the third retry comes within 175 ms, and the fourth after at least 187.5 ms.
			const outage = 180 * ms
			var broken time.Time
			st.respond = func(context.Context, int, []store.Claim) error {
				if broken.IsZero() {
					broken = time.Now()
				}
				if time.Since(broken) < outage {
					return unclear()
				}
				return nil
			}
			g := w.add("job", 3*time.Second, time.Second)
			time.Sleep(10 * time.Second)
			assert.True(w.t, g.live())
			failures := g.failures()
			require.Len(w.t, failures, 4)
			require.ErrorIs(w.t, failures[0], errNetwork)
			calls := st.seen("job")
			for i, most := range []time.Duration{25 * ms, 50 * ms, 100 * ms} {
				wait := calls[i+1].at.Sub(calls[i].at)
				assert.LessOrEqual(w.t, wait, most)
				assert.GreaterOrEqual(w.t, wait, most/2)
			}
			assert.LessOrEqual(w.t, calls[len(failures)].at.Sub(broken), 400*ms, "the retry comes well before the next regular round")
		})
	})

	t.Run("a store that panics, then returns an unknown error, then works", func(t *testing.T) {
		st := &fakeStore{respond: func(_ context.Context, n int, _ []store.Claim) error {
			switch n {
			case 0:
				panic("a bug")
			case 1:
				return errors.New("no class")
			}
			return nil
		}}
		bubble(t, st, func(w *world) {
			g := w.add("job", 6*time.Second, time.Second)
			time.Sleep(3 * time.Second)
			assert.True(w.t, g.live())
			failures := g.failures()
			require.Len(w.t, failures, 2)
			_, ok := errors.AsType[*call.PanicError](failures[0])
			assert.True(w.t, ok)
			assert.ErrorIs(w.t, failures[1], store.ErrUnavailable)
			assert.Positive(w.t, g.renewals())
		})
	})

	t.Run("a definite loss is reported once and ends the renewals", func(t *testing.T) {
		st := &fakeStore{row: func(n int, c store.Claim) store.Result {
			if c.Name == "taken" {
				return store.Result{Lease: store.Lease{Name: c.Name, Owner: "other/x"}, Err: fmt.Errorf("%w: taken", store.ErrLost)}
			}
			return store.Result{}
		}}
		bubble(t, st, func(w *world) {
			g, kept := w.newTarget("taken", 30*time.Second), w.add("kept", 30*time.Second, 10*time.Second)
			w.start(g, 10*time.Second, w.clk.Now())
			time.Sleep(70 * time.Second)
			require.Len(w.t, st.seen("taken"), 1)
			require.Len(w.t, g.losses(), 1)
			assert.ErrorIs(w.t, g.losses()[0].Err, store.ErrLost)
			assert.Equal(w.t, guard.Taken, g.losses()[0].Reason)
			assert.Empty(w.t, g.failures())
			assert.True(w.t, kept.live())
		})
	})
}

func TestRetries(t *testing.T) {
	t.Run("a failing row does not delay the others", func(t *testing.T) {
		st := &fakeStore{row: func(_ int, c store.Claim) store.Result {
			switch c.Name {
			case "n-00007":
				return store.Result{Err: unclear()}
			case "n-00008":
				return store.Result{Err: &store.MisconfiguredError{Remedy: "grant something"}}
			}
			return store.Result{}
		}}
		bubble(t, st, func(w *world) {
			targets := w.addMany(100, 3*time.Second, time.Second)
			time.Sleep(20 * time.Second)
			for i, g := range targets {
				if i == 7 || i == 8 {
					assert.False(w.t, g.live())
					continue
				}
				require.True(w.t, g.live())
				require.Empty(w.t, g.failures())
				require.InDelta(w.t, 20, g.renewals(), 3)
			}
			assert.ErrorIs(w.t, targets[7].failures()[0], store.ErrUnavailable)
			assert.ErrorIs(w.t, targets[8].failures()[0], store.ErrMisconfigured)
			for _, c := range st.seen("n-00007")[1:] {
				require.LessOrEqual(w.t, len(c.claims), 2, "the retry contains only failed rows")
			}
			assert.Less(w.t, len(st.seen("n-00007")), 20, "no retries after the end of trust")
		})
	})

	t.Run("a failed batch is retried together", func(t *testing.T) {
		st := &fakeStore{respond: func(_ context.Context, n int, _ []store.Claim) error {
			if n < 4 {
				return unclear()
			}
			return nil
		}}
		bubble(t, st, func(w *world) {
			w.addMany(900, 3*time.Second, time.Second)
			time.Sleep(1800 * ms)
			calls := st.seen("")
			require.Len(w.t, calls, 6)
			for _, pair := range [][]renewal{calls[:2], calls[2:4], calls[4:]} {
				assert.Equal(w.t, 900, len(pair[0].claims)+len(pair[1].claims))
			}
		})
	})

	t.Run("RetryAfter is respected if another attempt still fits in", func(t *testing.T) {
		for _, tt := range []struct{ asked, low, high time.Duration }{
			{asked: 3 * time.Second, low: 3 * time.Second, high: 3*time.Second + 25*ms},
			{asked: time.Hour, low: 8 * time.Second, high: 9 * time.Second}, // half of 27 s − (9…11 s)
		} {
			st := &fakeStore{respond: func(_ context.Context, n int, _ []store.Claim) error {
				if n == 0 {
					return &store.UnavailableError{RetryAfter: tt.asked}
				}
				return nil
			}}
			bubble(t, st, func(w *world) {
				g := w.add("job", 30*time.Second, 10*time.Second)
				time.Sleep(time.Minute)
				assert.True(w.t, g.live())
				calls := st.seen("")
				wait := calls[1].at.Sub(calls[0].at)
				assert.GreaterOrEqual(w.t, wait, tt.low)
				assert.LessOrEqual(w.t, wait, tt.high)
			})
		}
	})

	t.Run("a store that never responds in time gets few attempts, and the first three take a third of the time each", func(t *testing.T) {
		st := &fakeStore{respond: func(ctx context.Context, _ int, _ []store.Claim) error { <-ctx.Done(); return ctx.Err() }}
		bubble(t, st, func(w *world) {
			g := w.add("job", 30*time.Second, 10*time.Second)
			began := time.Now()
			time.Sleep(time.Minute)
			assert.False(w.t, g.live())
			calls := st.seen("")
			assert.Len(w.t, g.failures(), len(calls))
			assert.InDelta(w.t, 6, len(calls), 1)
			for i, c := range calls {
				left := began.Add(g.trust).Sub(c.at)
				require.Positive(w.t, left, "call %d", i)
				require.LessOrEqual(w.t, c.limit, left, "call %d", i)
				if i < 3 {
					assert.InDelta(w.t, 5.5, c.limit.Seconds(), 1, "call %d", i)
				}
			}
		})
	})
}

func TestHungCalls(t *testing.T) {
	t.Run("one hanging call is replaced once, and the lock is kept", func(t *testing.T) {
		st := &fakeStore{}
		bubble(t, st, func(w *world) {
			free := make(chan struct{})
			st.respond = func(_ context.Context, n int, _ []store.Claim) error {
				if n == 0 {
					<-free
				}
				return nil
			}
			g := w.add("job", 30*time.Second, 10*time.Second)
			time.Sleep(10 * time.Minute)
			assert.True(w.t, g.live())
			require.Len(w.t, g.failures(), 1)
			assert.ErrorIs(w.t, g.failures()[0], call.ErrHung)
			renewed := g.renewals()
			close(free)
			synctest.Wait()
			assert.Equal(w.t, renewed, g.renewals(), "a response that is older than the last success is not reported")
			assert.True(w.t, g.live())
			assert.Len(w.t, g.failures(), 1)
		})
	})

	t.Run("the late response of a hanging call counts", func(t *testing.T) {
		for name, row := range map[string]store.Result{"renewed": {}, "lost": {Err: store.ErrLost}, "failed": {Err: unclear()}} {
			st := &fakeStore{}
			bubble(t, st, func(w *world) {
				var late atomic.Bool
				free := make(chan struct{})
				st.respond = func(context.Context, int, []store.Claim) error {
					if !late.Load() {
						<-free
					}
					return nil
				}
				st.row = func(n int, _ store.Claim) store.Result {
					if n < 3 {
						return row
					}
					return store.Result{}
				}
				g := w.add("job", 30*time.Second, 10*time.Second)
				time.Sleep(25 * time.Second)
				require.Len(w.t, st.seen(""), 3, "no fourth call, even though there is time")
				require.True(w.t, g.live())
				late.Store(true)
				close(free)
				time.Sleep(5 * time.Second)
				switch name {
				case "renewed", "failed":
					assert.True(w.t, g.live(), name)
				case "lost":
					assert.Len(w.t, g.losses(), 1)
				}
				time.Sleep(time.Minute)
				assert.Equal(w.t, name != "lost", g.live(), name)
				assert.Equal(w.t, name == "lost", len(st.seen("")) == 3)
				failures := 2 // the third call was still within its limit
				if name == "failed" {
					failures++
				}
				assert.Len(w.t, g.failures(), failures, "a late failure is not reported again")
			})
		}
	})
}

func TestStoreThatKeepsHanging(t *testing.T) {
	t.Run("a store that hangs for ever gets few requests", func(t *testing.T) {
		st := &fakeStore{}
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, st)
			free := make(chan struct{})
			st.respond = func(context.Context, int, []store.Claim) error { <-free; return nil }
			for i := range 20 {
				w.add(fmt.Sprintf("guard-%d", i), time.Duration(2+i)*time.Second, time.Duration(2+i)*time.Second/3)
			}
			time.Sleep(time.Hour)
			assert.LessOrEqual(t, st.mostOutstanding(), call.MaxHung+5, "a few more calls while the first locks are held")
			calls := len(st.seen(""))
			for _, c := range st.seen("") {
				require.NotEmpty(t, c.claims)
			}
			// New targets are added all the time, as in a service that keeps trying.
			for i := range 100 {
				w.add(fmt.Sprintf("later-%d", i), 3*time.Second, time.Second)
				time.Sleep(10 * time.Second)
			}
			assert.LessOrEqual(t, len(st.seen("")), calls+20, "one call a minute")
			close(free)
			w.close()
		})
	})

	for name, hangs := range map[string]func(n int, since time.Duration) bool{
		"now and then":         func(n int, _ time.Duration) bool { return n%10 == 9 },
		"during a long outage": func(_ int, since time.Duration) bool { return since < 30*time.Minute },
	} {
		t.Run("renewals that never return, "+name, func(t *testing.T) {
			st := &fakeStore{}
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, st)
				free, start := make(chan struct{}), time.Now()
				st.respond = func(_ context.Context, n int, _ []store.Claim) error {
					if hangs(n, time.Since(start)) {
						<-free
					}
					return nil
				}
				g := w.add("job", time.Hour, time.Minute)
				time.Sleep(10 * time.Hour)
				assert.True(t, g.live())
				close(free)
				w.close()
			})
		})
	}
}

func TestHungCallsBlockNothingElse(t *testing.T) {
	t.Run("Close returns while the store hangs", func(t *testing.T) {
		st := &fakeStore{}
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, st)
			free := make(chan struct{})
			st.respond = func(context.Context, int, []store.Claim) error { <-free; return nil }
			w.addMany(2000, 30*time.Second, 10*time.Second)
			time.Sleep(11 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
			defer cancel()
			began := time.Now()
			require.Error(t, w.renewer.Close(ctx))
			assert.LessOrEqual(t, time.Since(began), 125*ms)
			close(free)
		})
	})

	t.Run("a hanging batch is retried as one call", func(t *testing.T) {
		st := &fakeStore{}
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, st)
			free := make(chan struct{})
			st.respond = func(context.Context, int, []store.Claim) error { <-free; return nil }
			w.addMany(500, 30*time.Second, 10*time.Second)
			time.Sleep(time.Minute)
			calls := st.seen("")
			assert.Len(t, calls, 3, "an overloaded server does not get many more requests")
			for _, c := range calls {
				assert.Len(t, c.claims, 500)
			}
			close(free)
			w.close()
		})
	})

	t.Run("one hanging batch does not delay the others", func(t *testing.T) {
		st := &fakeStore{}
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, st)
			free := make(chan struct{})
			st.respond = func(_ context.Context, n int, _ []store.Claim) error {
				if n == 0 {
					<-free
				}
				return nil
			}
			targets := w.addMany(1500, 30*time.Second, 10*time.Second)
			time.Sleep(11 * time.Second)
			renewed := 0
			for _, g := range targets {
				renewed += g.renewals()
			}
			assert.Equal(t, 1000, renewed)
			time.Sleep(time.Minute)
			for _, g := range targets {
				require.True(t, g.live())
			}
			close(free)
			w.close()
		})
	})
}
