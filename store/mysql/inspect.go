package mysql

import (
	"context"
	"database/sql"
	"iter"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
	"github.com/aaravsoft/leasehold/store/internal/inspect"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// Get implements [store.Inspector].
func (s *Store) Get(ctx context.Context, name string) (store.Lease, error) {
	s.prepareRead(ctx)
	return inspect.Get(ctx, name, func(ctx context.Context, name string) (store.Lease, error) {
		rows, err := s.read(ctx, sqlpool.Call{Op: "get", Cancel: true}, []string{name})
		return rows[name], err
	})
}

// List implements [store.Inspector].
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	s.prepareRead(ctx)
	return inspect.List(ctx, prefix, inspect.Paged(s.page))
}

// NextInLine implements [store.LineInspector]. It returns the live next-waiter rows of the given names.
func (s *Store) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	return inspect.NextInLine(ctx, names, inspect.Paged(s.page))
}

// Break implements [store.Inspector].
func (s *Store) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	s.hosts.AllowCommits()
	return inspect.Break(ctx, name, owner, func(ctx context.Context, c store.Claim) (store.Lease, error) {
		build := breakSQL
		broken := entry{name: c.Name, owner: c.Owner, other: store.BrokenOwner(owner)}
		if store.IsFinished(owner) {
			build = releaseSQL
		}

		results, err := s.send(ctx, sqlpool.Call{Op: "break", Cancel: true}, s.table.batchText(build), broken)
		if err != nil || !results[0].chosen || results[0].row.Left == 0 {
			return store.Lease{}, err
		}
		return results[0].row, nil
	})
}

// Survey implements [store.Surveyor]. It takes one round trip for each 500 names.
func (s *Store) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := store.ValidateSurvey(names); err != nil {
		return store.Survey{}, err
	}

	s.hosts.AllowCommits() // a bulk read is the first step of a lock on a set

	rows, err := s.read(ctx, sqlpool.Call{Op: "survey"}, names)
	if err != nil {
		return store.Survey{}, err
	}

	return inspect.Survey(names, func(name string) store.Lease { return rows[name] }), nil
}

// Listen implements [store.Notifier]. MySQL has no notifications, so the Store polls the rows of the locks for which it
// is next in line. It polls every few milliseconds at first, and less often the longer a lock has been held.
func (s *Store) Listen(ctx context.Context, freed func(name string)) error {
	return s.watch.Listen(ctx, freed)
}

// free returns the names that have no row.
func (s *Store) free(ctx context.Context, names []string) ([]string, error) {
	rows, err := s.read(ctx, sqlpool.Call{Op: "watch"}, names)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return rows[name].Owner != "" }), nil
}

// read returns the rows of some names and their next-waiter rows, keyed by name. It does not wait for locked rows.
func (s *Store) read(ctx context.Context, call sqlpool.Call, names []string) (map[string]store.Lease, error) {
	rows := map[string]store.Lease{}
	for some := range slices.Chunk(names, store.MaxBatch) {
		claims := make([]entry, len(some))
		for i, name := range some {
			claims[i].name = name
		}

		results, err := hosts.Retry(func() ([]claimResult, error) { return s.send(ctx, call, s.get, claims...) })
		if err != nil {
			return nil, err
		}

		for _, r := range results {
			rows[r.row.Name] = r.row
			rows[r.nextWaiter.Name] = r.nextWaiter
		}
	}
	return rows, nil
}

// page is an [inspect.Pager]. Its bounds work because no name contains the byte 0x00, and valid UTF-8 never contains
// 0xFF.
func (s *Store) page(ctx context.Context, prefix, after string) (page []store.Lease, more bool, err error) {
	first := max(prefix, after+"\x00")
	end := prefix + "\xff"
	text := "SET @first = " + literal(first) + ", @end = " + literal(end) + ", " + s.pages

	page, err = hosts.Retry(func() (page []store.Lease, err error) {
		err = s.pool.Query(ctx, sqlpool.Call{Op: "list", Cancel: true, SQL: text}, func() {}, func(rows *sql.Rows) error {
			var now time.Time
			var name, packed string
			if err := rows.Scan((*clock)(&now), &name, &packed); err != nil {
				return err
			}
			row, err := unpackRow(name, packed, now)
			page = append(page, row)
			return err
		})
		return page, err
	})

	return page, len(page) == store.MaxBatch, err
}
