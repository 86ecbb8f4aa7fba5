package postgres

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/aaravsoft/leasehold/store"
)

// row is a row of the table, with the server's time.
type row struct {
	now   time.Time
	lease store.Lease
}

// scanner returns a function that reads a row of an answer into r: the columns before, the server's time, the columns of
// the table, and the columns after.
func (r *row) scanner(before []any, after ...any) func(pgx.Rows) error {
	l := &r.lease
	var metadata pgtype.Text
	into := slices.Concat(before, []any{&r.now, &l.Name, &l.Owner, &l.Acquired, &l.Renewed, &l.Expires, &metadata}, after)
	return func(rows pgx.Rows) error {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		if l.Metadata = ""; metadata.Valid { // Replace allocates even for an empty text
			l.Metadata = fromNote.Replace(metadata.String)
		}
		l.Acquired, l.Renewed, l.Expires = l.Acquired.UTC(), l.Renewed.UTC(), l.Expires.UTC()
		l.Left = max(0, l.Expires.Sub(r.now))
		return nil
	}
}

// PostgreSQL cannot store the character NUL in a text, but metadata may contain it. So it is stored as U+FDD0, which
// has no meaning in Unicode.
var (
	toNote   = strings.NewReplacer("\x00", "\uFDD00", "\uFDD0", "\uFDD01")
	fromNote = strings.NewReplacer("\uFDD00", "\x00", "\uFDD01", "\uFDD0")
)

// note returns a claim's metadata in the form that the table stores. The statements turn "" into NULL (rule S13).
func note(c store.Claim) string {
	if c.Metadata == "" {
		return ""
	}
	return toNote.Replace(c.Metadata)
}

func interval(d time.Duration) string { return fmt.Sprintf("interval '%d ms'", d.Milliseconds()) }
