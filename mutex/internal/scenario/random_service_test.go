package scenario_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestRandomHistoriesServeEverybody lets three processes use Lock, sets, LockAll, readers and writers on the same
// names. At first, calls to the store fail, hang and lose their responses. Holders must always exclude each other, and
// the number of calls must stay bounded. When the faults are over, nobody may starve, no free name may go
// unnoticed, and a limited wait may fail only with ErrHeld.
func TestRandomHistoriesServeEverybody(t *testing.T) {
	for seed := range pace.ExhaustiveOrQuick[uint64](30, 2) { // one seed for each number of readers
		bubble(t, fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			h := mixedUse{holds: map[*hold]bool{}, waits: map[*wish]bool{}, readers: []int{2, 17}[seed%2]}
			h.t, h.mem, h.start, h.rng = t, memory.New(), time.Now(), rand.New(rand.NewPCG(seed, 1))
			h.play()
		})
	}
}

const (
	faultsEnd = 15 * time.Second
	recovered = faultsEnd + 6*time.Second // rows that the faults have left are gone
	useEnds   = recovered + 20*time.Second

	starved   = 15 * time.Second
	unnoticed = 3 * time.Second
)

type mixedUse struct {
	competition
	readers int
	calls   atomic.Int64 // that the callers may cause by themselves, without waiting

	// competition.mu guards these:
	holds map[*hold]bool
	waits map[*wish]bool
}

// hold is work that runs under a name.
type hold struct {
	ctx    context.Context
	name   string
	reader bool
}

// wish is a call that is waiting for a lock.
type wish struct {
	what  string
	anyOf []string // it should return soon if one of these is free
	since time.Time
}

// faultySurveys is a link whose surveys have the faults of its other calls.
type faultySurveys struct {
	*faultstore.Store
	mem *memory.Store
}

func (s faultySurveys) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if _, err := s.Release(ctx, []store.Claim{{Name: "survey", Owner: "no/body"}}); err != nil {
		return store.Survey{}, err
	}
	return s.mem.Survey(ctx, names)
}

func (h *mixedUse) play() {
	for i := 5; i <= 20; i++ { // these slots never become free
		_, err := h.mem.Acquire(h.t.Context(), store.Claim{Name: fmt.Sprintf("job (%d)", i), Owner: "other/a", TTL: time.Hour})
		require.NoError(h.t, err)
	}
	var callers sync.WaitGroup
	var links []*faultstore.Store
	var clients []*Client
	for range 3 {
		link := faultstore.Wrap(h.mem)
		c, err := New(faultySurveys{link, h.mem}, Config{TTL: 3 * time.Second, NoBreaker: h.draw(2) == 0})
		require.NoError(h.t, err)
		links, clients = append(links, link), append(clients, c)
		for range 4 {
			callers.Go(func() {
				for h.at() < useEnds {
					time.Sleep(h.upTo(500 * time.Millisecond))
					h.call(c)
				}
			})
		}
	}
	for h.at() < faultsEnd {
		h.disturb(links[h.draw(len(links))])
		time.Sleep(min(h.upTo(2*time.Second), faultsEnd-h.at()))
	}
	for _, link := range links {
		link.Clear()
		link.Add(faultstore.Fault{Ops: faultstore.All, Delay: 4 * time.Millisecond})
	}
	synctest.Wait() // a call that has met a fault already is about to hang
	for _, link := range links {
		link.Free()
	}
	time.Sleep(recovered - h.at())
	h.watchService()
	callers.Wait()

	calls := 0
	for i, c := range clients {
		require.NoError(h.t, c.Close(h.t.Context()))
		calls += links[i].Calls(faultstore.All)
	}
	assert.Less(h.t, calls, int(h.calls.Load())+len(links)*80*int(h.at().Seconds()), "80 calls a second for the waiting of a process")
	assert.Greater(h.t, h.grants, 100)
	for row, err := range h.mem.List(h.t.Context(), "") {
		assert.True(h.t, err == nil && (row.Owner == "other/a" || row.Left == 0), "a row is left: %+v", row)
	}
}

func (h *mixedUse) at() time.Duration { return time.Since(h.start) }

// call makes one call of a random kind, and works under its lock.
func (h *mixedUse) call(c *Client) {
	ctx, cancel := context.WithCancel(h.t.Context())
	defer cancel()
	opts := []Option{WithMetadata(fmt.Sprint(h.draw(2)))}
	var mayFailWith error // once the faults are over
	switch h.draw(8) {
	case 0:
		opts = append(opts, WithWait(0))
		mayFailWith = ErrHeld
	case 1:
		opts = append(opts, WithWait(h.upTo(time.Second)))
		mayFailWith = ErrHeld
	case 2:
		defer time.AfterFunc(h.upTo(time.Second), cancel).Stop()
		mayFailWith = context.Canceled
	}
	names, rw := slotNames("job", 4), c.RWLock("catalog", h.readers)
	name, w := names[h.draw(len(names))], &wish{since: time.Now()}
	var do func() error
	guarded := func(g *Guard, err error) error {
		if err != nil {
			return err
		}
		return g.Do(func(ctx context.Context) error { return h.work(w, hold{ctx: ctx, name: g.Name()}) })
	}
	inSet := func(s *Set, names []string) {
		w.what, w.anyOf, do = fmt.Sprint("a set of ", len(names)), names, func() error { return guarded(s.Lock(ctx, opts...)) }
	}
	h.calls.Add(4)
	switch h.draw(7) {
	case 0:
		w.what, w.anyOf, do = "Lock", []string{name}, func() error { return guarded(c.Lock(ctx, name, opts...)) }
	case 1:
		inSet(c.Counted("job", 3), slotNames("job", 3))
	case 2:
		inSet(c.Counted("job", 20), slotNames("job", 20))
	case 3:
		inSet(c.Any("jobs", names...), names)
	case 4:
		w.what, do = "LockAll", func() error {
			all, err := c.LockAll(ctx, []string{name, names[h.draw(len(names))]}, opts...)
			if err != nil {
				return err
			}
			defer all.Unlock()
			return h.work(w, hold{ctx: all.Context(), name: all[0].Name()}, hold{ctx: all.Context(), name: all[len(all)-1].Name()})
		}
	case 5:
		for i := range h.readers {
			w.anyOf = append(w.anyOf, fmt.Sprint("catalog/reader ", i+1))
		}
		w.what, do = "Read", func() error {
			return rw.Read(ctx, func(ctx context.Context) error { return h.work(w, hold{ctx, "catalog", true}) }, opts...)
		}
	case 6:
		h.calls.Add(int64(2 * h.readers))
		w.what, do = "Write", func() error {
			return rw.Write(ctx, func(ctx context.Context) error { return h.work(w, hold{ctx, "catalog", false}) }, opts...)
		}
	}
	h.set(func() { h.waits[w] = true })
	defer h.set(func() { delete(h.waits, w) })
	healthy := h.at() > recovered
	if err := do(); healthy && err != nil {
		assert.ErrorIs(h.t, err, mayFailWith, w.what)
	}
}

func (h *mixedUse) set(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// work checks that the holds exclude all others, and keeps them for a while.
func (h *mixedUse) work(w *wish, holds ...hold) error {
	ctx := holds[0].ctx
	h.set(func() {
		h.grants++
		delete(h.waits, w)
		for _, own := range holds {
			for other := range h.holds {
				both := other.name == own.name && (!own.reader || !other.reader) && ctx.Err() == nil && other.ctx.Err() == nil
				assert.False(h.t, both, "%s shares %q at %v", w.what, own.name, h.at())
			}
		}
		for i := range holds {
			h.holds[&holds[i]] = true
		}
	})
	time.Sleep(h.upTo(400 * time.Millisecond))
	h.set(func() {
		for i := range holds {
			delete(h.holds, &holds[i])
		}
	})
	return nil
}

// watchService looks at the waiting callers until the end.
func (h *mixedUse) watchService() {
	began, taken := time.Now(), map[string]time.Time{} // when each name was last seen with a row
	for ; h.at() < useEnds && !h.t.Failed(); time.Sleep(50 * time.Millisecond) {
		for row := range h.mem.List(h.t.Context(), "") {
			if row.Left > 0 {
				taken[row.Name] = time.Now()
			}
		}
		h.set(func() {
			for w := range h.waits {
				waited := min(time.Since(w.since), time.Since(began))
				assert.Less(h.t, waited, starved, "%s starves", w.what)
				for _, name := range w.anyOf {
					assert.Less(h.t, min(waited, time.Since(taken[name])), unnoticed, "%s waits, but %q is free", w.what, name)
				}
			}
		})
	}
}
