package dashboard

import (
	"context"
	"iter"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// stopwatch wraps the store for one reading, and measures the waits for its responses. Only one goroutine may use it.
type stopwatch struct {
	store.Inspector
	last    time.Time     // when the latest response arrived, or when the reading began
	slowest time.Duration // the longest wait for a response
}

func (w *stopwatch) responded() {
	w.slowest = max(w.slowest, time.Since(w.last))
	w.last = time.Now()
}

func (w *stopwatch) Get(ctx context.Context, name string) (store.Lease, error) {
	defer w.responded()
	return w.Inspector.Get(ctx, name)
}

func (w *stopwatch) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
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
func (w *stopwatch) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	inspector, ok := w.Inspector.(store.LineInspector)
	if !ok {
		return nil, nil
	}

	defer w.responded()
	return inspector.NextInLine(ctx, names)
}
