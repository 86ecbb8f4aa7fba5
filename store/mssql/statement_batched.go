package mssql

// This file has the batched statements. They decide the easy cases, and leave the others to the statements for a single
// claim.
//
// Their hints keep one locked row from delaying the other claims in the batch. No result depends on a hint.

const (
	// These fragments read the claims from the JSON in @p1, whose keys are defined by [jsonClaim]. Parsing the JSON
	// twice is cheaper than loading it into a table variable. Each fragment lists only the columns that its statement
	// needs, because every column costs time.
	claimsToInsert  = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), m NVARCHAR(1024), p NVARCHAR(200)) AS c`
	claimsToGrant   = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), t BIGINT) AS c`
	claimsToRelease = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), p NVARCHAR(200)) AS c`
	claimsToFinish  = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), t BIGINT, m NVARCHAR(128)) AS c`
	claimsToHandOff = `OPENJSON(@p1) WITH (
	n NVARCHAR(200), o NVARCHAR(128), t BIGINT, m NVARCHAR(1024), p NVARCHAR(200), b NVARCHAR(128), w INT
) AS c`
	claimsToQueue    = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), b NVARCHAR(128), w BIGINT) AS c`
	claimsToPostpone = `OPENJSON(@p1) WITH (n NVARCHAR(200), o NVARCHAR(128), t INT, w BIGINT) AS c`
	claimsToRead     = `OPENJSON(@p1) WITH (i INT, n NVARCHAR(200)) AS c`

	// These fragments join each claim to the row of its name. They differ in how they treat a row that another session
	// has locked: they skip it, wait for it, or read it anyway.
	unlockedRows = `
INNER LOOP JOIN {table} AS l WITH (READPAST, READCOMMITTEDLOCK, FORCESEEK)
	ON l.LeaseName {= c.n}`

	awaitedRows = `
INNER LOOP JOIN {table} AS l WITH (FORCESEEK)
	ON l.LeaseName {= c.n}`

	dirtyRows = `
INNER LOOP JOIN {table} AS l WITH (NOLOCK, FORCESEEK)
	ON l.LeaseName {= c.n}`

	ownerOfClaim = `CAST(l.OwnerInstanceId AS VARBINARY(256)) = CAST(c.o AS VARBINARY(256))`
)

// insertManySQL is insertSQL for @p3 claims. @p2 lists their names and those of their next-waiter rows, which are
// read only if some claim was not granted. Each row of the response carries the total number of grants.
//
// If another session wins one of the names, the INSERT fails and all its rows are rolled back. Until then other
// sessions can see those rows, because they read with NOLOCK, and could refuse a claim because of a lease that never
// existed. So the rows are inserted as already expired. The UPDATE then makes them live, and assigns their tokens while
// they are locked.
var insertManySQL = head + declare + `,
	@past DATETIMEOFFSET,
	@done INT;
SET @past = DATEADD(millisecond, -86400000, @now);
BEGIN TRANSACTION;
INSERT INTO {table} ({columns})
SELECT c.n, c.o, @now, @now, @past, c.m
FROM ` + claimsToInsert + `
WHERE NOT EXISTS (
	SELECT 1
	FROM {table} WITH (NOLOCK, FORCESEEK)
	WHERE LeaseName {= c.n}
) AND NOT EXISTS (
	SELECT 1
	FROM {table} WITH (NOLOCK, FORCESEEK)
	WHERE LeaseName {= c.p}
)
{one plan};
SET @done = @@ROWCOUNT;
IF @done > 0
BEGIN
	UPDATE l
	SET ExpiresAtUtc = {@now + c.t}
	FROM ` + claimsToGrant + nested(1, unlockedRows) + `
	WHERE l.AcquiredAtUtc = @now
		AND l.ExpiresAtUtc < l.AcquiredAtUtc
		AND ` + ownerOfClaim + `
	{one plan};
	SET @done = @@ROWCOUNT;
END
COMMIT TRANSACTION;
IF @done < @p3
	SET @p1 = @p2;
SELECT @done, @now, {columns}, [RowVersion], c.i
FROM ` + claimsToRead + dirtyRows + `
{one plan};`

// releaseManySQL deletes live rows and returns their names. The caller matches those names with its claims, so the
// statement deletes only rows that are spelled exactly like their claim. It also skips owners that still have a
// next-waiter row. It uses OUTPUT INTO, because a plain OUTPUT fails on a table with a trigger.
const releaseManySQL = head + declare + `;
DECLARE @gone TABLE (Name NVARCHAR(200));
DELETE l
OUTPUT deleted.LeaseName INTO @gone (Name)
FROM ` + claimsToRelease + unlockedRows + `
WHERE {expiry} > @now
	AND ` + releasable + `
{one plan};
SELECT Name
FROM @gone;`

const releasable = `CAST(OwnerInstanceId AS VARBINARY(256)) = CAST(c.o AS VARBINARY(256))
	AND CAST(LeaseName AS VARBINARY(800)) = CAST(c.n AS VARBINARY(800))
	AND NOT EXISTS (
		SELECT 1
		FROM {table} AS waiter_row WITH (NOLOCK, FORCESEEK)
		WHERE waiter_row.LeaseName {= c.p}
			AND CAST(waiter_row.OwnerInstanceId AS VARBINARY(256)) = CAST(c.o AS VARBINARY(256))
	)`

// finishManySQL is finishSQL for many claims. In the JSON, t is the minimum hold and m is the new owner.
const finishManySQL = head + declare + `;
UPDATE l
SET OwnerInstanceId = c.m,
	RenewedAtUtc = @now,
	ExpiresAtUtc = {CASE WHEN l.AcquiredAtUtc < @now THEN l.AcquiredAtUtc ELSE @now END + c.t}
FROM ` + claimsToFinish + unlockedRows + `
WHERE {expiry} > @now
	AND ` + ownerOfClaim + `
	AND {l.AcquiredAtUtc + c.t} > @now
{one plan};
SELECT 0, @now, {columns}, c.i
FROM ` + claimsToRead + unlockedRows + `
{one plan};`
