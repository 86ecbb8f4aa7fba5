package mssql

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"iter"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/inspect"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// rangeSQL is listSQL for the names between @p1 and @p2. In a table that [Schema] has created, that is a range of the
// primary key, so the statement neither reads other rows nor blocks on them. The parameters are copied into variables,
// because a comparison with NVARCHAR(MAX) may cause a scan.
const rangeSQL = head + declare + `,
	@after NVARCHAR(200) = @p1,
	@before NVARCHAR(200) = @p2;
SELECT TOP (500) 1, @now, {columns}
FROM {table}
WHERE LeaseName COLLATE Latin1_General_100_BIN2 > @after
	AND LeaseName COLLATE Latin1_General_100_BIN2 < @before
ORDER BY LeaseName COLLATE Latin1_General_100_BIN2;`

// Get implements [store.Inspector].
func (s *Store) Get(ctx context.Context, name string) (store.Lease, error) {
	return inspect.Get(ctx, name, s.get)
}

// List implements [store.Inspector].
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return inspect.List(ctx, prefix, s.allRows)
}

// NextInLine implements [store.LineInspector]. It returns the live next-waiter rows of the given names.
func (s *Store) NextInLine(ctx context.Context, names []string) (map[string]store.Lease, error) {
	return inspect.NextInLine(ctx, names, s.allRows)
}

// Break implements [store.Inspector].
func (s *Store) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	return inspect.Break(ctx, name, owner, s.breakRow)
}

// get returns the row of a name even if it has expired, or the zero Lease if there is no row.
func (s *Store) get(ctx context.Context, name string) (store.Lease, error) {
	query := sqlpool.Call{Op: "get", Cancel: true, SQL: s.sql.get.within(longestWait), Args: []any{nvarchar(name)}}
	row, err := s.queryRow(ctx, query)
	return row.lease, err
}

// allRows is an [inspect.Rows]. The server returns the rows in UTF-16 order, but List promises byte order, so allRows
// holds each row back until no later row can sort before it.
func (s *Store) allRows(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		var waiting []store.Lease // in order; a later row may belong before them
		for row, err := range inspect.Paged(s.page)(ctx, prefix) {
			if err != nil {
				yield(store.Lease{}, err)
				return
			}

			at, _ := slices.BinarySearchFunc(waiting, row, func(a, b store.Lease) int {
				return cmp.Compare(a.Name, b.Name)
			})

			waiting = slices.Insert(waiting, at, row)

			settled := settledBefore(row.Name)
			for len(waiting) > 0 && waiting[0].Name < settled {
				if !yield(waiting[0], nil) {
					return
				}
				waiting = waiting[1:]
			}
		}

		for _, row := range waiting {
			if !yield(row, nil) {
				return
			}
		}
	}
}

// settledBefore returns a lower bound, in byte order, for all names that the server sorts after name. A row below that
// bound is settled, which means that no later row can belong before it.
//
// The server compares UTF-16 units and pads with spaces. That order differs from byte order only from the first control
// character or surrogate pair onward.
func settledBefore(name string) string {
	if i := strings.IndexFunc(name, func(r rune) bool { return r < ' ' || r > 0xFFFF }); i >= 0 {
		name = name[:i]
	}
	return strings.TrimRight(name, " ")
}

// page is an [inspect.Pager]. It reads up to 500 rows whose names follow after, in the server's order. It always
// reports that more rows may follow, and leaves it to the caller to stop at an empty page.
func (s *Store) page(ctx context.Context, prefix, after string) (page []store.Lease, more bool, err error) {
	statement := s.sql.list
	args := []any{nvarchar(after), nvarchar(prefix)}
	if low, high, ok := prefixBounds(prefix); ok {
		statement = s.table.text(rangeSQL)
		args = []any{nvarchar(cmp.Or(after, low)), nvarchar(high)}
	}

	query := sqlpool.Call{Op: "list", Cancel: true, SQL: statement.within(longestWait), Args: args}
	err = s.pool.Query(ctx, query,
		func() { page = nil },
		func(rows *sql.Rows) error {
			var row resultRow
			err := row.scan(rows)
			page = append(page, row.lease)
			return err
		})
	return page, true, err
}

// prefixBounds returns two strings between which the server sorts all names with the given prefix. For example, the
// bounds for "job" are "joa\uFFFD" and "joc". The prefix itself is not a lower bound, because the server pads it with
// spaces, and so sorts "a\t" before "a".
//
// The bounds replace one character of the prefix with the previous and the next code point. They use the last character
// for which both code points lie above the space and below the surrogates. If there is none, ok is false.
func prefixBounds(prefix string) (low, high string, ok bool) {
	const (
		firstSurrogate = 0xD800
		longestName    = 200 // in UTF-16 units
	)

	units := 0
	for i, r := range prefix {
		units += utf16.RuneLen(r)
		if units >= longestName {
			break
		}
		if r-1 > ' ' && r+1 < firstSurrogate {
			low = prefix[:i] + string(r-1) + "\uFFFD"
			high = prefix[:i] + string(r+1)
			ok = true
		}
	}
	return low, high, ok
}

// breakRow changes the owner ID of c's live lease to [store.BrokenOwner], so that its next renewal fails. The name
// stays locked, which gives the holder time to stop. If the work has already finished, breakRow deletes the row
// instead. It returns the row, or the zero Lease if the owner has no live row.
func (s *Store) breakRow(ctx context.Context, c store.Claim) (store.Lease, error) {
	if store.IsFinished(c.Owner) {
		return s.deleteFinished(ctx, c)
	}
	query := sqlpool.Call{
		Op:     "break",
		Cancel: true,
		SQL:    s.sql.breakLease.within(longestWait),
		Args:   []any{nvarchar(c.Name), nvarchar(c.Owner), nvarchar(store.BrokenOwner(c.Owner))},
	}
	row, err := s.queryRow(ctx, query)
	return row.lease, err
}

// deleteFinished deletes a row that keeps a name locked although nobody is working, as during a minimum hold (see
// [store.Finisher]) or the pause of a job. It returns the deleted row, or the zero Lease if it has deleted nothing.
func (s *Store) deleteFinished(ctx context.Context, c store.Claim) (store.Lease, error) {
	row, err := s.get(ctx, c.Name)
	if err != nil || row.Name == "" {
		return row, err
	}
	d, err := s.releases.Do(ctx, c)
	if err != nil || !d.deleted {
		return store.Lease{}, err
	}
	return row, nil
}

// surveySQL reads the state of the names in @p1. @p2 is the longest lifetime of a next-waiter row, in milliseconds. The
// first column of the response says what kind of row it is. NOLOCK may show a grant that is later rolled back, which is
// acceptable because the result is only a hint.
const surveySQL = head + declare + `;
SELECT TOP (1) 0, @now, {columns}
FROM ` + liveSQL + `
ORDER BY l.AcquiredAtUtc DESC
{one plan};
SELECT TOP (1) 1, @now, {columns}
FROM ` + liveSQL + `
ORDER BY {expiry}
{one plan};
SELECT 2, @now, c.n, N'', @now, @now, @now, N''
FROM OPENJSON(@p1) WITH (n NVARCHAR(200), p NVARCHAR(200)) AS c
WHERE NOT EXISTS (
	SELECT 1
	FROM {table} AS l WITH (NOLOCK, FORCESEEK)
	WHERE l.LeaseName {= c.n}
		AND {expiry} > @now
) AND NOT EXISTS (
	SELECT 1
	FROM {table} AS l WITH (NOLOCK, FORCESEEK)
	WHERE l.LeaseName {= c.p}
		AND {expiry} > @now
		AND {expiry} <= DATEADD(millisecond, @p2, @now)
)
{one plan};`

const liveSQL = `OPENJSON(@p1) WITH (n NVARCHAR(200)) AS c
INNER LOOP JOIN {table} AS l WITH (NOLOCK, FORCESEEK)
	ON l.LeaseName {= c.n}
WHERE {expiry} > @now`

// unmask rewrites surveySQL for names that are masked.
var unmask = strings.NewReplacer("c.n", unmaskSQL("c.n", 200), "c.p", unmaskSQL("c.p", 200))

// The kinds of rows in the response to surveySQL.
const (
	acquiredLast = iota
	expiresFirst
	freeName
)

// Survey implements [store.Surveyor]. In one round trip, it finds out which of the names are free, which was acquired
// last, and when the first of their leases expires.
func (s *Store) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := store.ValidateSurvey(names); err != nil || len(names) == 0 {
		return store.Survey{}, err
	}

	texts, err := s.pool.loadBatches(ctx, budget.Ordinary)
	if err != nil {
		return store.Survey{}, err
	}

	statement := &texts.survey
	spell := func(name string) string { return name }
	needsEscape := func(name string) bool { return strings.ContainsAny(name, `"\`) }
	if !texts.variant.decodesJSON && slices.ContainsFunc(names, needsEscape) {
		// Babelfish does not decode escapes in JSON, so send stand-ins for quotes and backslashes.
		statement = &texts.surveyMasked
		spell = mask.Replace
	}

	var found store.Survey
	args := []any{encodeNames(names, spell), limits.LongestWaiterTTL.Milliseconds()}
	query := sqlpool.Call{Op: "survey", Frequent: true, Args: args}
	err = s.pool.seek(ctx, statement, longestWait, query,
		keepRows, // all three result sets are needed, and a SELECT fires no trigger that could add another
		func(rows *sql.Rows) error {
			var row resultRow
			err := row.scan(rows)
			switch row.code {
			case acquiredLast:
				found.Latest = row.lease
			case expiresFirst:
				found.Left = row.lease.Left
			case freeName:
				found.Free = append(found.Free, row.lease.Name)
			}
			return err
		})
	if err != nil {
		return store.Survey{}, err
	}
	return found, nil
}

// encodeNames returns the first parameter of [surveySQL], a JSON list of the names and of their next-waiter rows. The
// function spell converts each name to the form in which it is sent.
func encodeNames(names []string, spell func(string) string) any {
	type entry struct {
		Name       string `json:"n"`
		NextWaiter string `json:"p"`
	}
	list := make([]entry, len(names))
	for i, name := range names {
		list[i] = entry{Name: spell(name), NextWaiter: spell(store.Place(name))}
	}
	text, _ := json.Marshal(list) // strings can always be encoded
	return nvarchar(string(text))
}

// Listen implements [store.Notifier] by polling, because SQL Server has no notifications that an ordinary login may
// use. One short read covers all the names for which this store is next in line.
//
// A release is noticed within a twentieth of the time for which the name was held, but no sooner than after 2 ms and no
// later than after 125 ms. It can take a second once a claim has switched to slow polling, and longer if the server is
// slow.
func (s *Store) Listen(ctx context.Context, freed func(name string)) error {
	return s.watch.Listen(ctx, freed)
}

// freeNames returns the names that have no row.
func (s *Store) freeNames(ctx context.Context, names []string) (free []string, _ error) {
	// The server returns indexes into the names that it was asked about.
	collectFrom := func(names ...string) func(*sql.Rows) error {
		return func(rows *sql.Rows) error {
			var i int
			if err := rows.Scan(&i); err != nil {
				return err
			}
			if err := sqlpool.CheckOrdinal(i, len(names)); err != nil {
				return err
			}
			free = append(free, names[i])
			return nil
		}
	}

	texts, err := s.pool.loadBatches(ctx, budget.Ordinary)
	if err != nil {
		return nil, err
	}

	var many []string
	for _, name := range names {
		if len(names) > 1 && s.pool.fitsJSON(store.Claim{Name: name}) {
			many = append(many, name)
			continue
		}

		one := sqlpool.Call{
			Op:       "watch",
			Frequent: true,
			SQL:      s.sql.free.within(sqlpool.BatchWait),
			Args:     []any{nvarchar(name)},
		}

		if err := s.pool.Query(ctx, one, keepRows, collectFrom(name)); err != nil {
			return nil, err
		}
	}

	if len(many) > 0 {
		args := []any{encode(len(many), func(i int) jsonClaim { return jsonClaim{Name: many[i]} })}
		query := sqlpool.Call{Op: "watch", Frequent: true, Args: args}
		err = s.pool.seek(ctx, &texts.freeMany, sqlpool.BatchWait, query, keepRows, collectFrom(many...))
	}
	return free, err
}
