package mssql

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// nvarchar returns a string parameter whose SQL type does not depend on its length, so that each statement needs only
// one query plan.
func nvarchar(s string) mssqldb.NVarCharMax { return mssqldb.NVarCharMax(s) }

// exactTime returns a parameter that the server converts to a DATETIMEOFFSET without loss.
//
// With encrypt=strict, the driver sends a time.Time as a DATETIME, which is rounded to 1/300 s. The driver's type
// DateTimeOffset would avoid that, but a wrapper around the driver may reject it. Text works everywhere, and this format of
// ISO 8601 depends neither on SET DATEFORMAT nor on SET LANGUAGE.
func exactTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.0000000-07:00") }

// jsonClaim is one claim in the JSON parameter of a batched statement. Each statement uses only some of the fields.
type jsonClaim struct {
	Ordinal      int    `json:"i"`
	Name         string `json:"n"`
	Owner        string `json:"o,omitempty"`
	Milliseconds int64  `json:"t"`
	Text         string `json:"m,omitempty"` // the metadata for a grant, or the new owner for Finish
	NextWaiter   string `json:"p,omitempty"`
	Before       string `json:"b,omitempty"` // the owner that the claim may replace
	When         int64  `json:"w"`           // a time, as an offset in milliseconds
}

// encode returns the claims at(0) to at(n-1) as JSON, each with its index. It sorts them by name, so that concurrent
// statements lock their rows in the same order and do not deadlock.
func encode(n int, at func(i int) jsonClaim) mssqldb.NVarCharMax {
	list := make([]jsonClaim, n)
	for i := range list {
		list[i] = at(i)
		list[i].Ordinal = i
	}
	slices.SortFunc(list, func(a, b jsonClaim) int { return strings.Compare(a.Name, b.Name) })
	text, _ := json.Marshal(list) // strings and numbers can always be encoded
	return nvarchar(string(text))
}

// fitsJSON reports whether the server would read a claim correctly from JSON. Babelfish does not decode escape
// sequences, so a claim that needs one has to be sent on its own.
//
// The metadata may contain quotes and backslashes, as it does for every run of a job, because [mask] replaces them. On
// Babelfish it therefore must not contain the two characters that stand in for them.
func (p *pool) fitsJSON(c store.Claim) bool {
	decodes := p.variant().decodesJSON
	fits := func(s, special string) bool {
		if decodes {
			return !strings.ContainsRune(s, 0)
		}
		return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || strings.ContainsRune(special, r) })
	}

	const escaped = `"\`
	return fits(c.Name, escaped) &&
		fits(c.Owner, escaped) &&
		fits(c.Line, escaped) &&
		fits(c.Predecessor, escaped) &&
		fits(c.Metadata, maskedQuote+maskedBackslash)
}

// Babelfish does not decode escape sequences in JSON. So quotes and backslashes are sent as two control characters,
// which JSON does not escape and which no name can contain.
const (
	maskedQuote     = "\u0091"
	maskedBackslash = "\u0092"
)

var mask = strings.NewReplacer(`"`, maskedQuote, `\`, maskedBackslash)

// unmaskSQL returns an expression that undoes mask for a column of the given length.
func unmaskSQL(column string, length int) string {
	return fmt.Sprintf(`CAST(REPLACE(REPLACE(%s, NCHAR(145), N'"'), NCHAR(146), N'\') AS NVARCHAR(%d))`, column, length)
}

// maskMetadata prepares the metadata of a claim for the JSON of a batched statement. If the server does not decode
// escape sequences, it replaces quotes and backslashes (see [mask]).
func (v variant) maskMetadata(metadata string) string {
	if v.decodesJSON {
		return metadata
	}
	return mask.Replace(metadata)
}

// unmaskMetadata rewrites a batched statement so that the server undoes [variant.maskMetadata] before it stores the
// metadata, which is c.m in the SQL.
func (v variant) unmaskMetadata(sql string) string {
	if v.decodesJSON {
		return sql
	}
	return strings.ReplaceAll(sql, "c.m", unmaskSQL("c.m", 1024))
}

// resultRow is one row of a response. It consists of a code whose meaning depends on the statement, the server's time,
// and a row of the table.
type resultRow struct {
	code  int64
	now   time.Time
	lease store.Lease
}

// scan reads the current row. Any columns after those of the table are stored in more.
//
// The client computes the remaining time, because DATEDIFF overflows, and counts boundaries instead of elapsed time.
func (r *resultRow) scan(rows *sql.Rows, more ...any) error {
	l := &r.lease
	var metadata sql.NullString

	// The array has room for more, so that append need not allocate.
	into := [12]any{&r.code, &r.now, &l.Name, &l.Owner, &l.Acquired, &l.Renewed, &l.Expires, &metadata}
	if err := rows.Scan(append(into[:8], more...)...); err != nil {
		return err
	}

	l.Metadata = metadata.String
	l.Acquired = l.Acquired.UTC()
	l.Renewed = l.Renewed.UTC()
	l.Expires = l.Expires.UTC()
	l.Left = max(0, l.Expires.Sub(r.now))
	return nil
}

// scanOneOf reads a row whose last column is the index of one of n claims.
func scanOneOf(rows *sql.Rows, n int) (row resultRow, i int, _ error) {
	if err := row.scan(rows, &i); err != nil {
		return row, i, err
	}
	return row, i, sqlpool.CheckOrdinal(i, n)
}

// version converts a ROWVERSION to a number. Later versions are greater.
func version(b []byte) uint64 {
	var eight [8]byte
	copy(eight[8-min(8, len(b)):], b)
	return binary.BigEndian.Uint64(eight[:])
}

// queryRow sends a query that returns at most one row. Without a row, the result is the zero value.
func (s *Store) queryRow(ctx context.Context, c sqlpool.Call) (row resultRow, err error) {
	err = s.pool.Query(ctx, c, func() { row = resultRow{} }, func(rows *sql.Rows) error { return row.scan(rows) })
	return row, err
}

// keepRows does nothing. [sqlpool.Pool.Query] takes a callback with which a caller can discard the rows of earlier
// result sets, and a caller that wants to keep them passes keepRows.
func keepRows() {}

// ignoreRow is the callback for the rows of a query whose result does not matter.
func ignoreRow(*sql.Rows) error { return nil }

// selectOne reads a single value on the given connection or transaction, bypassing the pool.
func selectOne(ctx context.Context, session transaction, into any, statement string, args ...any) error {
	rows, err := session.QueryContext(ctx, statement, args...) //nolint:rowserrcheck // Drain checks it
	if err != nil {
		return err
	}
	return sqlpool.Drain(rows, keepRows, sqlpool.Into(into))
}
