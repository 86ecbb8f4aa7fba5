package postgres

import (
	"context"
	"iter"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/inspect"
)

// Get implements [store.Inspector].
func (s *Store) Get(ctx context.Context, name string) (store.Lease, error) {
	return inspect.Get(ctx, name, s.get)
}

// List implements [store.Inspector].
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return inspect.List(ctx, prefix, inspect.Paged(s.page))
}

// NextInLine implements [store.LineInspector].
func (s *Store) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	return inspect.NextInLine(ctx, names, inspect.Paged(s.page))
}

// Break implements [store.Inspector].
func (s *Store) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	return inspect.Break(ctx, name, owner, s.breakRow)
}

func (s *Store) get(ctx context.Context, name string) (store.Lease, error) {
	return s.one(ctx, call{op: "get", sql: s.sql.get, args: []any{name}})
}

func (s *Store) breakRow(ctx context.Context, c store.Claim) (store.Lease, error) {
	if store.IsFinished(c.Owner) {
		return s.one(ctx, call{op: "break", sql: s.sql.reopen, args: []any{c.Name, c.Owner}})
	}
	return s.one(ctx, call{op: "break", sql: s.sql.breakLease, args: []any{c.Name, c.Owner, store.BrokenOwner(c.Owner)}})
}

// one returns the only row that answers an operator's call, or the zero Lease.
func (s *Store) one(ctx context.Context, c call) (store.Lease, error) {
	c.other, c.cancel, c.planned = true, true, true
	var r row
	err := s.pool.query(ctx, c, r.scanner(nil))
	return r.lease, err
}

// page is an [inspect.Pager].
func (s *Store) page(ctx context.Context, prefix, after string) (page []store.Lease, more bool, err error) {
	c := call{op: "list", other: true, cancel: true, planned: true, sql: s.sql.list, args: []any{after, prefix}}
	var r row
	scan := r.scanner(nil)
	err = s.pool.query(ctx, c, func(rows pgx.Rows) error {
		err := scan(rows)
		page, more = append(page, r.lease), strings.HasPrefix(r.lease.Name, prefix)
		return err
	})
	return page, more, err
}
