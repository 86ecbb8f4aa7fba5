package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/internal/call"
	"github.com/aaravsoft/leasehold/store"
)

// MaxJobs is for how many names a [Recorder] keeps records that nobody has asked for. A program may give a minimum hold
// to each of its orders or messages, and must not fill the table with them.
const MaxJobs = 1000

// Recorder writes the records of one client in the background, so that no job waits for them.
type Recorder struct {
	store Store
	calls *call.Calls // its own: records that hang never hold up a lock
	cfg   RecorderConfig

	// Tidying reads many rows, and may be slow. It has its own lane, so it never delays the end of a run.
	writes, tidying lane

	mu    sync.Mutex // guards the lanes too
	names map[string]struct{}
	full  bool // a name beyond MaxJobs was reported
}

// RecorderConfig connects a [Recorder] with its client.
type RecorderConfig struct {
	Limit  time.Duration                // for one call to the store
	Open   context.Context              // when it has ended, nothing is tried again
	Start  func(func())                 // runs a function on a goroutine that the client waits for
	Failed func(name string, err error) // a record is given up; it must not block
}

// entry is a run that is not written yet.
type entry struct {
	run   Run
	cause error // its text becomes the run's Detail
	keep  time.Duration
	noted time.Time
}

// lane does one thing for each of its entries, in order. It has a goroutine only while it has entries.
type lane struct {
	entries []*entry // the first one is in work
	do      func(context.Context, *entry) error
}

// NewRecorder returns a recorder for a store.
func NewRecorder(st Store, cfg RecorderConfig) *Recorder {
	r := &Recorder{store: st, calls: call.New(st), cfg: cfg, names: map[string]struct{}{}}
	r.writes.do = r.write
	r.tidying.do = func(ctx context.Context, e *entry) error { return tidy(ctx, st, e.run.Name, e.keep) }
	return r
}

// Admits reports whether a name is one of the first [MaxJobs].
func (r *Recorder) Admits(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.names) < MaxJobs {
		r.names[name] = struct{}{}
	}
	_, known := r.names[name]
	if !known && !r.full {
		r.full = true
		r.cfg.Failed(name, fmt.Errorf("this client has more than %d names with a minimum hold; further ones are recorded only with WithHistory", MaxJobs))
	}
	return known
}

// Note records the present state of a run, for keep. If cause is not nil, its text becomes the run's Detail. Note does
// not block.
func (r *Recorder) Note(run Run, cause error, keep time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(&r.writes, &entry{run: run, cause: cause, keep: keep, noted: time.Now()})
}

// Unwritten returns the runs of a job that the store may not know yet, oldest first.
func (r *Recorder) Unwritten(name string) (runs []Run) {
	r.mu.Lock()
	entries := slices.Clone(r.writes.entries)
	r.mu.Unlock()
	for _, e := range entries {
		if e.run.Name == name {
			runs = append(runs, e.complete())
		}
	}
	return runs
}

// complete returns the entry's run with its Detail. It calls the user's code, so no mutex may be held.
func (e *entry) complete() Run {
	run := e.run
	if e.cause != nil {
		run.Detail = fmt.Sprint(e.cause) // unlike Error, this survives a panic
	}
	return run
}

func (r *Recorder) write(ctx context.Context, e *entry) error {
	_, err := r.store.Acquire(ctx, e.complete().claim(e.keep))
	if err == nil && e.run.Outcome == Running { // not at the end, which a job that always crashes never reaches
		r.mu.Lock()
		defer r.mu.Unlock()
		r.add(&r.tidying, e)
	}
	return err
}

var errBacklog = errors.New("too many records wait for the store")

// add appends an entry to a lane. Called with mu held.
func (r *Recorder) add(l *lane, e *entry) {
	if len(l.entries) == 2*MaxJobs { // the beginning and the end of each
		r.cfg.Failed(e.run.Name, errBacklog)
		return
	}
	if l.entries = append(l.entries, e); len(l.entries) == 1 {
		r.cfg.Start(func() { r.work(l, e) })
	}
}

// work empties a lane, from its first entry on.
func (r *Recorder) work(l *lane, e *entry) {
	for e != nil {
		err := r.try(l, e)
		if err != nil {
			r.cfg.Failed(e.run.Name, err)
		}
		r.mu.Lock()
		l.entries, e = l.entries[1:], nil
		if errors.Is(err, store.ErrUnavailable) && r.cfg.Open.Err() != nil {
			l.entries = nil // Close should not wait for each of them to fail
		}
		if len(l.entries) > 0 {
			e = l.entries[0]
		}
		r.mu.Unlock()
	}
}

// try does the lane's work for one entry. While the store is not available, it tries again.
func (r *Recorder) try(l *lane, e *entry) error {
	for n := 0; ; n++ {
		last := r.cfg.Open.Err() != nil || time.Since(e.noted) > longestOutage
		_, err := call.Do(context.Background(), r.calls, "record", r.cfg.Limit, func(ctx context.Context) (struct{}, error) {
			return struct{}{}, l.do(ctx, e)
		})
		if last || !errors.Is(err, store.ErrUnavailable) {
			return err
		}
		backoff.Sleep(r.cfg.Open, backoff.Jitter(backoff.Retries.Delay(n)))
	}
}
