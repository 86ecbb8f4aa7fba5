// Package watch implements [store.Notifier] by polling, for MySQL and SQL Server, which have no notifications.
//
// A process that is next in line wants to know as soon as the name is released. It could repeat its Acquire every few
// milliseconds, but that is an expensive statement. Instead, the store tells a [Watch] about each refusal. While there
// is a listener, the Watch checks whether the names for which the process is next still have a row. A single read that
// takes no locks covers all of those names.
//
// For example, if "report" has been held for 200 ms when this process becomes next in line, the Watch reads it about
// every 10 ms, and reports it once when its row is gone. A report only makes the process call Acquire sooner, so a
// wrong or lost report cannot cause two holders.
package watch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Watch reports the names that have become free. Free must be set before any method is called.
type Watch struct {
	// Free returns the names that have no row, out of at most [store.MaxSurvey]. It must not wait for a locked row.
	Free func(ctx context.Context, names []string) ([]string, error)

	mu        sync.Mutex
	listeners map[*listener]struct{}
	names     schedule      // empty while nobody listens
	changed   chan struct{} // wakes the reader goroutine; nil if that is not running
	closed    bool
	reader    sync.WaitGroup
}

// listener is one call of Listen.
type listener struct {
	reports chan report
	gone    chan struct{}
}

// report is the result of a read.
type report struct {
	free []string
	err  error
}

var errClosed = fmt.Errorf("%w call: the store is closed", store.ErrInvalid)

// Listen implements [store.Notifier]. When ctx is canceled, Listen returns without waiting for a read in flight.
func (w *Watch) Listen(ctx context.Context, freed func(name string)) error {
	l := &listener{reports: make(chan report), gone: make(chan struct{})}
	joined := w.join(l)
	if !joined {
		return errClosed
	}
	defer w.leave(l)

	// The empty name makes the process retry all its claims, so the Watch learns from the refusals which names to poll.
	freed("")
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-l.reports:
			if r.err != nil {
				return r.err
			}
			for _, name := range r.free {
				freed(name)
			}
		}
	}
}

// join adds a listener, and starts the reader if it is not running. It returns false if the Watch is closed.
func (w *Watch) join(l *listener) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.closed {
		return false
	}
	if w.changed == nil {
		changed := make(chan struct{}, 1)
		w.listeners = map[*listener]struct{}{}
		w.names = schedule{}
		w.changed = changed
		w.reader.Go(func() { w.run(changed) })
	}

	w.listeners[l] = struct{}{}
	return true
}

func (w *Watch) leave(l *listener) {
	close(l.gone)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.listeners, l)
	if len(w.listeners) == 0 {
		clear(w.names)
		w.wake()
	}
}

// wake makes the reader check for changes. w.mu must be held.
func (w *Watch) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Observe tells the Watch the result of an Acquire. The Watch polls the name for as long as the claim is next in line.
func (w *Watch) Observe(c store.Claim, err error) {
	held, refused := errors.AsType[*store.HeldError](err)
	switch {
	// A claim that uses the next-waiter row of a set is not watched, because it would take any of many names.
	case refused && held.Next && c.Line == "":
		w.mu.Lock()
		defer w.mu.Unlock()

		if len(w.listeners) > 0 {
			databaseNow := held.Lease.Expires.Add(-held.Lease.Left)
			heldFor := databaseNow.Sub(held.Lease.Acquired)

			sooner := w.names.add(time.Now(), c, heldFor)
			if sooner {
				w.wake()
			}
		}
	case refused, err == nil:
		w.Forget(c)
	}
}

// Forget tells the Watch that a claim is no longer waiting. The store calls it for each claim of a Release.
func (w *Watch) Forget(c store.Claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.names.remove(c)
}

// Close makes all calls of Listen return as soon as no read is in flight.
func (w *Watch) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.wake()
}

// Wait waits for a read in flight to finish. Call it after Close.
func (w *Watch) Wait() { w.reader.Wait() }

// run is the reader goroutine. It polls until there are no listeners left.
func (w *Watch) run(changed <-chan struct{}) {
	var earliest time.Time
	for {
		w.mu.Lock()
		if len(w.listeners) == 0 {
			w.changed = nil
			w.mu.Unlock()
			return
		}

		now := time.Now()
		closed := w.closed
		var due []string
		next := earliest
		if !now.Before(earliest) {
			due, next = w.names.due(now)
		}
		w.mu.Unlock()

		if closed {
			w.tell(report{err: errClosed})
		} else if len(due) > 0 {
			w.read(due)
			// Wait twice as long as the read took, so that polling occupies at most a third of one connection on a slow
			// server.
			earliest = time.Now().Add(2 * time.Since(now))
			continue
		}

		select {
		case <-changed:
		case <-time.After(time.Until(next)):
		}
	}
}

// read polls the names, and reports those that are free. It stops watching them, so that each is reported only once. If
// the process is then refused again, Observe adds the name back.
func (w *Watch) read(names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), store.PlaceTTL)
	defer cancel()

	free, err := w.Free(ctx, names)
	if unavailable, ok := errors.AsType[*store.UnavailableError](err); ok && unavailable.Busy {
		return
	}
	if err == nil && len(free) == 0 {
		return
	}

	w.mu.Lock()
	for _, name := range free {
		delete(w.names, name)
	}
	w.mu.Unlock()

	w.tell(report{free, err})
}

// tell delivers a report to every listener.
func (w *Watch) tell(r report) {
	w.mu.Lock()
	listeners := slices.Collect(maps.Keys(w.listeners))
	w.mu.Unlock()
	for _, l := range listeners {
		select {
		case l.reports <- r:
		case <-l.gone:
		}
	}
}
