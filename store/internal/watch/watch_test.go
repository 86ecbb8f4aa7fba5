package watch_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/watch"
)

// rig is a Watch on a table in memory.
type rig struct {
	watch.Watch

	mu    sync.Mutex
	free  map[string]bool
	takes time.Duration
	err   error
	reads [][]string
}

func run(t *testing.T, name string, f func(t *testing.T, r *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{free: map[string]bool{}}
			r.Free = r.read
			t.Cleanup(func() {
				r.Close()
				r.Wait()
			})
			f(t, r)
		})
	})
}

func (r *rig) read(_ context.Context, names []string) (free []string, _ error) {
	time.Sleep(r.takes)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads = append(r.reads, names)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !r.free[name] }), r.err
}

func (r *rig) with(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// readsIn returns the reads of the next d.
func (r *rig) readsIn(d time.Duration) (reads [][]string) {
	r.with(func() { r.reads = nil })
	synctest.Sleep(d)
	r.with(func() { reads = r.reads })
	return reads
}

// listen returns the names that a new listener hears, and the error with which it ends.
func (r *rig) listen(ctx context.Context, t *testing.T) (<-chan string, <-chan error) {
	names, ended := make(chan string, 10), make(chan error, 1)
	go func() { ended <- r.Listen(ctx, func(name string) { names <- name }) }()
	require.Empty(t, <-names)
	return names, ended
}

// next reports a claim as next for a name that has been held for this long.
func (r *rig) next(c store.Claim, held time.Duration) {
	now := time.Now()
	r.Observe(c, &store.HeldError{Next: true, Lease: store.Lease{Acquired: now.Add(-held), Expires: now.Add(time.Minute), Left: time.Minute}})
}

var job = store.Claim{Name: "job", Owner: "a/1"}

func TestAReleaseIsReportedSoon(t *testing.T) {
	for held, within := range map[time.Duration]time.Duration{0: 2 * time.Millisecond, time.Second: 51 * time.Millisecond, time.Hour: 125 * time.Millisecond} {
		run(t, fmt.Sprint("after a hold of ", held), func(t *testing.T, r *rig) {
			one, _ := r.listen(t.Context(), t)
			other, _ := r.listen(t.Context(), t)
			r.next(job, held)
			time.Sleep(11 * time.Millisecond)
			r.with(func() { r.free["job"] = true })
			released := time.Now()
			assert.Equal(t, "job", <-one)
			assert.Equal(t, "job", <-other)
			assert.LessOrEqual(t, time.Since(released), within)
			assert.Empty(t, r.readsIn(time.Second), "it is reported once")
		})
	}
}

func TestReadsAreBounded(t *testing.T) {
	run(t, "many names need as many reads as one", func(t *testing.T, r *rig) {
		r.listen(t.Context(), t)
		for i := range 200 {
			r.next(store.Claim{Name: fmt.Sprint(i)}, time.Hour)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		assert.Len(t, r.readsIn(500*time.Millisecond), 4)
	})
	run(t, "a short hold does not make the others frequent", func(t *testing.T, r *rig) {
		r.listen(t.Context(), t)
		r.next(store.Claim{Name: "long"}, time.Hour)
		r.next(job, 0)
		for _, names := range r.readsIn(60 * time.Millisecond) {
			assert.Equal(t, []string{"job"}, names)
		}
	})
	run(t, "a slowly polling claim is read once a second while it is next", func(t *testing.T, r *rig) {
		r.listen(t.Context(), t)
		r.next(store.Claim{Name: "job", Waited: time.Minute}, time.Minute)
		assert.Len(t, r.readsIn(time.Minute), 4)
	})
	run(t, "a slow server gets rest", func(t *testing.T, r *rig) {
		r.takes = 50 * time.Millisecond
		r.listen(t.Context(), t)
		r.next(job, 0)
		assert.Len(t, r.readsIn(600*time.Millisecond), 4)
	})
	run(t, "more names than fit into a read take turns", func(t *testing.T, r *rig) {
		r.takes = 100 * time.Millisecond
		r.listen(t.Context(), t)
		r.next(job, 0)
		time.Sleep(50 * time.Millisecond)
		for i := range store.MaxSurvey {
			r.next(store.Claim{Name: fmt.Sprint(i)}, time.Hour)
		}
		seen := map[string]bool{}
		for _, names := range r.readsIn(700 * time.Millisecond)[1:] {
			assert.Len(t, names, store.MaxSurvey)
			for _, name := range names {
				seen[name] = true
			}
		}
		assert.Len(t, seen, store.MaxSurvey+1)
	})
}

func TestOnlyAClaimThatIsNextIsWatched(t *testing.T) {
	for name, end := range map[string]func(r *rig){
		"granted":      func(r *rig) { r.Observe(job, nil) },
		"not next":     func(r *rig) { r.Observe(job, &store.HeldError{}) },
		"released":     func(r *rig) { r.Forget(job) },
		"asks no more": func(*rig) { time.Sleep(store.PlaceTTL + time.Millisecond) },
	} {
		run(t, name, func(t *testing.T, r *rig) {
			r.listen(t.Context(), t)
			r.next(job, 0)
			r.Observe(store.Claim{Name: "job", Owner: "b/1"}, nil)
			r.Observe(job, &store.UnavailableError{})
			assert.NotEmpty(t, r.readsIn(10*time.Millisecond), "neither another owner nor an outage ends it")
			end(r)
			assert.Empty(t, r.readsIn(time.Second))
		})
	}
	run(t, "nobody listens, or the next-waiter row is shared", func(t *testing.T, r *rig) {
		r.next(job, 0)
		r.listen(t.Context(), t)
		r.next(store.Claim{Name: "other", Line: "set"}, 0)
		assert.Empty(t, r.readsIn(time.Second))
	})
}

func TestListenEnds(t *testing.T) {
	run(t, "with its context, even if a read hangs", func(t *testing.T, r *rig) {
		r.takes = time.Hour
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, ended := r.listen(ctx, t)
		r.next(job, 0)
		require.NoError(t, <-ended)
		assert.Equal(t, time.Second, time.Since(began))
	})
	run(t, "with an error, but not with contention", func(t *testing.T, r *rig) {
		r.err = &store.UnavailableError{Busy: true}
		_, ended := r.listen(t.Context(), t)
		r.next(job, 0)
		assert.Greater(t, len(r.readsIn(10*time.Millisecond)), 1)
		down := errors.New("down")
		r.with(func() { r.err = down })
		require.ErrorIs(t, <-ended, down)
	})
	run(t, "with Close", func(t *testing.T, r *rig) {
		_, ended := r.listen(t.Context(), t)
		r.Close()
		require.ErrorIs(t, <-ended, store.ErrInvalid)
		require.ErrorIs(t, r.Listen(t.Context(), nil), store.ErrInvalid)
	})
}
