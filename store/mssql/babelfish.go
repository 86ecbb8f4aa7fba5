package mssql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store/internal/budget"
)

// variant holds the differences between SQL Server and Babelfish. The zero value stands for a server that is not known
// yet, so it relies neither on escape sequences in JSON nor on prepared batches.
type variant struct {
	releaseManySQL string
	planSQL        string // is prepended to each batched statement
	equalSQL       string // compares a row's name with {name}, in a join
	leftJoinSQL    string // Babelfish ignores the hint of an inner join, but cannot parse that of an outer join
	decodesJSON    bool   // the server decodes escape sequences in JSON
	compilesAnew   bool   // the server compiles a batch on every execution, unless the session has prepared it
}

// variantSQL is the expression whose value is passed to [variantOf].
const variantSQL = `CAST(SERVERPROPERTY('Babelfish') AS NVARCHAR(10))`

// variantOf returns the variant of a server on which [variantSQL] has the given value. The value "1" means Babelfish.
func variantOf(property string) variant {
	if property == "1" {
		return variant{
			releaseManySQL: releaseManyOnBabelfishSQL,
			planSQL:        planOnBabelfishSQL,
			equalSQL:       equalOnBabelfishSQL,
			leftJoinSQL:    `LEFT JOIN`,
			compilesAnew:   true,
		}
	}
	return variant{releaseManySQL: releaseManySQL, equalSQL: `= {name}`, leftJoinSQL: `LEFT LOOP JOIN`, decodesJSON: true}
}

// byKey completes a batched statement so that this server looks each row up by its primary key. The statement joins a
// row to its claim c with a placeholder, as in LeaseName {= c.n}.
func (v variant) byKey(sql string) string {
	equal := func(name string) string { return strings.ReplaceAll(v.equalSQL, "{name}", name) }
	return v.planSQL + strings.NewReplacer(
		"{left join}", v.leftJoinSQL,
		"{= c.n}", equal("c.n COLLATE {collation}"),
		"{= c.p}", equal("c.p COLLATE {collation}"),
		"{= c.Name}", equal("c.Name"), // a table variable has that collation already
	).Replace(sql)
}

// variant returns the variant of the server, or the zero value if it is not known yet.
func (p *pool) variant() variant {
	if b := p.batches.Load(); b != nil {
		return b.variant
	}
	return variant{}
}

// ReconnectIsExpensive reports whether the server is Babelfish, where a new connection and its first statement cost up to
// two seconds of CPU time. A process that polls such a server should not call [Store.CloseIdleConnections] between its
// attempts. The first call takes a round trip. If that fails, the result is false.
func (s *Store) ReconnectIsExpensive(ctx context.Context) bool {
	texts, err := s.pool.loadBatches(ctx, budget.Ordinary)
	return err == nil && texts.variant.compilesAnew
}

// anyError is the error number with which Babelfish reports every PostgreSQL error that has no counterpart in SQL
// Server.
const anyError = 33557097

// postgresErrors translates such errors into SQL Server's numbers by their text, which is all that distinguishes them.
// Any other one is treated as an outage.
var postgresErrors = []struct {
	text   string
	number int32
}{
	{"lock timeout", 1222},
	{"could not serialize access", 3960},
	{"permission denied", 229},
	{"invalid TDS authentication request", 18456}, // no password
	{"relation ", 208},                            // … does not exist
	{"column ", 207},
	{"code point 0", 2628}, // text with the character U+0000
	{"too many clients", 17809},
	{"too many connections", 17809},
	{"remaining connection slots", 17809},
	{"the database system is ", 18401}, // starting up, or shutting down
}

// number returns the SQL Server number of an error, or 0 for an unrecognized error of Babelfish.
func number(e mssqldb.Error) int32 {
	if e.Number != anyError {
		return e.Number
	}
	for _, known := range postgresErrors {
		if strings.Contains(e.Message, known.text) {
			return known.number
		}
	}
	return 0
}

// Babelfish ignores FORCESEEK. After a vacuum, PostgreSQL may believe that the table has a single row, and then scans
// the whole table for each claim. The following two constants leave the planner only one plan, whatever the statistics
// say.
const (
	// planOnBabelfishSQL disables every access method except a plain index scan. The resulting plan suits all
	// arguments, so the session is told to keep it. JIT is disabled too, because an unavoidable scan now looks
	// expensive enough to trigger it.
	//
	// Resetting the session undoes these settings, so they do not affect the application's statements in a shared pool.
	planOnBabelfishSQL = `DECLARE @plan NVARCHAR(100) = set_config('enable_seqscan', 'off', false)
	+ set_config('enable_bitmapscan', 'off', false)
	+ set_config('enable_indexonlyscan', 'off', false)
	+ set_config('plan_cache_mode', 'force_generic_plan', false)
	+ set_config('jit', 'off', false);
`

	// equalOnBabelfishSQL expresses equality as a range. With "=", the planner could choose a merge join, which reads
	// the whole index.
	equalOnBabelfishSQL = `BETWEEN ({name})
		AND ({name})`
)

// releaseManyOnBabelfishSQL is releaseManySQL without a table alias. If the table is named again after FROM, Babelfish
// runs the join of a DELETE with OUTPUT once for each row of the table, which takes seconds when thousands of locks are
// held.
//
// On Babelfish, a table variable costs more than two releases. So the batch first tries without one, and returns NULL
// if it has deleted the rows of all @p2 claims. Otherwise it rolls back, and repeats the DELETE with an OUTPUT clause.
var releaseManyOnBabelfishSQL = head + declare + `;
BEGIN TRANSACTION;
DELETE FROM {table}
` + released + `;
IF @@ROWCOUNT = @p2
BEGIN
	COMMIT TRANSACTION;
	SELECT NULL;
END
ELSE
BEGIN
	ROLLBACK TRANSACTION;
	DECLARE @gone TABLE (Name NVARCHAR(200));
	DELETE FROM {table}
	OUTPUT deleted.LeaseName INTO @gone (Name)
	` + nested(1, released) + `;
	SELECT Name
	FROM @gone;
END`

const released = `FROM ` + claimsToRelease + `
WHERE LeaseName {= c.n}
	AND {expiry} > @now
	AND ` + releasable

// warmParser makes a new Babelfish session parse the common statements without running them. It does nothing on other
// servers. Each Babelfish session has its own parser, which is slow the first time that it sees a kind of statement.
// That is most of the cost of a new session, and a ping does not reveal it.
func warmParser(ctx context.Context, conn *sql.Conn) error {
	var variantProperty sql.NullString
	err := selectOne(ctx, conn, &variantProperty, `SELECT `+variantSQL+` WHERE 1 = @p1;`, 1)
	v := variantOf(variantProperty.String)
	if err != nil || !v.compilesAnew {
		return err
	}

	anyTable := table{schema: "lease", name: "Leases"}
	one := newStatements(anyTable)
	many := newBatches(anyTable, v, "Latin1_General_100_BIN2")
	for _, t := range []text{one.insert, one.release, one.renew, many.insertMany, many.releaseMany} {
		// Other errors are ignored, because a server that rejects this batch may still run the real ones.
		_, err := conn.ExecContext(ctx, "IF 1 = 0 BEGIN "+t[0]+" END", "", "", 0, "", "")
		if isTransportError(err) {
			return err
		}
	}
	return nil
}

// prepareSQL prepares the batch @p2, whose parameters are declared in @p1, and returns its handle. It restricts the
// plans even for a single claim, because a plan that was made for an empty table would keep scanning the table as it
// grows.
const prepareSQL = planOnBabelfishSQL + `DECLARE @handle INT;
EXEC sp_prepare @handle OUTPUT, @p1, @p2;
SELECT @handle;`

// usages records the batches that a session has sent, by their SQL.
type usages map[string]usage

// usage is what a session knows about one batch.
type usage struct {
	times   int
	execute string // runs the prepared batch; empty if there is none
}

// shorten returns the SQL to send in place of a batch. SQL Server caches compiled batches by their text, so there it
// returns the batch itself. Babelfish compiles a batch every time, which takes longer than running it. So a Babelfish
// session prepares a batch the second time that it is used, which costs only one extra round trip.
func (p *pool) shorten(ctx context.Context, conn *sql.Conn, batch string, args []any) (string, error) {
	if c := connectionOf(conn); c != nil && p.variant().compilesAnew {
		return c.prepared.shorten(ctx, conn, batch, args)
	}
	return batch, nil
}

// shorten counts one use of a SQL batch, and prepares the batch on its second use. It returns the statement that
// executes the prepared batch, or the batch itself if it is not prepared.
func (known usages) shorten(ctx context.Context, conn *sql.Conn, batch string, args []any) (string, error) {
	u := known[batch]
	if u.execute != "" {
		return u.execute, nil
	}

	var err error
	u.times++
	if u.times == 2 {
		u.execute, err = prepareBatch(ctx, conn, batch, args)
	}

	known[batch] = u
	if len(errorNumbers(err)) > 0 && !isTransportError(err) {
		return batch, nil // a server that refuses to prepare the batch may still run it
	}
	return cmp.Or(u.execute, batch), err
}

// prepareBatch prepares a SQL batch on the connection, and returns the statement that executes it. Only the number and
// the types of args matter.
func prepareBatch(ctx context.Context, conn *sql.Conn, batch string, args []any) (execute string, _ error) {
	names := make([]string, len(args))
	declarations := make([]string, len(args))
	for i, arg := range args {
		names[i] = fmt.Sprint("@p", i+1)
		declarations[i] = names[i] + " " + sqlType(arg)
	}

	var handle int
	err := selectOne(ctx, conn, &handle, prepareSQL, nvarchar(strings.Join(declarations, ", ")), nvarchar(batch))
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("EXEC sp_execute %d, %s;", handle, strings.Join(names, ", ")), nil
}

// sqlType returns the SQL type of an argument of an [sqlpool.Exchange], which is a number, a time or a string.
func sqlType(arg any) string {
	switch arg.(type) {
	case int, int64:
		return "BIGINT"
	case time.Time:
		return "DATETIMEOFFSET"
	}
	return "NVARCHAR(MAX)"
}
