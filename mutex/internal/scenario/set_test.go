package scenario_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// fill takes n names of a set without waiting.
func fill(t *testing.T, s *Set, n int, opts ...Option) (all Guards) {
	t.Helper()
	for range n {
		g, err := s.Lock(context.Background(), append(opts, WithWait(0))...)
		require.NoError(t, err)
		all = append(all, g)
	}
	t.Cleanup(func() { _ = all.Unlock() })
	return all
}

func (r *rig) rowNames() (names []string) {
	synctest.Wait()
	for row := range r.mem.List(context.Background(), "") {
		names = append(names, row.Name)
	}
	return names
}

// surveys is a store with another Survey.
type surveys struct {
	*faultstore.Store
	respond func(names []string) (store.Survey, error)
}

func (s surveys) Survey(_ context.Context, names []string) (store.Survey, error) {
	return s.respond(names)
}

// fences is a store that records which grants were fenced.
type fences struct {
	*memory.Store
	owners []string
}

func (f *fences) Fence(_ context.Context, _ any, grant store.Lease) error {
	f.owners = append(f.owners, grant.Owner)
	return nil
}

// setCases are tests of a set of n names, by subtest name.
type setCases map[string]func(t *testing.T, r *rig, n int)

// run runs each case with a small set, whose names have a next-waiter row each, and a large set, whose names share one.
func (cases setCases) run(t *testing.T) {
	for name, run := range cases {
		for _, n := range []int{3, 20} {
			bubble(t, fmt.Sprintf("%s, %d names", name, n), func(t *testing.T) { run(t, newRig(t), n) })
		}
	}
}

func TestSet(t *testing.T) {
	ctx := context.Background()
	setCases{
		"n callers get in, and the next one learns who holds a slot": func(t *testing.T, r *rig, n int) {
			own, other := r.client(three()).Counted("job", n), r.client(three()).Counted("job", n)
			all := fill(t, own, n, WithMetadata("note"))
			require.Len(t, r.rowNames(), n)
			require.Subset(t, r.rowNames(), []string{"job", "job (2)", fmt.Sprintf("job (%d)", n)})
			for _, set := range []*Set{own, other} {
				for _, wait := range []time.Duration{0, time.Second} {
					began := time.Now()
					_, err := set.Lock(ctx, WithWait(wait))
					var held *HeldError
					require.ErrorAs(t, err, &held)
					require.Equal(t, "note", held.Lease.Metadata)
					require.Equal(t, wait, time.Since(began))
				}
			}
			synctest.Wait()
			require.NoError(t, all.Unlock())
			fill(t, r.client(three()).Counted("job", n), n) // no next-waiter row is left behind
		},
		"callers are served in order, each with its own options": func(t *testing.T, r *rig, n int) {
			all, set := fill(t, r.healthy(three()).Counted("job", n), n), r.client(three()).Counted("job", n)
			notes := make(chan string)
			for _, note := range []string{"a", "b", "c"} {
				go func() {
					g, err := set.Lock(ctx, WithMetadata(note))
					assert.NoError(t, err)
					row, _ := r.row(g.Name())
					notes <- note + row.Metadata
					assert.NoError(t, g.Unlock())
				}()
				time.Sleep(time.Second)
			}
			require.NoError(t, all[1].Unlock())
			require.Equal(t, "aabbcc", <-notes+<-notes+<-notes)
		},
		"a minimum hold keeps one slot locked": func(t *testing.T, r *rig, n int) {
			set := r.client(three()).Counted("job", n)
			for range n {
				require.NoError(t, fill(t, set, 1, WithMinHold(time.Minute)).Unlock())
			}
			_, err := set.Lock(ctx, WithMinHold(time.Minute))
			var held *HeldError
			require.ErrorAs(t, err, &held)
			require.True(t, held.Done())
			g, err := set.Lock(ctx)
			require.NoError(t, err)
			require.InDelta(t, time.Minute, r.at(), float64(50*time.Millisecond))
			require.NoError(t, g.Unlock())
		},
		"only a caller with all names is nested": func(t *testing.T, r *rig, n int) {
			c := r.client(three())
			set, inner := c.Counted("job", n), ctx
			for range n {
				inner = fill(t, set, 1, WithParent(inner)).Context()
			}
			for _, set := range []*Set{set, r.client(three()).Counted("job", n)} {
				_, err := set.Lock(inner)
				require.ErrorIs(t, err, ErrNested)
			}
			_, err := c.Lock(inner, "job")
			require.ErrorIs(t, err, ErrNested)
			fill(t, r.on(memory.New(), three()).Counted("job", n), 1, WithParent(inner))
		},
		"a broken slot is free after its Unlock": func(t *testing.T, r *rig, n int) {
			set := r.client(three()).Counted("job", n)
			broken := fill(t, set, n)[0]
			_, err := r.mem.Break(ctx, broken.Name(), broken.Owner())
			require.NoError(t, err)
			<-broken.Context().Done()
			_, err = set.Lock(ctx, WithWait(0))
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorIs(t, broken.Unlock(), ErrLost)
			synctest.Wait()
			require.Greater(t, fill(t, set, 1)[0].Token(), broken.Token())
		},
		"Close ends waits and guards": func(t *testing.T, r *rig, n int) {
			others, c := fill(t, r.healthy(three()).Counted("job", n), n-1), r.client(three())
			own := fill(t, c.Counted("job", n), 1)
			go func() {
				_, err := c.Counted("job", n).Lock(ctx)
				assert.ErrorIs(t, err, ErrClosed)
				<-own.Context().Done()
				assert.NoError(t, own.Unlock())
			}()
			time.Sleep(time.Second)
			require.NoError(t, c.Close(ctx))
			require.NoError(t, others.Unlock())
			fill(t, r.healthy(three()).Counted("job", n), n)
		},
	}.run(t)
}

func TestSetUnderFaults(t *testing.T) {
	ctx := context.Background()
	setCases{
		"a caller that leaves during its request leaves nothing": func(t *testing.T, r *rig, n int) {
			c := r.client(Config{})
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangAfter: true})
			short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			_, err := c.Counted("job", n).Lock(short, WithMinHold(time.Hour))
			require.ErrorIs(t, err, ErrUnavailable)
			require.Len(t, r.rowNames(), 1)
			time.Sleep(5 * time.Second)
			require.Empty(t, r.rowNames())
		},
		"a locked row does not keep a caller from other names": func(t *testing.T, r *rig, n int) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Fail: &UnavailableError{Busy: true}})
			got := fill(t, r.client(Config{}).Counted("job", n), 1)
			require.Equal(t, 250*time.Millisecond, r.at())
			r.faults.Free()
			require.Equal(t, []string{got[0].Name()}, r.rowNames(), "the late grant is given back")
		},
		"Lock outlasts an outage with few requests": func(t *testing.T, r *rig, n int) {
			asked := 0
			set := r.on(surveys{r.faults, func(names []string) (store.Survey, error) {
				if asked++; r.at() < time.Minute {
					return store.Survey{}, downError(errDown)
				}
				return r.mem.Survey(ctx, names)
			}}, Config{NoBreaker: true}).Counted("job", n)
			r.outage(errDown)
			time.AfterFunc(time.Minute, r.faults.Clear)
			_, err := set.Lock(ctx, WithWait(0))
			require.ErrorIs(t, err, errDown)
			require.Zero(t, r.at())
			g, err := set.Lock(ctx)
			require.NoError(t, err)
			require.LessOrEqual(t, r.at(), 61*time.Second)
			require.Less(t, asked+r.faults.Calls(faultstore.All), 4*60)
			require.NoError(t, g.Unlock())
		},
		"a survey that is refused for good ends the wait": func(t *testing.T, r *rig, n int) {
			st := surveys{r.faults, func([]string) (store.Survey, error) { return store.Survey{}, &MisconfiguredError{} }}
			_, err := r.on(st, three()).Counted("job", n).Lock(ctx)
			require.ErrorIs(t, err, ErrMisconfigured)
		},
		"wrong surveys let nobody in, and cause few requests": func(t *testing.T, r *rig, n int) {
			fill(t, r.healthy(three()).Counted("job", n), n)
			st := surveys{r.faults, func(names []string) (store.Survey, error) {
				return store.Survey{Free: append([]string{"another name"}, names...)}, nil
			}}
			_, err := r.on(st, three()).Counted("job", n).Lock(ctx, WithWait(10*time.Second))
			require.ErrorIs(t, err, ErrHeld)
			require.Less(t, r.faults.Calls(faultstore.All), 20*10)
		},
		"only a caller that has to wait gets a waiting event": func(t *testing.T, r *rig, n int) {
			var waiting []string
			set := r.client(Config{Hooks: Hooks{Waiting: func(e Event) { waiting = append(waiting, e.Name) }}}).Counted("job", n)
			fill(t, r.healthy(three()).Counted("job", n), 1)
			for range n {
				g, _ := set.Lock(ctx, WithWait(time.Second))
				defer g.Unlock()
			}
			synctest.Wait()
			require.Equal(t, []string{"job"}, waiting)
		},
		"a fence checks the slot's own grant": func(t *testing.T, r *rig, n int) {
			st := &fences{Store: r.mem}
			g := fill(t, r.on(st, three()).Counted("job", n), 2)[1]
			require.NoError(t, g.Fence(ctx, "a transaction"))
			require.Equal(t, []string{r.owner(g.Name())}, st.owners)
		},
	}.run(t)
}

func TestSetLimitsAndOptionalFeatures(t *testing.T) {
	ctx := context.Background()
	bubble(t, "callers that do not wait do not pile up while slots change hands", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 10 * time.Millisecond})
		set := r.client(Config{}).Counted("job", 10)
		took := make([]time.Duration, 600)
		var callers sync.WaitGroup
		for i := range took {
			callers.Go(func() {
				began := time.Now()
				g, err := set.Lock(ctx, WithWait(0))
				if took[i] = time.Since(began); err != nil {
					assert.ErrorIs(t, err, ErrHeld)
					return
				}
				time.Sleep(10 * time.Millisecond)
				assert.NoError(t, g.Unlock())
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
		require.Less(t, slices.Max(took), 100*time.Millisecond)
	})
	bubble(t, "wrong arguments are refused without a request", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for i, set := range []*Set{
			c.Any("none"), c.Any("", "a"), c.Any("jobs", "a", ""), c.Any("jobs", store.Place("a")),
			c.Any("jobs", append(slotNames("job", 10_000), "one more")...),
			c.Counted("job", 0), c.Counted("job", -1), c.Counted("job", 10_001), c.Counted(strings.Repeat("x", 200), 2),
		} {
			_, err := set.Lock(ctx)
			require.ErrorIs(t, err, ErrInvalid, "set %d", i)
		}
		require.Zero(t, r.faults.Calls(faultstore.All))
	})
	bubble(t, "a store without abilities serves small sets, and says what large ones lack", func(t *testing.T) {
		r := newRig(t)
		bare := struct{ store.Store }{r.faults}
		all, c := fill(t, r.on(bare, Config{}).Counted("job", 16), 15), r.on(bare, Config{})
		fill(t, c.Counted("job", 16), 1)
		before := r.faults.Calls(faultstore.Acquire)
		time.AfterFunc(10*time.Second, func() { assert.NoError(t, all[7].Unlock()) })
		g, err := c.Counted("job", 16).Lock(ctx, WithWait(12*time.Second))
		require.NoError(t, err)
		require.LessOrEqual(t, r.faults.Calls(faultstore.Acquire)-before, (3+6)*15, "three rounds at first, then one in two seconds")
		require.NoError(t, g.Unlock())
		_, err = c.Counted("job", 17).Lock(ctx)
		require.ErrorIs(t, err, ErrMisconfigured)
		require.ErrorContains(t, err, "store.Surveyor")
	})
	bubble(t, "the tracer sees sets and LockAll", func(t *testing.T) {
		c, tr := newRig(t).traced(three())
		got := fill(t, c.Any("tenants", "a", "b"), 1)
		require.Equal(t, "tenants/hold", got.Context().Value(spanKey{}))
		all, err := c.LockAll(ctx, []string{"c", "d"})
		require.NoError(t, err)
		require.NoError(t, all[0].Unlock())
		require.Error(t, all.Context().Err(), "the tracer's contexts do not delay the end")
		require.NoError(t, append(all, got...).Unlock())
		require.Len(t, tr.seen("HoldEnd"), 3)
	})
	bubble(t, "a slot is granted only when the replicas show it", func(t *testing.T) {
		r := newPairRig(t)
		set := r.client(Config{}).Counted("job", 3)
		r.set(func() { r.lag = 2 * time.Second })
		all := fill(t, set, 1)
		require.GreaterOrEqual(t, r.at(), 2*time.Second)
		require.Equal(t, 1, r.faults.Calls(faultstore.Acquire), "one caller takes one slot, however slow the replicas are")
		require.NoError(t, all.Unlock())
		r.set(r.freeze)
		_, err := set.Lock(ctx, WithWait(time.Second))
		require.ErrorIs(t, err, ErrNotConfirmed)
	})
}
