// Package nextwaiter reads who is next in line for a lock, for the CLI and the dashboard.
package nextwaiter

import (
	"context"

	"github.com/aaravsoft/leasehold/store"
)

// Read returns the next-waiter rows of the given locks, by name. It returns none if the store is not a
// [store.LineInspector].
func Read(ctx context.Context, st store.Inspector, held []store.Lease) (map[string]store.Lease, error) {
	inspector, ok := st.(store.LineInspector)
	if !ok {
		return nil, nil
	}

	var names []string
	for _, l := range held {
		names = append(names, l.Name)
	}

	nextWaiters, err := inspector.NextInLine(ctx, names)
	for _, l := range held {
		if nextWaiters[l.Name].Owner == l.Owner { // the holder's own next-waiter row can outlast its grant
			delete(nextWaiters, l.Name)
		}
	}
	return nextWaiters, err
}
