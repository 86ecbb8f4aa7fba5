package mssql

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// nvarchar returns a parameter whose type does not depend on its length, so that each statement has only one plan.
func nvarchar(s string) mssqldb.NVarCharMax { return mssqldb.NVarCharMax(s) }

// jsonClaim is a claim in the parameter of a statement for many. Each statement uses some of the fields.
type jsonClaim struct {
	Ordinal      int    `json:"i"`
	Name         string `json:"n"`
	Owner        string `json:"o,omitempty"`
	Milliseconds int64  `json:"t"`
	Text         string `json:"m,omitempty"` // the metadata of a grant, or the owner of finished work
	Place        string `json:"p,omitempty"`
	Before       string `json:"b,omitempty"` // the owner that the claim may replace
	When         int64  `json:"w"`           // a time, in milliseconds after another one
}

// encode returns n claims as JSON. They are sorted by name, so that two statements lock their rows in the same order.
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

// fitsJSON reports whether the server reads a claim correctly from JSON. Babelfish does not decode escaped characters.
func (p *pool) fitsJSON(c store.Claim) bool {
	decodes := p.variant().decodesJSON
	unfit := func(r rune) bool { return r == 0 || !decodes && (r < ' ' || r == '"' || r == '\\') }
	return !slices.ContainsFunc([]string{c.Name, c.Owner, c.Line, c.Metadata, c.Predecessor}, func(s string) bool { return strings.ContainsFunc(s, unfit) })
}

// answer is one row of an answer: a number that depends on the statement, the server's time, and the row of the table.
type answer struct {
	code  int64
	now   time.Time
	lease store.Lease
}

// scan reads a row. Columns after those of the table go into more.
func (a *answer) scan(rows *sql.Rows, more ...any) error {
	l := &a.lease
	var metadata sql.NullString
	into := [12]any{&a.code, &a.now, &l.Name, &l.Owner, &l.Acquired, &l.Renewed, &l.Expires, &metadata}
	if err := rows.Scan(append(into[:8], more...)...); err != nil {
		return err
	}
	l.Metadata = metadata.String
	l.Acquired, l.Renewed, l.Expires = l.Acquired.UTC(), l.Renewed.UTC(), l.Expires.UTC()
	l.Left = max(0, l.Expires.Sub(a.now))
	return nil
}

// scanOneOf reads a row whose last column says which of n claims it is about.
func scanOneOf(rows *sql.Rows, n int) (row answer, i int, _ error) {
	if err := row.scan(rows, &i); err != nil {
		return row, i, err
	}
	return row, i, sqlpool.CheckOrdinal(i, n)
}

// version returns a row version as a number. Later versions are greater.
func version(b []byte) uint64 {
	var eight [8]byte
	copy(eight[8-min(8, len(b)):], b)
	return binary.BigEndian.Uint64(eight[:])
}

// ask sends a call whose answer has at most one row.
func (s *Store) ask(ctx context.Context, c sqlpool.Call) (row answer, err error) {
	err = s.pool.Query(ctx, c, func() { row = answer{} }, func(rows *sql.Rows) error { return row.scan(rows) })
	return row, err
}

// selectOne reads one value on a given session, past the pool.
func selectOne(ctx context.Context, session transaction, into any, statement string, args ...any) error {
	rows, err := session.QueryContext(ctx, statement, args...) //nolint:rowserrcheck // Drain checks it
	if err != nil {
		return err
	}
	return sqlpool.Drain(rows, func() {}, sqlpool.Into(into))
}
