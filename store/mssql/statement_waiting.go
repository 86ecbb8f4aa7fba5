package mssql

// This file has the statements for contended names. In their SQL, "waiter_row" is the next-waiter row.

// insertAfterWaitSQL is insertSQL for a claim that has been waiting since @p6 milliseconds from now, which is a
// negative number. Unlike insertSQL, it also inserts the lease if there is a next-waiter row that does not reserve the
// name (the next-waiter-first rule). It deletes the claim's own next-waiter row in the same commit.
//
// READPAST skips a next-waiter row that is locked. Some servers wait for it anyway, and the lock timeout then rolls
// back the grant. In that case [Store.firstAttempt] falls back to insertSQL.
const insertAfterWaitSQL = head + declareRow + `,
	@waiter_row NVARCHAR(200) = @p5,
	@done INT;
BEGIN TRANSACTION;
INSERT INTO {table} ({columns})
SELECT @name, @owner, @now, @now, {@now + @p3}, {metadata}
WHERE NOT EXISTS (
	SELECT 1
	FROM {table} WITH (NOLOCK)
	WHERE LeaseName IN (@name, @waiter_row)
		AND (LeaseName = @name
			OR {expiry} > @now
				AND OwnerInstanceId <> @owner
				AND AcquiredAtUtc <= DATEADD(millisecond, @p6, @now))
);
SET @done = @@ROWCOUNT;
IF @done = 1
BEGIN
	` + drawTokenSQL + `
	DELETE FROM {table} WITH (READPAST, READCOMMITTEDLOCK)
	WHERE LeaseName = @waiter_row
		AND (OwnerInstanceId = @owner
			OR {expiry} <= @now);
END
COMMIT TRANSACTION;
` + readBothSQL

// longestKnownWait is the value of [waitBegan] for a claim that has waited for 24 days or more, which DATEADD cannot
// express in milliseconds. No other waiter blocks a handoff to such a claim, not even a standby that has waited for
// months.
const longestKnownWait = `-2147483647`

// handoffSQL hands the live row of the owner @p7 to a claim that has been waiting since @p6 milliseconds from now (the
// atomic-handoff rule). The conditions on the lease are evaluated while its row is locked. The next-waiter row is read
// without a lock, because it affects only fairness.
const handoffSQL = head + declareRow + `,
	@waiter_row NVARCHAR(200) = @p5,
	@before NVARCHAR(128) = @p7,
	@done INT;
BEGIN TRANSACTION;
UPDATE {table}
SET OwnerInstanceId = @owner,
	AcquiredAtUtc = @now,
	RenewedAtUtc = @now,
	ExpiresAtUtc = {@now + @p3},
	Metadata = {metadata}
WHERE LeaseName = @name
	AND {expiry} > @now
	AND CAST(OwnerInstanceId AS VARBINARY(256)) = CAST(@before AS VARBINARY(256))
	AND NOT EXISTS (
		SELECT 1
		FROM {table} AS waiter_row WITH (NOLOCK)
		WHERE waiter_row.LeaseName = @waiter_row
			AND {expiry} > @now
			AND (waiter_row.OwnerInstanceId = @before
				OR @p6 > ` + longestKnownWait + ` AND waiter_row.AcquiredAtUtc <= DATEADD(millisecond, @p6, @now))
	);
SET @done = @@ROWCOUNT;
IF @done = 1
	` + drawTokenSQL + `
COMMIT TRANSACTION;
SELECT @done, @now, {columns}, [RowVersion]
FROM {table} WITH (NOLOCK)
WHERE LeaseName = @name;`

// handoffManySQL is handoffSQL for many claims. In the JSON, b is the predecessor and w is the start of the wait.
const handoffManySQL = head + declare + `,
	@done INT;
BEGIN TRANSACTION;
UPDATE l
SET OwnerInstanceId = c.o,
	AcquiredAtUtc = @now,
	RenewedAtUtc = @now,
	ExpiresAtUtc = {@now + c.t},
	Metadata = c.m
FROM ` + claimsToHandOff + unlockedRows + `
WHERE {expiry} > @now
	AND CAST(l.OwnerInstanceId AS VARBINARY(256)) = CAST(c.b AS VARBINARY(256))
	AND NOT EXISTS (
		SELECT 1
		FROM {table} AS waiter_row WITH (NOLOCK, FORCESEEK)
		WHERE waiter_row.LeaseName {= c.p}
			AND {expiry} > @now
			AND (CAST(waiter_row.OwnerInstanceId AS VARBINARY(256)) = CAST(c.b AS VARBINARY(256))
				OR c.w > ` + longestKnownWait + ` AND waiter_row.AcquiredAtUtc <= DATEADD(millisecond, c.w, @now))
	)
{one plan};
SET @done = @@ROWCOUNT;
UPDATE l
SET Metadata = l.Metadata
FROM ` + claimsToGrant + unlockedRows + `
WHERE l.AcquiredAtUtc = @now
	AND ` + ownerOfClaim + `
{one plan};
COMMIT TRANSACTION;
SELECT @done, @now, {columns}, [RowVersion], c.i
FROM ` + claimsToRead + dirtyRows + `
{one plan};`

// setNextWaiterSQL takes or renews the next-waiter row, unless it belongs to another owner that has waited longer. A
// row that still belongs to the name's holder, @p5, counts as free.
//
// schedulePollSQL records when a claim that is not next will poll again. If another claim has been given that time or a
// later one in the meantime, this claim is scheduled after it.
//
// Both statements return the next-waiter row. The times in their parameters are server times, which [store.Decide] has
// computed from the response to the Acquire.
const (
	setNextWaiterSQL = head + declareRow + `;
UPDATE {table}
SET OwnerInstanceId = @owner,
	AcquiredAtUtc = @p3,
	ExpiresAtUtc = DATEADD(millisecond, @p4, @now)
WHERE LeaseName = @name
	AND (OwnerInstanceId IN (@owner, @p5)
		OR AcquiredAtUtc > @p3
		OR {expiry} <= @now
		OR {expiry} > DATEADD(millisecond, @p4, @now));
IF @@ROWCOUNT = 0
	INSERT INTO {table} ({columns})
	SELECT @name, @owner, @p3, @now, DATEADD(millisecond, @p4, @now), NULL
	WHERE NOT EXISTS (
		SELECT 1
		FROM {table}
		WHERE LeaseName = @name
	);
` + readSQL

	schedulePollSQL = head + declareRow + `;
UPDATE {table}
SET RenewedAtUtc = CASE WHEN RenewedAtUtc < @p3 THEN @p3 ELSE DATEADD(millisecond, @p4, RenewedAtUtc) END
WHERE LeaseName = @name
	AND OwnerInstanceId <> @owner;
` + readSQL
)

// setNextWaiterManySQL is setNextWaiterSQL for @p3 rows, and schedulePollManySQL is the batched form of
// schedulePollSQL. In the JSON, w is a time in milliseconds after @p2, and b is the holder. Unlike other batched
// statements, they wait for a locked row. The lock usually belongs to another of these short statements, and a
// next-waiter row that is skipped would expire.
const (
	setNextWaiterManySQL = head + declare + `,
	@until DATETIMEOFFSET;
SET @until = DATEADD(millisecond, @p4, @now);
UPDATE l
SET OwnerInstanceId = c.o,
	AcquiredAtUtc = {@p2 + c.w},
	ExpiresAtUtc = @until
FROM ` + claimsToQueue + awaitedRows + `
WHERE ` + ownerOfClaim + `
	OR CAST(l.OwnerInstanceId AS VARBINARY(256)) = CAST(c.b AS VARBINARY(256))
	OR l.AcquiredAtUtc > {@p2 + c.w}
	OR {expiry} <= @now
	OR {expiry} > @until
{one plan};
IF @@ROWCOUNT < @p3
	INSERT INTO {table} ({columns})
	SELECT c.n, c.o, {@p2 + c.w}, @now, @until, NULL
	FROM ` + claimsToQueue + `
	WHERE NOT EXISTS (
		SELECT 1
		FROM {table} WITH (NOLOCK, FORCESEEK)
		WHERE LeaseName {= c.n}
	)
	{one plan};
` + readNextWaitersSQL

	schedulePollManySQL = head + declare + `;
UPDATE l
SET RenewedAtUtc = CASE
	WHEN l.RenewedAtUtc < {@p2 + c.w}
	THEN {@p2 + c.w}
	ELSE DATEADD(millisecond, c.t, l.RenewedAtUtc)
END
FROM ` + claimsToPostpone + awaitedRows + `
WHERE NOT ` + ownerOfClaim + `
{one plan};
` + readNextWaitersSQL

	readNextWaitersSQL = `SELECT 0, @now, {columns}, c.i
FROM ` + claimsToRead + dirtyRows + `
{one plan};`
)

// freeSQL and freeManySQL return the indexes of the names that have no row. They may see a release that is not
// committed yet. That is harmless, because the Acquire that follows waits for the commit.
const (
	freeSQL = head + `DECLARE @name NVARCHAR(200) = @p1;
SELECT 0
WHERE NOT EXISTS (
	SELECT 1
	FROM {table} WITH (NOLOCK)
	WHERE LeaseName = @name
);`

	freeManySQL = head + `SELECT c.i
FROM ` + claimsToRead + `
WHERE NOT EXISTS (
	SELECT 1
	FROM {table} WITH (NOLOCK, FORCESEEK)
	WHERE LeaseName {= c.n}
)
{one plan};`
)
