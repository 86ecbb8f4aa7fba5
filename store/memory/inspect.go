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
	return inspect.List(ctx, prefix, s.sortedRows)
}

// NextInLine implements [store.LineInspector]. It returns the live next-waiter rows of the given names.
func (s *Store) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	return inspect.NextInLine(ctx, names, s.sortedRows)
}

// Break implements [store.Inspector].
func (s *Store) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	return inspect.Break(ctx, name, owner, s.breakRow)
}

func (s *Store) get(ctx context.Context, name string) (store.Lease, error) {
	if err := checkContext(ctx, "get"); err != nil {
		return store.Lease{}, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return withLeft(s.rows[name], s.now()), nil
}

// sortedRows implements [inspect.Rows]. It sorts the names once for each iteration, and then reads their rows page by
// page. As on a server, a row that is written meanwhile may or may not be included.
func (s *Store) sortedRows(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		names := s.sortedNames(prefix)
		readPage := func(ctx context.Context, _, _ string) (page []store.Lease, more bool, err error) {
			if err := checkContext(ctx, "list"); err != nil {
				return nil, false, err
			}

			s.mu.Lock()
			defer s.mu.Unlock()

			now := s.now()
			for len(names) > 0 && len(page) < inspect.PageSize {
				if row, found := s.rows[names[0]]; found {
					page = append(page, withLeft(row, now))
				}
				names = names[1:]
			}
			return page, len(names) > 0, nil
		}

		list := inspect.Paged(readPage)
		rows := list(ctx, prefix)
		rows(yield)
	}
}

func (s *Store) sortedNames(prefix string) (names []string) {
	s.mu.Lock()
	for name := range s.rows {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	s.mu.Unlock()

	slices.Sort(names)
	return names
}

func (s *Store) breakRow(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := checkContext(ctx, "break"); err != nil {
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
		return withLeft(row, now), nil
	}

	row.Owner = store.BrokenOwner(c.Owner)
	s.put(row)
	return withLeft(row, now), nil
}

// Survey implements [store.Surveyor].
func (s *Store) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := store.ValidateSurvey(names); err != nil {
		return store.Survey{}, err
	}
	if err := checkContext(ctx, "survey"); err != nil {
		return store.Survey{}, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	return inspect.Survey(names, func(name string) store.Lease { return withLeft(s.rows[name], now) }), nil
}
