package postgres

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// binaryResults is the format of all results. The text format of a time would depend on the session's settings.
var binaryResults = pgx.QueryResultFormats{pgx.BinaryFormatCode}

// querySingle sends the call's statement alone.
func querySingle(ctx context.Context, conn *pgx.Conn, plain bool, c request, scan func(pgx.Rows) error) error {
	if plain { // pgx.QueryExecModeExec would ignore the result format
		return queryUnprepared(ctx, conn, nil, c, scan)
	}
	rows, err := conn.Query(ctx, c.sql, append([]any{pgx.QueryExecModeCacheStatement, binaryResults}, c.args...)...)
	if err != nil {
		return err
	}
	return scanAll(rows, scan)
}

// settings returns the statements that precede a call whose planned field is set. Their effect ends with the
// transaction.
func (p *pool) settings() []string {
	if p.conflicts.Load() {
		// At a higher isolation level, statements for unrelated locks would constantly fail each other. The more usual
		// SET TRANSACTION would write a warning to the server's log.
		return []string{`SET transaction_isolation = 'read committed'`, planSQL}
	}
	return []string{planSQL}
}

// queryPrepared sends the settings and the call's statement, in one round trip and one transaction.
//
// It uses pgx's batches, although they make a third of a lock's allocations. The lower-level API would bypass the
// application's tracer and pgx's statement cache.
func queryPrepared(ctx context.Context, conn *pgx.Conn, settings []string, c request, scan func(pgx.Rows) error) error {
	var all pgx.Batch
	for _, sql := range settings {
		all.Queue(sql)
	}
	all.Queue(c.sql, c.args...).Query(func(rows pgx.Rows) error { return scanAll(rows, scan) })
	return conn.SendBatch(ctx, &all).Close()
}

// queryUnprepared is like queryPrepared, for a session that cannot keep prepared statements. pgx.Batch has no option
// for that.
func queryUnprepared(ctx context.Context, conn *pgx.Conn, settings []string, c request, scan func(pgx.Rows) error) (err error) {
	var args pgx.ExtendedQueryBuilder
	if err := args.Build(conn.TypeMap(), nil, c.args); err != nil {
		return err
	}
	var all pgconn.Batch
	for _, sql := range settings {
		all.ExecParams(sql, nil, nil, nil, nil)
	}
	all.ExecParams(c.sql, args.ParamValues, nil, args.ParamFormats, binaryResults)
	results := conn.PgConn().ExecBatch(ctx, &all)
	for i := 0; err == nil && results.NextResult(); i++ {
		if i < len(settings) {
			_, err = results.ResultReader().Close()
		} else {
			err = scanAll(pgx.RowsFromResultReader(conn.TypeMap(), results.ResultReader()), scan)
		}
	}
	return cmp.Or(err, results.Close()) // the commit may fail after the rows
}

func scanAll(rows pgx.Rows, scan func(pgx.Rows) error) error {
	defer rows.Close()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// ask runs a diagnostic query, which is canceled with its context, and scans its last row.
func (p *pool) ask(ctx context.Context, op, sql string, args []any, into ...any) error {
	return p.query(ctx, request{op: op, other: true, cancel: true, sql: sql, args: args}, func(rows pgx.Rows) error { return rows.Scan(into...) })
}
