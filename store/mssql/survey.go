package mssql

import (
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// surveySQL reads the state of the names in @p1. @p2 is the longest lifetime of a next-waiter row, in milliseconds. The
// first column of the response says what kind of row it is. NOLOCK may show a grant that is later rolled back, which is
// acceptable because the result is only a hint.
const surveySQL = head + declare + `;
SELECT TOP (1) 0, @now, {columns} FROM ` + liveSQL + ` ORDER BY l.AcquiredAtUtc DESC {one plan};
SELECT TOP (1) 1, @now, {columns} FROM ` + liveSQL + ` ORDER BY {expiry} {one plan};
SELECT 2, @now, c.n, N'', @now, @now, @now, N'' FROM OPENJSON(@p1) WITH (n NVARCHAR(200), p NVARCHAR(200)) AS c
WHERE NOT EXISTS (SELECT 1 FROM {table} AS l WITH (NOLOCK, FORCESEEK) WHERE l.LeaseName {= c.n} AND {expiry} > @now)
	AND NOT EXISTS (SELECT 1 FROM {table} AS l WITH (NOLOCK, FORCESEEK) WHERE l.LeaseName {= c.p}
		AND {expiry} > @now AND {expiry} <= DATEADD(millisecond, @p2, @now)) {one plan};`

const liveSQL = `OPENJSON(@p1) WITH (n NVARCHAR(200)) AS c
INNER LOOP JOIN {table} AS l WITH (NOLOCK, FORCESEEK) ON l.LeaseName {= c.n} WHERE {expiry} > @now`

// unmask rewrites surveySQL for names that are masked.
var unmask = strings.NewReplacer("c.n", unmaskSQL("c.n", 200), "c.p", unmaskSQL("c.p", 200))

// The kinds of rows in the response to surveySQL.
const (
	acquiredLast = iota
	expiresFirst
	freeName
)

// Survey implements [store.Surveyor], in one round trip.
func (s *Store) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := store.ValidateSurvey(names); err != nil || len(names) == 0 {
		return store.Survey{}, err
	}
	texts, err := s.pool.texts(ctx, sqlpool.Ordinary)
	if err != nil {
		return store.Survey{}, err
	}
	var found store.Survey
	statement, spell := &texts.survey, func(name string) string { return name }
	if !texts.variant.decodesJSON && slices.ContainsFunc(names, func(name string) bool { return strings.ContainsAny(name, `"\`) }) {
		statement, spell = &texts.surveyMasked, mask.Replace
	}
	args := []any{encodeNames(names, spell), limits.LongestPlace.Milliseconds()}
	err = s.pool.seek(ctx, statement, longestWait, sqlpool.Call{Op: "survey", Frequent: true, Args: args},
		func() {}, // all three result sets are needed, and a SELECT fires no trigger that could add another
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

// encodeNames returns the first parameter of surveySQL.
func encodeNames(names []string, spell func(string) string) any {
	type entry struct {
		Name  string `json:"n"`
		Place string `json:"p"`
	}
	list := make([]entry, len(names))
	for i, name := range names {
		list[i] = entry{spell(name), spell(store.Place(name))}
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
	among := func(names ...string) func(*sql.Rows) error {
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
	texts, err := s.pool.texts(ctx, sqlpool.Ordinary)
	if err != nil {
		return nil, err
	}
	var many []string
	for _, name := range names {
		if len(names) > 1 && s.pool.fitsJSON(store.Claim{Name: name}) {
			many = append(many, name)
			continue
		}
		one := sqlpool.Call{Op: "watch", Frequent: true, SQL: s.sql.free.within(sqlpool.SharedWait), Args: []any{nvarchar(name)}}
		if err := s.pool.Query(ctx, one, func() {}, among(name)); err != nil {
			return nil, err
		}
	}
	if len(many) > 0 {
		args := []any{encode(len(many), func(i int) jsonClaim { return jsonClaim{Name: many[i]} })}
		err = s.pool.seek(ctx, &texts.freeMany, sqlpool.SharedWait, sqlpool.Call{Op: "watch", Frequent: true, Args: args}, func() {}, among(many...))
	}
	return free, err
}
