// Package inspect has what is the same in the operators' calls of all stores: the checks of the arguments, reading in
// pages, and hiding the places in line, which are rows of the same table.
package inspect

import (
	"context"
	"fmt"

	"github.com/aaravsoft/leasehold/store"
)

// PageSize is how many rows a [Pager] reads, unless its store has a reason for another number.
const PageSize = 100

// Get implements Get of a [store.Inspector]. read returns the row under a name, or the zero Lease.
func Get(ctx context.Context, name string, read func(context.Context, string) (store.Lease, error)) (row store.Lease, err error) {
	if err := store.ValidateName(name); err != nil {
		return row, err
	}
	if !store.IsPlace(name) {
		row, err = read(ctx, name)
	}
	return existing(row, err, fmt.Sprintf("%q", name))
}

// Break implements Break of a [store.Inspector]. change breaks the claim's live row, or deletes it if its owner has
// finished. It returns that row, or the zero Lease if there is none.
func Break(ctx context.Context, name, owner string, change func(context.Context, store.Claim) (store.Lease, error)) (row store.Lease, err error) {
	c := store.Claim{Name: name, Owner: owner}
	if err := c.ValidateKey(); err != nil {
		return row, err
	}
	if !store.IsPlace(name) {
		row, err = change(ctx, c)
	}
	return existing(row, err, fmt.Sprintf("%q of %s", name, owner))
}

// existing turns the zero Lease into [store.ErrNotFound].
func existing(row store.Lease, err error, wanted string) (store.Lease, error) {
	if err == nil && row.Name == "" {
		err = fmt.Errorf("%w: %s", store.ErrNotFound, wanted)
	}
	if err != nil {
		return store.Lease{}, err
	}
	return row, nil
}
