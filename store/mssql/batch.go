package mssql

import (
	"context"
	"database/sql"
	"regexp"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// texts returns the statements for many claims. It reads the collation of the names only once.
func (p *pool) texts(ctx context.Context, priority sqlpool.Priority) (*batches, error) {
	if b := p.batches.Load(); b != nil && !p.stale.Load() {
		return b, nil
	}
	var collation, property sql.NullString
	err := p.Query(ctx, sqlpool.Call{Op: "read the collation of the names", Priority: priority, SQL: collationSQL, Args: []any{nvarchar(p.table.String())}},
		func() {}, sqlpool.Into(&collation, &property))
	if err != nil {
		return nil, err
	}
	if err := checkCollation(p.table, collation.String); err != nil {
		return nil, err
	}
	b := newBatches(p.table, variantOf(property.String), collation.String)
	p.batches.Store(b)
	p.stale.Store(false)
	return b, nil
}

// seek is Query for a statement whose callers cannot ask one by one instead. If the server refuses its hints, it is sent
// once more without them.
func (p *pool) seek(ctx context.Context, s *seeking, wait time.Duration, c sqlpool.Call, begin func(), scan func(*sql.Rows) error) error {
	c.SQL = s.hinted.within(wait)
	if err := p.Query(ctx, c, begin, scan); !all(err).has(hints) {
		return err
	}
	c.SQL = s.plain.within(wait)
	return p.Query(ctx, c, begin, scan)
}

var collationName = regexp.MustCompile(`^\w+$`)

// checkCollation makes sure that only the name of a collation gets into a statement.
func checkCollation(t table, name string) error {
	if !collationName.MatchString(name) {
		return &store.MisconfiguredError{Remedy: strings.ReplaceAll(noTable, "{table}", t.String())}
	}
	return nil
}
