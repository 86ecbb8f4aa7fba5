package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// historyMeter counts the requests for job records, as a server with pages of 100 rows would get them.
type historyMeter struct {
	store.Inspector
	requests int
	failAt   int    // the number of a request that fails, or 0
	onList   func() // if set, it is called before the locks are listed
}

var errNoHistory = errors.New("the history cannot be read")

func (m *historyMeter) List(ctx context.Context, prefix string) leases {
	if !strings.HasPrefix(prefix, store.Records) {
		if m.onList != nil {
			m.onList()
		}
		return m.Inspector.List(ctx, prefix)
	}

	return func(yield func(store.Lease, error) bool) {
		m.requests++
		if m.requests == m.failAt {
			yield(store.Lease{}, errNoHistory)
			return
		}

		rows := 0
		for row, err := range m.Inspector.List(ctx, prefix) {
			if !yield(row, err) {
				return
			}
			rows++
			if rows%100 == 0 {
				m.requests++
			}
		}
	}
}

// tableContents describes a lock table.
type tableContents struct {
	plain  int // locks that are not jobs
	past   int // jobs that have left only their history
	failed int // jobs that are still locked after a failure; their names come last
}

func (c tableContents) create(t *testing.T) *memory.Store {
	st := memory.New()
	for i := range c.plain {
		_, err := st.Acquire(t.Context(), store.Claim{Name: fmt.Sprint("invoice/", i), Owner: "web1/1", TTL: time.Hour})
		require.NoError(t, err)
	}

	locks := must(mutex.New(st, mutex.Config{}))
	fail := func(name string, opts ...mutex.Option) {
		_, err := locks.Once(t.Context(), name, time.Hour, func(context.Context) error { return assert.AnError }, opts...)
		require.ErrorIs(t, err, assert.AnError)
	}
	for i := range c.past {
		fail(fmt.Sprint("report/", i), mutex.WithReopenOnFailure())
	}
	for i := range c.failed {
		fail(fmt.Sprint("upload/", i))
	}
	require.NoError(t, locks.Close(t.Context()))
	return st
}

func TestListCostsWhatItShows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		table    tableContents
		requests int
	}{
		"one job":                        {tableContents{past: 650, failed: 1}, 1},
		"locks with a common prefix":     {tableContents{plain: 499, past: 650}, 1},
		"a few locks beside many jobs":   {tableContents{plain: 1, past: 650, failed: 1}, 4},
		"many locks beside a few jobs":   {tableContents{plain: 50, past: 150, failed: 1}, 2},
		"a short list without jobs":      {tableContents{plain: 50}, 1},
		"a long list without jobs":       {tableContents{plain: 1200}, 1},
		"a job at the end of a long one": {tableContents{plain: 500, past: 150, failed: 2}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			st := c.table.create(t)
			for _, format := range []display.Format{display.Short, display.Wide, display.JSONLines} {
				a := &app{stdout: tempFile(t)}
				meter := &historyMeter{Inspector: st}
				require.NoError(t, a.printList(t.Context(), meter, "", format, func(store.Lease) {}))

				out := contents(t, a.stdout)
				assert.Equal(t, c.table.plain, strings.Count(out, "invoice/"))
				assert.Equal(t, c.table.failed, strings.Count(out, "failed"))
				assert.Equal(t, c.requests, meter.requests)
			}
		})
	}
}

func TestWatchCostsWhatItShows(t *testing.T) {
	t.Parallel()
	st := tableContents{past: 650, failed: 1}.create(t)
	for name, watch := range map[string]func(context.Context, *app, store.Inspector) error{
		"on the screen": func(ctx context.Context, a *app, st store.Inspector) error {
			return a.terminal().Watch(ctx, "locks", st, "", error.Error)
		},
		"in a pipe": func(ctx context.Context, a *app, st store.Inspector) error {
			return a.watch(ctx, st, "", display.Short)
		},
		"as JSON": func(ctx context.Context, a *app, st store.Inspector) error {
			return a.watch(ctx, st, "", display.JSONLines)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			meter := &historyMeter{Inspector: st}
			meter.onList = func() {
				if meter.requests > 0 { // the second round begins
					interrupt()
				}
			}

			a := &app{stdout: tempFile(t)}
			require.NoError(t, watch(ctx, a, meter))
			assert.Contains(t, contents(t, a.stdout), "failed")
			assert.Equal(t, 1, meter.requests)
		})
	}
}

// Without its history, a failed job would be listed as done.
func TestListPrintsNothingIfAHistoryCannotBeRead(t *testing.T) {
	t.Parallel()
	st := tableContents{plain: 1, past: 250, failed: 1}.create(t)
	for name, request := range map[string]int{"the scan": 1, "a lookup after the scan": 4} {
		a := &app{stdout: tempFile(t)}
		err := a.printList(t.Context(), &historyMeter{Inspector: st, failAt: request}, "", display.Short, func(store.Lease) {})
		assert.ErrorIs(t, err, errNoHistory, name)
		assert.Empty(t, contents(t, a.stdout), name)
	}
}

func TestLongListIsNotKeptInMemory(t *testing.T) {
	t.Parallel()
	st := tableContents{plain: 2 * longList}.create(t)
	kept := 0
	prepare := func(first []store.Lease) error {
		kept = len(first)
		return nil
	}

	listed := 0
	for _, err := range lookAhead(st.List(t.Context(), ""), prepare) {
		require.NoError(t, err)
		listed++
		if listed > longList { // as if the reader of the output had left
			break
		}
	}
	assert.Equal(t, longList, kept)
	assert.Equal(t, longList+1, listed)
}
