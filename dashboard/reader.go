package dashboard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/internal/jobs"
	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/store"
)

const (
	maxRows     = 200
	maxReadings = 2 // at once: the store's connections are there for locks
	shareFor    = time.Second
	readLimit   = limits.Read
)

var (
	errSilent      = fmt.Errorf("no answer for %v", readLimit)
	errNoInspector = errors.New("it cannot list its rows: a wrapper of a store needs the method Unwrap")
)

// snapshot is the content of one page, as the store has given it.
type snapshot struct {
	leases []store.Lease
	more   bool                   // further leases have the prefix
	places map[string]store.Lease // who is next, by name
	at     time.Time

	jobs      []jobs.History
	moreJobs  bool
	histories map[string]jobs.History // by name: those in jobs, and those of the leases
}

// reader reads the store for all viewers.
type reader struct {
	st    store.Inspector
	slots *semaphore.Weighted

	mu       sync.Mutex
	readings map[string]*reading // by prefix: under way, or done less than shareFor ago
}

type reading struct {
	done chan struct{} // closed when the other fields are set
	snap snapshot
	err  error
}

// read returns a recent snapshot, within readLimit even if the store ignores its context.
func (r *reader) read(ctx context.Context, prefix string) (snapshot, error) {
	if r.st == nil {
		return snapshot{}, errNoInspector
	}
	if prefix != "" && store.ValidateName(strings.TrimRight(prefix, " ")) != nil {
		return snapshot{}, nil // no name begins like that, and a server might refuse the text
	}
	ctx, cancel := context.WithTimeoutCause(ctx, readLimit, errSilent)
	defer cancel()
	joint := r.join(prefix)
	select {
	case <-joint.done:
		return joint.snap, joint.err
	case <-ctx.Done():
		return snapshot{}, context.Cause(ctx)
	}
}

// join returns the current reading of a prefix, and starts one if there is none.
func (r *reader) join(prefix string) *reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	if joint := r.readings[prefix]; joint != nil {
		return joint
	}
	prefix = strings.Clone(prefix) // some frameworks use the bytes of a request again
	joint := &reading{done: make(chan struct{})}
	r.readings[prefix] = joint
	go func() { // no viewer owns it: the first may leave while others wait
		defer close(joint.done)
		joint.snap, joint.err = r.ask(prefix)
		time.AfterFunc(shareFor, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.readings, prefix)
		})
	}()
	return joint
}

// ask reads the store. A call that hangs keeps its slot, so such calls cannot pile up.
func (r *reader) ask(prefix string) (snap snapshot, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), readLimit)
	defer cancel()
	if r.slots.Acquire(ctx, 1) != nil {
		return snap, errSilent
	}
	defer r.slots.Release(1)
	defer func() {
		if v := recover(); v != nil { // net/http does not cover this goroutine
			err = fmt.Errorf("the store panicked: %v", v)
		}
	}()
	for l, err := range r.st.List(ctx, prefix) {
		if err != nil {
			return snap, err
		}
		if snap.more = len(snap.leases) == maxRows; snap.more {
			break
		}
		snap.leases = append(snap.leases, l)
	}
	snap.at = time.Now()
	if snap.places, err = humanize.NextInLine(ctx, r.st, snap.leases); err != nil {
		return snap, err
	}
	err = snap.readJobs(ctx, r.st, prefix)
	return snap, err
}

func (s *snapshot) readJobs(ctx context.Context, st store.Inspector, prefix string) (err error) {
	if s.jobs, s.moreJobs, err = jobs.ReadAll(ctx, st, prefix, maxRows); err != nil {
		return err
	}
	s.histories = map[string]jobs.History{}
	for _, h := range s.jobs {
		s.histories[h[0].Name] = h
	}
	for _, l := range s.leases {
		if s.moreJobs && store.IsFinished(l.Owner) && s.histories[l.Name] == nil { // or a failure would be shown as done
			if s.histories[l.Name], err = jobs.Read(ctx, st, l.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
