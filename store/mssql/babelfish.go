package mssql

import (
	"context"
	"database/sql"
	"strings"

	mssqldb "github.com/microsoft/go-mssqldb"
)

// anyError is the number that Babelfish uses for PostgreSQL errors without a counterpart in SQL Server.
const anyError = 33557097

// ofPostgres maps parts of such errors' texts to numbers of SQL Server. All other errors count as an outage.
var ofPostgres = []struct {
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
}

// number returns the number of an error.
func number(e mssqldb.Error) int32 {
	if e.Number != anyError {
		return e.Number
	}
	for _, known := range ofPostgres {
		if strings.Contains(e.Message, known.text) {
			return known.number
		}
	}
	return 0
}

// Babelfish ignores FORCESEEK. After a vacuum, PostgreSQL may think that the table has one row, and then reads all of it for
// each claim. These leave it only one plan, whatever the statistics say.
const (
	// planOnBabelfishSQL turns off each way to read a table but a plain index scan. A plan then fits all later arguments, so
	// the session keeps it. If a scan cannot be avoided, it now looks so costly that JIT would compile it.
	//
	// The session's next reset undoes this, so it does not reach the application's statements in a pool that they share.
	planOnBabelfishSQL = `DECLARE @plan NVARCHAR(100) = set_config('enable_seqscan', 'off', false) + set_config('enable_bitmapscan', 'off', false)
	+ set_config('enable_indexonlyscan', 'off', false) + set_config('plan_cache_mode', 'force_generic_plan', false) + set_config('jit', 'off', false);
`

	// equalOnBabelfishSQL is a range. With "=" the join could be a merge join, which reads the whole key in its order.
	equalOnBabelfishSQL = `BETWEEN ({name}) AND ({name})`
)

// releaseManyOnBabelfishSQL is releaseManySQL without an alias. If the table is named again after FROM, Babelfish runs the
// join of a DELETE with OUTPUT once for each row of the table, which takes seconds when thousands of locks are held.
//
// A table variable costs Babelfish more than two releases. So the batch first tries without one, and returns NULL if it
// has deleted the rows of all @p2 claims.
const releaseManyOnBabelfishSQL = head + declare + `;
BEGIN TRANSACTION;
DELETE FROM {table} ` + released + `;
IF @@ROWCOUNT = @p2
BEGIN
	COMMIT TRANSACTION;
	SELECT NULL;
END
ELSE
BEGIN
	ROLLBACK TRANSACTION;
	DECLARE @gone TABLE (Name NVARCHAR(200));
	DELETE FROM {table} OUTPUT deleted.LeaseName INTO @gone (Name) ` + released + `;
	SELECT Name FROM @gone;
END`

const released = `FROM ` + claimsToRelease + ` WHERE LeaseName {= c.n} AND {expiry} > @now AND ` + releasable

// warmParser asks whether the server is Babelfish. If it is, the session parses the usual statements without running
// them. Each session has a parser of its own, which is slow when it first meets a kind of statement. That is most of
// what a new session costs there, and a ping does not show it.
func warmParser(ctx context.Context, conn *sql.Conn) error {
	var property sql.NullString
	err := selectOne(ctx, conn, &property, `SELECT `+variantSQL+` WHERE 1 = @p1;`, 1)
	d := variantOf(property.String)
	if err != nil || !d.compilesAnew {
		return err
	}
	anyTable := table{"lease", "Leases"}
	one, many := newStatements(anyTable), newBatches(anyTable, d, "Latin1_General_100_BIN2")
	for _, t := range []text{one.acquire, one.release, one.renew, many.acquireMany, many.releaseMany} {
		// A server that refuses this batch may still run the real ones.
		if _, err := conn.ExecContext(ctx, "IF 1 = 0 BEGIN "+t[0]+" END", "", "", 0, "", ""); transport(err) {
			return err
		}
	}
	return nil
}
