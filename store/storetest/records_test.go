package storetest_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
	"github.com/aaravsoft/leasehold/store/storetest"
)

// listsRecords is a store that does not follow the optional hidden-records rule.
type listsRecords struct{ *memory.Store }

func (s listsRecords) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		for _, from := range slices.Compact([]string{prefix, store.Records}) {
			for row, err := range s.Store.List(ctx, from) {
				if err != nil {
					yield(row, err)
					return
				}
				if strings.HasPrefix(row.Name, prefix) && !yield(row, nil) {
					return
				}
			}
		}
	}
}

func TestStoreThatListsRecordsPasses(t *testing.T) {
	storetest.Run(t, storetest.Harness{
		Open: func(*testing.T) store.Store { return listsRecords{memory.New()} },
		Exec: synctest.Test, Exact: true, Rounds: 5,
	})
}

// refusesRecords is a store that does not know records, so it rejects their names as reserved.
type refusesRecords struct{ *memory.Store }

func (s refusesRecords) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	c.Record = false
	return s.Store.Acquire(ctx, c)
}

func TestStoreThatRefusesRecordsPasses(t *testing.T) {
	storetest.Run(t, storetest.Harness{
		Open: func(*testing.T) store.Store { return refusesRecords{memory.New()} },
		Exec: synctest.Test, Exact: true, Rounds: 5,
	})
}
