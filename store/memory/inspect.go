package memory

import (
	"context"
	"iter"
	"slices"
	"strings"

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
	if err := ended(ctx, "get"); err != nil {
		return store.Lease{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return answer(s.rows[name], s.now()), nil
}

// page is an [inspect.Pager].
func (s *Store) page(ctx context.Context, prefix, after string) (page []store.Lease, more bool, err error) {
	if err := ended(ctx, "list"); err != nil {
		return nil, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	var names []string
	for name := range s.rows {
		if name > after && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	now := s.now()
	for _, name := range names[:min(len(names), inspect.PageSize)] {
		page = append(page, answer(s.rows[name], now))
	}
	return page, len(page) == inspect.PageSize, nil
}

func (s *Store) breakRow(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := ended(ctx, "break"); err != nil {
		return store.Lease{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	row := s.rows[c.Name]
	if row.Owner != c.Owner || expired(row, now) {
		return store.Lease{}, nil
	}
	if store.IsFinished(c.Owner) {
		delete(s.rows, c.Name)
		return answer(row, now), nil
	}
	row.Owner = store.BrokenOwner(c.Owner)
	s.put(row)
	return answer(row, now), nil
}
