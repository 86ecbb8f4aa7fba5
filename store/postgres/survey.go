package postgres

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// surveySQL looks at the names $1, whose places are $2. Its answer is one row: the free names, the first expiry, and the
// live row that was acquired last. If there is none, its owner is empty.
//
// LIMIT 1 keeps each look-up apart. As a join, a plan made for an empty table could compare each name with each row.
const surveySQL = `WITH clock AS MATERIALIZED (
	SELECT clock_timestamp() AS now
), seen AS MATERIALIZED (
	SELECT n.asked, n.place, l.* FROM clock CROSS JOIN unnest($1::text[], $2::text[]) AS n (asked, place)
		LEFT JOIN LATERAL (SELECT {columns of l} FROM {table} AS l WHERE l.name = n.asked LIMIT 1) AS l ON l.expires > clock.now
), free AS (
	SELECT s.asked FROM seen AS s, clock WHERE s.name IS NULL
		AND (SELECT p.expires > clock.now AND p.expires <= clock.now + {longest place} FROM {table} AS p WHERE p.name = s.place) IS NOT TRUE
)
SELECT ARRAY(SELECT asked FROM free), coalesce((SELECT min(expires) FROM seen), now),
	now, asked, coalesce(owner, ''), coalesce(acquired, now), coalesce(renewed, now), coalesce(expires, now), metadata
FROM clock, (SELECT * FROM seen ORDER BY acquired DESC NULLS LAST LIMIT 1) AS latest`

// Survey implements [store.Surveyor], in one statement.
func (s *Store) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := store.ValidateSurvey(names); err != nil || len(names) == 0 {
		return store.Survey{}, err
	}
	var found store.Survey
	var latest row
	var first time.Time
	err := s.pool.query(ctx, call{op: "survey", other: true, planned: true, sql: s.sql.survey, args: []any{names, column(names, store.Place)}},
		latest.scanner([]any{&found.Free, &first}))
	if err != nil {
		return store.Survey{}, err
	}
	if latest.lease.Left > 0 {
		found.Latest, found.Left = latest.lease, first.Sub(latest.now)
	}
	return found, nil
}
