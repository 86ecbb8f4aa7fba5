package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// shape is a kind of lock with the name "m" among its rows.
type shape struct {
	rows []string
	do   func(ctx context.Context, c *Client, fn func(context.Context) error, opts ...Option) error
}

func underAll(ctx context.Context, c *Client, fn func(context.Context) error, opts ...Option) error {
	all, err := c.LockAll(ctx, []string{"a", "m", "z"}, opts...)
	if err != nil {
		return err
	}
	defer all.Unlock()
	return all[2].Do(fn)
}

func underOuter(outer string) shape {
	return shape{[]string{"a", "m", "z"}, func(ctx context.Context, c *Client, fn func(context.Context) error, opts ...Option) error {
		return c.Do(ctx, outer, func(ctx context.Context) error { return underAll(ctx, c, fn, append(opts, WithJoin())...) }, opts...)
	}}
}

var shapes = map[string]shape{
	"a name": {[]string{"m"}, func(ctx context.Context, c *Client, fn func(context.Context) error, opts ...Option) error {
		return c.Do(ctx, "m", fn, opts...)
	}},
	"a writer": {[]string{"m", "m/reader 1", "m/reader 2"}, func(ctx context.Context, c *Client, fn func(context.Context) error, opts ...Option) error {
		return c.RWLock("m", 2).Write(ctx, fn, opts...)
	}},
	"LockAll":         {[]string{"a", "m", "z"}, underAll},
	"LockAll under a": underOuter("a"),
	"LockAll under m": underOuter("m"),
}

// forEachRow runs a test for each row of each shape.
func forEachRow(t *testing.T, test func(t *testing.T, r *rig, c *Client, s shape, row string)) {
	for name, s := range shapes {
		for _, row := range s.rows {
			bubble(t, name+", "+row, func(t *testing.T) {
				r := newRig(t)
				test(t, r, r.healthy(three()), s, row)
			})
		}
	}
}

// vanish deletes a row. Its holder learns of that from the next renewal.
func (r *rig) vanish(name string) {
	_, err := r.mem.Release(context.Background(), []store.Claim{{Name: name, Owner: r.owner(name)}})
	require.NoError(r.t, err)
}

func TestFenceCoversEveryRowOfItsLock(t *testing.T) {
	forEachRow(t, func(t *testing.T, r *rig, c *Client, s shape, row string) {
		db := emptydb.Open(t)
		err := s.do(t.Context(), c, func(ctx context.Context) error {
			g, _ := FromContext(ctx, "m")
			require.NoError(t, c.DoTx(ctx, db.DB, "m", noChange, WithJoin()))

			tx := emptydb.Begin(t)
			require.NoError(t, g.Fence(ctx, tx))
			r.mem.Step(time.Minute) // the holder is frozen
			_, err := r.mem.Acquire(ctx, store.Claim{Name: row, Owner: "other/1", TTL: time.Minute})
			require.ErrorIs(t, err, ErrUnavailable, "the row is fenced")
			require.NoError(t, tx.Rollback())

			_, err = r.mem.Acquire(ctx, store.Claim{Name: row, Owner: "other/1", TTL: time.Minute})
			require.NoError(t, err)
			require.ErrorIs(t, g.Fence(ctx, emptydb.Begin(t)), ErrLost)
			require.ErrorIs(t, c.DoTx(ctx, db.DB, "m", noChange, WithJoin()), ErrLost)
			return c.DoTx(context.WithoutCancel(ctx), db.DB, "m", noChange, WithJoin())
		})
		require.ErrorIs(t, err, ErrLost)
		require.EqualValues(t, 1, db.Commits.Load())
	})
}

func TestLossOfAnyRowIsALossForEveryCall(t *testing.T) {
	forEachRow(t, func(t *testing.T, r *rig, c *Client, s shape, row string) {
		lostRow := func(err error) string {
			if loss, ok := errors.AsType[*LostError](err); ok {
				return loss.Name
			}
			return fmt.Sprint(err)
		}
		err := s.do(t.Context(), c, func(ctx context.Context) error {
			var joined sync.WaitGroup
			for _, ctx := range []context.Context{ctx, context.WithoutCancel(ctx)} {
				joined.Go(func() {
					assert.Equal(t, row, lostRow(c.Do(ctx, "m", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, WithJoin())))
					assert.Equal(t, row, lostRow(c.Do(ctx, "m", workFor(time.Hour), WithJoin())), "it joins after the loss")
					_, err := c.LockAll(ctx, []string{"b", "m"}, WithJoin())
					assert.Equal(t, row, lostRow(err))
				})
			}
			r.vanish(row)
			joined.Wait()
			g, _ := FromContext(ctx, "m")
			assert.Equal(t, row, lostRow(g.Err()))
			assert.Error(t, ctx.Err())
			return nil
		}, WithMinHold(time.Hour), WithReopenOnFailure())
		require.Equal(t, row, lostRow(err))
		require.Less(t, r.at(), threeTrust)
	})
}

func TestHistoryShowsTheLossOfAPart(t *testing.T) {
	for name, part := range map[string]string{"a writer": "m/reader 2", "LockAll": "z"} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.healthy(three())
			require.ErrorIs(t, shapes[name].do(t.Context(), c, func(context.Context) error {
				r.vanish(part)
				return nil
			}, WithMinHold(time.Hour), WithReopenOnFailure()), ErrLost)
			require.Equal(t, Lost, history(t, c, "m")[0].Outcome)
			require.False(t, r.isFree("m"), "the work has succeeded")
		})
	}
}

func (r *rig) isFree(name string) bool {
	synctest.Wait()
	_, found := r.row(name)
	return !found
}

func TestFailureCountsForEveryName(t *testing.T) {
	for name, s := range shapes {
		for failure, reopens := range map[string]bool{"an error": true, "a commit with an unknown outcome": false, "a handled error": false} {
			bubble(t, name+", "+failure, func(t *testing.T) {
				r := newRig(t)
				c := r.healthy(three())
				_ = s.do(t.Context(), c, func(ctx context.Context) error {
					switch failure {
					case "a commit with an unknown outcome":
						require.ErrorIs(t, c.DoTx(ctx, committingWith(t, errDown), "m", noChange, WithJoin()), ErrUnclear)
					case "a handled error":
						require.Error(t, c.Do(ctx, "m", func(context.Context) error { return errDown }, WithJoin()))
						return nil
					}
					return errors.New("failed")
				}, WithMinHold(time.Hour), WithReopenOnFailure())
				for _, row := range s.rows {
					if len(row) == 1 { // slots keep no hold
						assert.Equal(t, reopens, r.isFree(row), row)
					}
				}
			})
		}
	}
}

func TestWriterEndsAsOneLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(three())
		require.NoError(t, c.RWLock("m", 2).Write(t.Context(), func(ctx context.Context) error {
			background, err := c.Lock(context.WithoutCancel(ctx), "m", WithJoin())
			require.NoError(t, err)
			defer background.Unlock()
			g, _ := FromContext(ctx, "m")
			require.NoError(t, g.Unlock())
			require.Error(t, background.Context().Err())
			require.Empty(t, r.rowNames())
			return nil
		}))
	})
}

func TestContextThatOutlivesALostLockTakesTheNameAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(three())
		g := mustLock(t, c, "m")
		r.vanish("m")
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.NoError(t, c.Do(context.WithoutCancel(g.Context()), "m", workFor(0), WithJoin()))
	})
}

// fenceCounter counts the fences of a store.
type fenceCounter struct {
	*memory.Store
	n atomic.Int64
}

func (f *fenceCounter) Fence(ctx context.Context, tx any, grant store.Lease) error {
	f.n.Add(1)
	return f.Store.Fence(ctx, tx, grant)
}

func TestFencesOfAllGuardsCheckEachRowAtMostTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		fences := &fenceCounter{Store: r.mem}
		c := r.on(fences, three())
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("job ", i))
		}
		all, err := c.LockAll(t.Context(), names)
		require.NoError(t, err)
		defer all.Unlock()
		tx := emptydb.Begin(t)
		for _, g := range all {
			require.NoError(t, g.Fence(t.Context(), tx))
		}
		require.EqualValues(t, 20+19, fences.n.Load())
		require.NoError(t, tx.Commit())

		type uncomparable struct {
			*sql.Tx
			_ []int
		}
		require.NoError(t, all[19].Unlock())
		for _, g := range all[:2] {
			tx := emptydb.Begin(t)
			require.NoError(t, g.Fence(t.Context(), uncomparable{Tx: tx}), "a name that was unlocked early is left out")
			require.NoError(t, tx.Commit())
		}
	})
}

// Readers hold the name most of the time, in several processes.
func TestOneScheduledWriterRunsEachTick(t *testing.T) {
	for seed := range uint64(6) {
		bubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t)
			var locks []*RWLock
			for range 4 {
				locks = append(locks, r.healthy(Config{}).RWLock("catalog", 2))
			}
			reading, stop := context.WithCancel(t.Context())
			var readers sync.WaitGroup
			for range 3 + random.IntN(6) {
				l, work := locks[random.IntN(3)], time.Duration(300+random.IntN(2000))*time.Millisecond
				readers.Go(func() {
					for reading.Err() == nil {
						_ = l.Read(reading, workFor(work))
					}
				})
			}
			for tick := 1; tick <= 2; tick++ {
				r.sleepUntil(time.Duration(30*tick-27) * time.Second)
				var runs atomic.Int32
				var writers sync.WaitGroup
				for range 1 + random.IntN(4) {
					l, late := locks[random.IntN(4)], time.Duration(random.IntN(500))*time.Millisecond
					writers.Go(func() {
						time.Sleep(late)
						if err := l.Write(t.Context(), func(context.Context) error { runs.Add(1); return nil }, WithMinHold(10*time.Second)); err != nil {
							assert.ErrorIs(t, err, ErrHeld)
						}
					})
				}
				writers.Wait()
				assert.EqualValues(t, 1, runs.Load(), "tick %d", tick)
				assert.Less(t, r.at(), time.Duration(30*tick-7)*time.Second)
			}
			stop()
			readers.Wait()
		})
	}
}

func TestScheduledWriterThatIsCutOffDoesNotRunTheTickAgain(t *testing.T) {
	for name, fault := range map[string]faultstore.Fault{
		"its requests fail":    {Ops: faultstore.Acquire, Fail: downError(errDown)},
		"a refusal comes late": {Ops: faultstore.Acquire, Delay: 8 * time.Second, Times: 1},
	} {
		bubble(t, name, func(t *testing.T) {
			r, hold := newRig(t), WithMinHold(3*time.Second)
			other := r.healthy(Config{})
			readers := mustLock(t, other, "catalog", WithMetadata(forReaders))
			time.AfterFunc(time.Second, func() {
				r.faults.Add(fault)
				time.Sleep(time.Second)
				assert.NoError(t, readers.Unlock())
				assert.NoError(t, other.RWLock("catalog", 2).Write(t.Context(), workFor(0), hold))
				time.Sleep(4 * time.Second)
				r.faults.Clear()
			})
			require.ErrorIs(t, r.client(Config{}).RWLock("catalog", 2).Write(t.Context(), workFor(0), hold), ErrUnavailable)
			r.sleepUntil(10 * time.Second)
			require.Zero(t, r.live(t, "catalog"))
		})
	}
}
