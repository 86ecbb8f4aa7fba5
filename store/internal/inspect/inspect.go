// Package inspect has what is the same in the operators' calls of all stores: the checks of the arguments, reading in
// pages, and hiding the places in line, which are rows of the same table.
package inspect

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/internal/limits"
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

// Rows is like List of a [store.Inspector], but yields places too.
type Rows func(ctx context.Context, prefix string) iter.Seq2[store.Lease, error]

// Pager reads the next rows from a prefix on, whose names come after another one. It may read beyond the prefix. more
// says that another page may have rows with the prefix.
type Pager func(ctx context.Context, prefix, after string) (page []store.Lease, more bool, err error)

// Paged returns the rows of all pages. Nothing stays open between two pages, so the caller's loop may use the store.
func Paged(read Pager) Rows {
	return func(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
		return func(yield func(store.Lease, error) bool) {
			if !utf8.ValidString(prefix) {
				yield(store.Lease{}, fmt.Errorf("%w prefix %q: it must be valid UTF-8", store.ErrInvalid, prefix))
				return
			}
			for after := ""; ; {
				page, more, err := read(ctx, prefix, after)
				if err != nil {
					yield(store.Lease{}, err)
					return
				}
				for _, row := range page {
					if strings.HasPrefix(row.Name, prefix) && !yield(row, nil) {
						return
					}
				}
				if !more || len(page) == 0 {
					return
				}
				after = page[len(page)-1].Name
			}
		}
	}
}

// List implements List of a [store.Inspector]. It leaves out places, and records unless the prefix asks for them. That
// includes the records of a wrapper that puts a prefix before each name.
func List(ctx context.Context, prefix string, rows Rows) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		if store.IsPlace(prefix) && utf8.ValidString(prefix) { // all rows would be hidden
			return
		}
		for row, err := range rows(ctx, prefix) {
			hidden := store.IsPlace(row.Name) || strings.Contains(row.Name, store.Records) && !strings.Contains(prefix, store.Records)
			if !hidden && !yield(row, err) {
				return
			}
		}
	}
}

// NextInLine implements [store.LineInspector]. It reads one range of rows, however many names there are.
func NextInLine(ctx context.Context, names []string, rows Rows) (map[string]store.Lease, error) {
	found := map[string]store.Lease{}
	if len(names) == 0 {
		return found, nil
	}
	nameOf := make(map[string]string, len(names))
	for _, name := range names {
		nameOf[store.Place(name)] = name
	}
	sorted := slices.Sorted(maps.Keys(nameOf))
	first, last := sorted[0], sorted[len(sorted)-1]
	for row, err := range rows(ctx, commonPrefix(first, last)) {
		if err != nil {
			return nil, err
		}
		if name, wanted := nameOf[row.Name]; wanted && row.Left > 0 && row.Left <= limits.LongestPlace {
			found[name] = row
		}
		if row.Name >= last {
			break
		}
	}
	return found, nil
}

// commonPrefix returns the whole characters with which both texts begin.
func commonPrefix(a, b string) string {
	for i, r := range a {
		if !strings.HasPrefix(b[i:], string(r)) || !strings.HasPrefix(a[i:], string(r)) {
			return a[:i]
		}
	}
	return a
}

// Survey surveys the names, for a store that has its rows at hand. read returns the row under a name, or the zero Lease.
func Survey(names []string, read func(name string) store.Lease) (found store.Survey) {
	for _, name := range names {
		row := read(name)
		if row.Left == 0 {
			if place := read(store.Place(name)); place.Left == 0 || place.Left > limits.LongestPlace {
				found.Free = append(found.Free, name)
			}
			continue
		}
		if found.Left == 0 || row.Left < found.Left {
			found.Left = row.Left
		}
		if !row.Acquired.Before(found.Latest.Acquired) {
			found.Latest = row
		}
	}
	return found
}
