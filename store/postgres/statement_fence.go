package postgres

import (
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

const (
	// insideSQL fails outside a transaction, where fenceSQL would protect nothing. Its lock does not block other users
	// of the table.
	insideSQL = `LOCK TABLE {table} IN ACCESS SHARE MODE`

	// fenceSQL locks the row of a grant, and returns whether the transaction already had an ID. Only an earlier
	// statement can have assigned one, so true proves that a transaction is open, and insideSQL is not needed.
	//
	// planSQL would cost a round trip here, so the statement itself must rule out a table scan. The planner expects 1,000
	// rows from generate_subscripts, although it returns one, and the primary key is the only way to avoid sorting them.
	// With a plain = instead of = ANY, the planner would know that there is nothing to sort.
	//
	// The LIMIT never removes a row, because the name is unique. It makes the planner count only a thousandth of the
	// index's cost. That cost is high after a burst, because VACUUM shrinks the table, but not the index.
	fenceSQL = withTx + `
SELECT tx.has_id
FROM tx, {table} AS l
WHERE l.name = ANY (ARRAY[$1::text])
	AND l.owner = $2
	AND l.acquired = $3
ORDER BY l.name
LIMIT 1
FOR KEY SHARE OF l`

	// withTx begins both fences. Locking a row assigns a transaction ID too. MATERIALIZED makes the server read the ID
	// exactly once, and the join makes it do so before it locks a row.
	//
	// $4 limits how long the transaction may stay idle, unless $4 is zero or the session has a shorter limit. Without the
	// subquery around it, the planner would count that expression for each expected row, and plan each fence anew.
	withTx = `WITH tx AS MATERIALIZED (
	SELECT pg_current_xact_id_if_assigned() IS NOT NULL AS has_id,
		(SELECT CASE WHEN $4::int > 0 AND current_setting('idle_in_transaction_session_timeout')::interval
				NOT BETWEEN interval '1 ms' AND $4::int * interval '1 ms'
			THEN set_config('idle_in_transaction_session_timeout', $4::int::text, true)
		END)
	FROM generate_subscripts(ARRAY[1], 1)
	WHERE ` + writable + `
)`

	// writable makes a fence miss its rows on a primary that was made read-only for a cutover. The setting itself stops neither
	// a transaction that began earlier, nor one that began with READ WRITE, as those of lib/pq do.
	writable = `current_setting('default_transaction_read_only') = 'off'`

	// writableSQL tells why a fence has missed a row.
	writableSQL = `SELECT ` + writable

	// fenceAllSQL runs the query of fenceSQL for each of $5 grants. That query returns only a row that it has locked, and
	// at most one. So the count is $5 only if every row is locked, and otherwise the result is empty.
	fenceAllSQL = withTx + `
SELECT bool_and(locked.has_id)
FROM ` + listedGrants + `
CROSS JOIN LATERAL (
	SELECT tx.has_id
	FROM tx, {table} AS l
	WHERE l.name = ANY (ARRAY[k.name])
		AND l.owner = k.owner
		AND l.acquired = k.acquired
	ORDER BY l.name
	LIMIT 1
	FOR KEY SHARE OF l
) AS locked
HAVING count(*) = $5::int`

	// firstLostSQL returns the position of the first grant whose row is gone, counted from 1, or no row. The store runs it
	// on its own connection.
	firstLostSQL = `SELECT k.n
FROM ` + listedGrants + `
LEFT JOIN LATERAL (
	SELECT owner, acquired
	FROM {table}
	WHERE name = k.name
	LIMIT 1
) AS l ON l.owner = k.owner AND l.acquired = k.acquired
WHERE l.owner IS NULL
ORDER BY k.n
LIMIT 1`

	// listedGrants reads the arguments from [listGrants].
	listedGrants = `unnest(
	string_to_array($1::text, chr(10)),
	string_to_array($2::text, chr(10)),
	string_to_array($3::text, chr(10))::timestamptz[]
) WITH ORDINALITY AS k (name, owner, acquired, n)`
)

// listGrants returns the names, the owners and the times of the grants, each as a text with one value on a line. Not every
// driver can send an array, and a name or an owner cannot contain a line break.
func listGrants(grants []store.Lease) []any {
	var names, owners, times []string
	for _, g := range grants {
		names = append(names, g.Name)
		owners = append(owners, g.Owner)
		times = append(times, g.Acquired.UTC().Format(time.RFC3339Nano))
	}
	return []any{strings.Join(names, "\n"), strings.Join(owners, "\n"), strings.Join(times, "\n")}
}
