package dashboard

import (
	"context"
	"iter"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// watchdog wraps the store for one reading, and notices when the responses stop. Only one goroutine may use it.
type watchdog struct {
	store.Inspector
	patience time.Duration
	timer    *time.Timer

	last    time.Time     // when the latest response arrived
	slowest time.Duration // the longest wait for a response
}

// watch returns a watchdog that calls giveUp if it has to wait longer than patience for a response. The caller must stop
// its timer.
func watch(st store.Inspector, patience time.Duration, giveUp func()) *watchdog {
	return &watchdog{Inspector: st, patience: patience, timer: time.AfterFunc(patience, giveUp), last: time.Now()}
}

func (w *watchdog) responded() {
	w.slowest = max(w.slowest, time.Since(w.last))
	w.last = time.Now()
	w.timer.Reset(w.patience)
}

func (w *watchdog) Get(ctx context.Context, name string) (store.Lease, error) {
	defer w.responded()
	return w.Inspector.Get(ctx, name)
}

func (w *watchdog) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		defer w.responded()
		for row, err := range w.Inspector.List(ctx, prefix) {
			w.responded()
			if !yield(row, err) {
				return
			}
		}
	}
}

// NextInLine finds no waiters if the store is not a [store.LineInspector].
func (w *watchdog) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	line, ok := w.Inspector.(store.LineInspector)
	if !ok {
		return nil, nil
	}

	defer w.responded()
	return line.NextInLine(ctx, names)
}
