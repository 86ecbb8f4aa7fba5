package postgres

// This file has the batched statements for the common cases, which are cheaper than the general ones. The rules in
// statement.go apply to them too. The claims in one statement have different names. An array of metadata or of
// next-waiter rows is NULL if all its elements have their default; see [sparse].

// waiterRowSQL is the name of the next-waiter row of the claim c.
const waiterRowSQL = `coalesce(nullif(c.waiter_row, ''), {waiter prefix} || c.wanted)`

// claimsSQL has a row for each claim that asks for a name. It sets the lock timeout to $6.
const claimsSQL = `(
	SELECT now, unnest($1::text[]), unnest($2::text[]), unnest($3::bigint[]), unnest($4::text[]), unnest($5::text[])
	FROM (SELECT clock_timestamp() AS now, set_config('lock_timeout', $6, true), {durable}) AS clock
) AS c (now, wanted, claimant, ttl, note, waiter_row)`

// insertSQL grants the names that have neither a row nor a next waiter. All other claims are missing from its result.
// It is for claims that will wait, because after a refusal those need acquireSQL anyway, to get in line.
//
// It locks no existing row, so it can only wait for an insert that another session has not committed yet.
const insertSQL = `INSERT INTO {table} ({columns})
SELECT wanted, claimant, now, now, now + ttl * interval '1 ms', nullif(note, '') FROM ` + claimsSQL + `
WHERE (SELECT p.owner FROM {table} AS p WHERE p.name = ` + waiterRowSQL + `) IS NULL ORDER BY wanted COLLATE "C"
ON CONFLICT (name) DO NOTHING RETURNING 'granted', renewed, {columns}, nextval({tokens})`

// grantSQL decides the common cases of claims that will not wait. It grants a name that has no next waiter, and whose
// row is missing or expired. It also returns the live rows of other owners. All other claims are missing from its
// result and need acquireSQL, whose comment explains the INSERT.
//
// It skips locked rows. It can only wait, for at most $6, for a row that another session has written since the
// statement began or has not committed yet.
const grantSQL = `WITH seen AS MATERIALIZED (
	SELECT c.*, l.* FROM ` + claimsSQL + `
	LEFT JOIN LATERAL (SELECT {columns of l} FROM {table} AS l WHERE l.name = c.wanted LIMIT 1) AS l ON true
), granted AS (
	INSERT INTO {table} AS l ({columns}) SELECT wanted, claimant, now, now, now + ttl * interval '1 ms', nullif(note, '') FROM seen AS c
	WHERE (SELECT p.owner FROM {table} AS p WHERE p.name = ` + waiterRowSQL + `) IS NULL
		AND (c.name IS NULL OR (SELECT true FROM {table} AS l WHERE l.name = c.wanted AND l.expires <= c.now FOR UPDATE SKIP LOCKED))
	ORDER BY wanted COLLATE "C"
	ON CONFLICT (name) DO UPDATE SET ({columns}) = ({columns of excluded}) WHERE l.expires <= excluded.renewed
	RETURNING {columns of l}
)
SELECT 'granted', renewed, {columns}, nextval({tokens}) FROM granted
UNION ALL SELECT 'held', now, {columns}, 0 FROM seen WHERE expires > now AND owner <> claimant`

// handoffSQL performs handoffs: it gives the live rows of the predecessors in $6 to the claims. $7 says how long each
// claim has waited. A refused claim is missing from the result.
//
// FOR UPDATE takes the same lock as a DELETE. A row that Fence protects is therefore skipped, and a later Fence of the
// predecessor fails even if its snapshot is older than the handoff.
const handoffSQL = `UPDATE {table} AS l SET (owner, acquired, renewed, expires, metadata) = (c.claimant, c.now, c.now, c.now + c.ttl * interval '1 ms', nullif(c.note, ''))
FROM (
	SELECT clock.now, c.* FROM (SELECT clock_timestamp() AS now, {durable}) AS clock,
		unnest($1::text[], $2::text[], $3::bigint[], $4::text[], $5::text[], $6::text[], $7::bigint[]) AS c (wanted, claimant, ttl, note, waiter_row, predecessor, waited)
	WHERE (SELECT true FROM {table} AS p WHERE p.name = ` + waiterRowSQL + ` AND p.expires > clock.now AND p.expires <= clock.now + {longest waiter ttl}
		AND (p.owner = c.predecessor OR p.owner <> c.claimant AND p.acquired <= clock.now - c.waited * interval '1 ms')) IS NULL
	OFFSET 0
) AS c, LATERAL (SELECT k.name FROM {table} AS k WHERE k.name = c.wanted AND k.owner = c.predecessor AND k.expires > c.now FOR UPDATE SKIP LOCKED) AS k
WHERE l.name = ANY (ARRAY[k.name])
RETURNING 'granted', c.now, {columns of l}, nextval({tokens})`

// deleteSQL handles the common case of releaseSQL at two thirds of the cost. A claim is missing from the result if its
// row is locked or has another owner.
//
// If xmax is zero, no session has locked or changed the row, so the statement need not check for a lock. If a session
// does so just before the DELETE, the DELETE waits for at most $4, and checks the row again.
const deleteSQL = `DELETE FROM {table} AS l USING (
	SELECT now, generate_subscripts($1::text[], 1)::bigint, unnest($1::text[]), unnest($2::text[]), unnest($3::text[])
	FROM (SELECT clock_timestamp() AS now, set_config('lock_timeout', $4, true), ` + durableIfNeeded + `) AS clock
) AS c (now, n, wanted, claimant, waiter_row)
WHERE l.name = ANY (ARRAY[c.wanted]) AND l.owner = ANY (ARRAY[c.claimant])
	AND (l.xmax = 0 OR (SELECT true FROM {table} AS k WHERE k.name = c.wanted AND k.owner = l.owner FOR UPDATE SKIP LOCKED))
RETURNING c.n, CASE WHEN l.expires > c.now THEN 'done' ELSE 'lost' END, c.now, {columns of l}, (SELECT own FROM (
	SELECT p.owner = l.owner AS own, CASE WHEN $5 <> '' THEN pg_notify($5, l.name) END FROM {table} AS p WHERE p.name = ` + waiterRowSQL + ` AND p.expires > c.now
) AS p) IS TRUE`
