package postgres

// This file has the statements that can grant a name. An uncontended Lock needs only insertSQL, and a TryLock only grantSQL,
// which are cheaper than the general pollSQL. The rules in statement.go apply to all of them.
//
// The claims in one statement have different names. An array of metadata or of next-waiter rows is NULL if all its
// elements have their default; see [sparse].

// nextWaiterNameSQL is the name of the next-waiter row of the claim c.
const nextWaiterNameSQL = `coalesce(nullif(c.waiter_row, ''), {waiter prefix} || c.wanted)`

// claimsSQL has a row for each claim that asks for a name. It sets the lock timeout to $6.
const claimsSQL = `(
	SELECT now, unnest($1::text[]), unnest($2::text[]), unnest($3::bigint[]), unnest($4::text[]), unnest($5::text[])
	FROM (
		SELECT clock_timestamp() AS now,
			set_config('lock_timeout', $6, true),
			{durable}
	) AS clock
) AS c (now, wanted, claimant, ttl, note, waiter_row)`

// insertSQL grants the names that have neither a row nor a next waiter. All other claims are missing from its result.
// It is for claims that will wait, because after a refusal those need pollSQL anyway, to get in line.
//
// It locks no existing row, so it can only wait for an insert that another session has not committed yet.
const insertSQL = `INSERT INTO {table} ({columns})
SELECT wanted, claimant, now, now, now + ttl * interval '1 ms', nullif(note, '')
FROM ` + claimsSQL + `
WHERE (
	SELECT p.owner
	FROM {table} AS p
	WHERE p.name = ` + nextWaiterNameSQL + `
) IS NULL
ORDER BY wanted COLLATE "C"
ON CONFLICT (name) DO NOTHING
RETURNING 'granted', renewed, {columns}, nextval({tokens})`

// grantSQL decides the common cases of claims that will not wait. It grants a name that has no next waiter, and whose
// row is missing or expired. It also returns the live rows of other owners. All other claims are missing from its
// result and need pollSQL, whose comment explains the INSERT.
//
// It skips locked rows. It can only wait, for at most $6, for a row that another session has written since the
// statement began or has not committed yet.
var grantSQL = `WITH seen AS MATERIALIZED (
	SELECT c.*, l.*
	FROM ` + nested(claimsSQL) + `
	LEFT JOIN LATERAL (
		SELECT {columns of l}
		FROM {table} AS l
		WHERE l.name = c.wanted
		LIMIT 1
	) AS l ON true
), granted AS (
	INSERT INTO {table} AS l ({columns})
	SELECT wanted, claimant, now, now, now + ttl * interval '1 ms', nullif(note, '')
	FROM seen AS c
	WHERE (
			SELECT p.owner
			FROM {table} AS p
			WHERE p.name = ` + nextWaiterNameSQL + `
		) IS NULL
		AND (c.name IS NULL OR (
			SELECT true
			FROM {table} AS l
			WHERE l.name = c.wanted
				AND l.expires <= c.now
			FOR UPDATE SKIP LOCKED
		))
	ORDER BY wanted COLLATE "C"
	ON CONFLICT (name) DO UPDATE
	SET ({columns})
		= ({columns of excluded})
	WHERE l.expires <= excluded.renewed
	RETURNING {columns of l}
)
SELECT 'granted', renewed, {columns}, nextval({tokens})
FROM granted
UNION ALL
SELECT 'held', now, {columns}, 0
FROM seen
WHERE expires > now
	AND owner <> claimant`

// pollSQL decides any claim that has no predecessor, in the same way as [store.Decide]. $7 says how long each claim
// has waited, and $8 whether it will keep waiting. The statement has these parts:
//
//   - seen reads each lease's row and its next-waiter row ("waiter_row"), without locking them. A claim is refused if
//     another owner has a live row, if the row is in its minimum hold, or if the next waiter has waited longer. The
//     lease's row is then neither locked nor written.
//   - granted locks the row and makes the final decision. It takes the same lock as a DELETE, so a transaction that
//     Fence protects blocks it. The token is drawn after the row is locked, so later grants get greater tokens.
//   - left_line deletes the next-waiter rows of the claims that were granted.
//   - refused locks the next-waiter rows that refused claims must write, and picks one claim for each row.
//   - next_waiters makes a claim the next waiter, or renews its row.
//   - poll_times gives each of the other claims a time for its next poll, after that of the claim before it.
//   - commit_mode makes the commit wait for the disk only if there is a grant, because next-waiter rows need not
//     survive a crash.
//
// The statement skips next-waiter rows that another session has locked. A claim is missing from the result if its row
// was skipped, or has changed since seen read it.
//
// The parts refer to each other's rows with IN, which the server evaluates with a hash table. With a join, it might
// compare every pair of rows.
const pollSQL = `WITH seen AS MATERIALIZED (
	SELECT c.*, l.*, p.owner AS next, p.acquired AS next_since, p.expires AS next_expires,
		CASE
			WHEN l.expires > c.now THEN CASE
				WHEN l.owner = c.claimant THEN 'free'
				WHEN starts_with(l.owner, {done}) THEN 'done'
				ELSE 'held'
			END
			WHEN p.live AND p.owner <> c.claimant AND p.acquired <= c.since THEN 'reserved'
			ELSE 'free'
		END AS state,
		slow,
		(p.live
			AND p.owner = c.claimant
			AND p.expires >= c.now + {waiter renew}
			AND NOT slow) IS TRUE AS still_next
	FROM (
		SELECT now, wanted, claimant, ttl, note,
			` + nextWaiterNameSQL + ` COLLATE "C" AS waiter_row,
			now - waited * interval '1 ms' AS since,
			waits
		FROM (
			SELECT clock_timestamp() AS now,
				set_config('lock_timeout', $6, true),
				{durable}
		) AS clock,
			unnest($1::text[], $2::text[], $3::bigint[], $4::text[], $5::text[], $7::bigint[], $8::boolean[])
				AS c (wanted, claimant, ttl, note, waiter_row, waited, waits)
	) AS c
	LEFT JOIN LATERAL (
		SELECT {columns of l}
		FROM {table} AS l
		WHERE l.name = c.wanted
		LIMIT 1
	) AS l ON true
	LEFT JOIN LATERAL (
		SELECT p.owner, p.acquired, p.expires,
			p.expires > c.now AND p.expires <= c.now + {longest waiter ttl} AS live
		FROM {table} AS p
		WHERE p.name = c.waiter_row
		LIMIT 1
	) AS p ON true,
	LATERAL (
		SELECT (l.expires > c.now AND greatest(c.since, l.acquired) <= c.now - {slow after}) IS TRUE AS slow
	) AS r
), granted AS (
	INSERT INTO {table} AS l ({columns})
	SELECT wanted, claimant, now, now, now + ttl * interval '1 ms', nullif(note, '')
	FROM seen AS c
	WHERE CASE
		WHEN state = 'free'
		THEN c.name IS NULL OR (
			SELECT true
			FROM {table} AS k
			WHERE k.name = c.wanted
			FOR UPDATE {skip}
		)
	END
	ORDER BY wanted COLLATE "C"
	ON CONFLICT (name) DO UPDATE
	SET name = excluded.name,
		owner = excluded.owner,
		renewed = excluded.renewed,
		metadata = excluded.metadata,
		acquired = CASE WHEN l.expires > excluded.renewed THEN l.acquired ELSE excluded.acquired END,
		expires = {lasting}
	WHERE l.expires <= excluded.renewed
		OR l.owner = excluded.owner
	RETURNING {columns of l}
), left_line AS (
	DELETE FROM {table}
	WHERE name = ANY (ARRAY(
		SELECT (
			SELECT p.name
			FROM {table} AS p
			WHERE p.name = c.waiter_row
				AND p.owner = c.claimant
			FOR UPDATE SKIP LOCKED
		)
		FROM seen AS c
		WHERE c.next = c.claimant
			AND (c.wanted IN (SELECT name FROM granted)) IS TRUE
	))
), refused AS MATERIALIZED (
	SELECT DISTINCT ON (waiter_row) *
	FROM seen AS c
	WHERE CASE
		WHEN waits AND state IN ('held', 'reserved') AND NOT still_next
		THEN c.next IS NULL OR (
			SELECT true
			FROM {table} AS p
			WHERE p.name = c.waiter_row
			FOR NO KEY UPDATE SKIP LOCKED
		)
	END
	ORDER BY waiter_row, since
), next_waiters AS (
	INSERT INTO {table} AS p ({columns})
	SELECT waiter_row, claimant, since, now,
		now + CASE WHEN slow THEN {longest waiter ttl} ELSE {waiter ttl} END, NULL
	FROM refused
	ON CONFLICT (name) DO UPDATE
	SET owner = excluded.owner,
		acquired = excluded.acquired,
		expires = excluded.expires
	WHERE p.owner = excluded.owner
		OR p.acquired > excluded.acquired
		OR p.expires <= excluded.renewed
		OR p.expires > excluded.renewed + {longest waiter ttl}
		OR (p.name, p.owner) IN (
			SELECT waiter_row, owner
			FROM refused
			WHERE state = 'held'
		)
	RETURNING p.name, p.owner
), poll_times AS (
	UPDATE {table} AS p
	SET renewed = least(
		greatest(c.now + s.pause, p.renewed + least(s.pause, {longest pause}) / {steps}),
		c.now + {pause limit}
	)
	FROM refused AS c, LATERAL (
		SELECT greatest(
			CASE
				WHEN c.slow THEN {slow pause}
				WHEN c.state = 'held' THEN least((c.now - c.acquired) * 3 / 4, {longest pause})
			END,
			{shortest pause}
		) AS pause
	) AS s
	WHERE p.name = ANY (ARRAY[c.waiter_row])
		AND c.waiter_row NOT IN (SELECT name FROM next_waiters)
	RETURNING c.*, false AS first, p.renewed AS again
), refusals AS MATERIALIZED (
	SELECT *
	FROM poll_times
	UNION ALL
	SELECT *,
		waits AND state <> 'done' AND (still_next OR (waiter_row, claimant) IN (SELECT name, owner FROM next_waiters)),
		CASE
			WHEN slow AND (waiter_row, claimant) IN (SELECT name, owner FROM next_waiters)
			THEN now + {slow pause}
		END
	FROM seen
	WHERE state <> 'free'
		AND wanted NOT IN (SELECT wanted FROM poll_times)
), commit_mode AS MATERIALIZED (
	SELECT CASE WHEN count(*) = 0 THEN ` + lazy + ` END
	FROM granted
)
SELECT 'granted', renewed, {columns}, nextval({tokens}), false, NULL
FROM granted
UNION ALL
SELECT state, now, {columns}, 0, first, again
FROM refusals, commit_mode
WHERE state <> 'reserved'
UNION ALL
SELECT state, now, wanted, next, next_since, next_since, next_expires, NULL, 0, first, again
FROM refusals, commit_mode
WHERE state = 'reserved'`

// handoffSQL performs handoffs: it gives the live rows of the predecessors in $6 to the claims. $7 says how long each
// claim has waited. A refused claim is missing from the result.
//
// FOR UPDATE takes the same lock as a DELETE. A row that Fence protects is therefore skipped, and a later Fence of the
// predecessor fails even if its snapshot is older than the handoff.
const handoffSQL = `UPDATE {table} AS l
SET (owner, acquired, renewed, expires, metadata)
	= (c.claimant, c.now, c.now, c.now + c.ttl * interval '1 ms', nullif(c.note, ''))
FROM (
	SELECT clock.now, c.*
	FROM (
		SELECT clock_timestamp() AS now,
			{durable}
	) AS clock,
		unnest($1::text[], $2::text[], $3::bigint[], $4::text[], $5::text[], $6::text[], $7::bigint[])
			AS c (wanted, claimant, ttl, note, waiter_row, predecessor, waited)
	WHERE (
		SELECT true
		FROM {table} AS p
		WHERE p.name = ` + nextWaiterNameSQL + `
			AND p.expires > clock.now
			AND p.expires <= clock.now + {longest waiter ttl}
			AND (p.owner = c.predecessor
				OR p.owner <> c.claimant AND p.acquired <= clock.now - c.waited * interval '1 ms')
	) IS NULL
	OFFSET 0
) AS c, LATERAL (
	SELECT k.name
	FROM {table} AS k
	WHERE k.name = c.wanted
		AND k.owner = c.predecessor
		AND k.expires > c.now
	FOR UPDATE SKIP LOCKED
) AS k
WHERE l.name = ANY (ARRAY[k.name])
RETURNING 'granted', c.now, {columns of l}, nextval({tokens})`
