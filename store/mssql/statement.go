package mssql

import "github.com/aaravsoft/leasehold/store/internal/sweep"

// columns lists the table's columns, in the order of every answer (see [answer]).
const columns = `LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc, Metadata`

// Conditions and values that several statements share. They use @owner, @now, @ttl and @until, which is @now + @ttl.
//
// @now is read before a statement that may have to wait for a locked row. So the statement uses the time before the
// wait, like SQL Server's own time functions. An Acquire may refuse because of a lease that has expired during the
// wait, and a renewal may extend its row by a little less than a full TTL. The wait is at most a twentieth of the TTL.
const (
	// mine compares owners exactly (rule S4). A comparison of texts would use the column's collation, and ignore
	// trailing blanks.
	mine = `CAST(OwnerInstanceId AS VARBINARY(256)) = CAST(@owner AS VARBINARY(256))`

	// expiry is the row's expiry, or @now if that is over. Conditions use it instead of the column, so that no plan can look
	// for the row in the index of expiries. That would meet FORCESEEK too, and read all live rows for each claim.
	expiry = `CASE WHEN ExpiresAtUtc > @now THEN ExpiresAtUtc ELSE @now END`

	// extended implements rule S3: a late statement does not shorten its own row, unless the clock was set back.
	extended = `CASE WHEN ExpiresAtUtc BETWEEN @until AND {@until + @ttl} THEN ExpiresAtUtc ELSE @until END`
)

// settingsSQL begins every batch. Another program may have used the session before, and the pool's reset does not restore everything.
//
//   - NOCOUNT omits the row counts of triggers from the answer.
//   - XACT_ABORT rolls back after any error, so none leaves a transaction or a lock behind.
//   - A pool may have turned IMPLICIT_TRANSACTIONS on. A grant, or a new table, would then be rolled back with the session's next reset.
//   - The isolation level of an application's last transaction survives the reset. SERIALIZABLE and SNAPSHOT forbid READPAST, and
//     SNAPSHOT forbids CREATE INDEX.
const settingsSQL = `SET NOCOUNT ON; SET XACT_ABORT ON; SET IMPLICIT_TRANSACTIONS OFF; SET TRANSACTION ISOLATION LEVEL READ COMMITTED; `

// head begins every batch about leases. The lock timeout makes the server give up before the client does, with a clear answer.
const head = settingsSQL + `SET LOCK_TIMEOUT {wait};
`

// declare starts the declaration of a batch's variables. declareRow adds the name and the owner of a row.
//
// DATETIMEOFFSET means DATETIMEOFFSET(7). For the long form Babelfish writes a warning and the whole batch to its log.
const (
	declare    = `DECLARE @now DATETIMEOFFSET = SYSUTCDATETIME()`
	declareRow = declare + `, @name NVARCHAR(200) = @p1, @owner NVARCHAR(128) = @p2`
)

// acquireSQL inserts a row if the name has neither a row nor a place. Then it reads both. A Lock of a free name needs
// no other statement. If there are rows, store.Decide says what they mean, and takeSQL may follow. The batch is short,
// because Babelfish compiles it each time.
//
// The row is this claim's grant if the batch has written it, and it still looks so. The primary key
// decides who gets the name. The NOLOCK reads do not affect this. They make sure that a claim for a held name waits for
// no lock, even while the holder's renewal waits for a synchronous secondary.
//
// The row version is the token. A server may draw it before it has locked the row. A grant that had to wait would then
// get a smaller token than one that came and went during the wait. So the UPDATE changes the version again when the row
// is locked.
//
// INSERT and UPDATE are one transaction with one flush of the log. It sends nothing to the client and never waits for
// it, so a lost connection cannot leave it open.
const acquireSQL = head + declareRow + `, @place NVARCHAR(200) = @p5, @done INT;
BEGIN TRANSACTION;
INSERT INTO {table} ({columns}) SELECT @name, @owner, @now, @now, {@now + @p3}, @p4
	WHERE NOT EXISTS (SELECT 1 FROM {table} WITH (NOLOCK) WHERE LeaseName IN (@name, @place));
SET @done = @@ROWCOUNT;
IF @done = 1 ` + drawTokenSQL + `
COMMIT TRANSACTION;
` + readBothSQL

const drawTokenSQL = `UPDATE {table} SET Metadata = Metadata WHERE LeaseName = @name;`

const readBothSQL = `SELECT @done, @now, {columns}, [RowVersion] FROM {table} WITH (NOLOCK) WHERE LeaseName IN (@name, @place);`

// takeSQL takes over an expired row, extends the claim's own one, or inserts one beside a place. The conditions are
// checked when the row is locked, so they hold under every isolation level. With optimized locking the server would not
// wait for a release that is being committed, unless READCOMMITTEDLOCK says so.
//
// Then takeSQL deletes the place if it has expired, or if its owner has got the name. An error with the place does not
// affect the grant.
const takeSQL = head + declareRow + `, @place NVARCHAR(200) = @p5, @ttl BIGINT = @p3, @until DATETIMEOFFSET, @done INT;
SET @until = {@now + @ttl};
BEGIN TRANSACTION;
UPDATE {table} WITH (READCOMMITTEDLOCK) SET OwnerInstanceId = @owner, AcquiredAtUtc = CASE WHEN ExpiresAtUtc > @now THEN AcquiredAtUtc ELSE @now END,
	RenewedAtUtc = @now, ExpiresAtUtc = {extended}, Metadata = @p4
	WHERE LeaseName = @name AND ({expiry} <= @now OR {mine});
IF @@ROWCOUNT = 0 INSERT INTO {table} ({columns}) SELECT @name, @owner, @now, @now, @until, @p4
	WHERE NOT EXISTS (SELECT 1 FROM {table} WHERE LeaseName = @name);
UPDATE {table} SET Metadata = Metadata WHERE LeaseName = @name AND {mine};
SET @done = @@ROWCOUNT;
COMMIT TRANSACTION;
BEGIN TRY
	DELETE FROM {table} WHERE LeaseName = @place AND (@done = 1 AND OwnerInstanceId = @owner OR {expiry} <= @now);
END TRY
BEGIN CATCH
END CATCH
` + readBothSQL

// readSQL reads the row under @name.
const readSQL = `SELECT 0, SYSDATETIMEOFFSET(), {columns} FROM {table} WHERE LeaseName = @name;`

// renewSQL renews one lease, and waits if its row is locked. It reads a renewed row before it commits: after that, a
// break, a release or another renewal may change it. It sends the row later, so that no lock waits for the client.
const renewSQL = head + declareRow + `, @ttl BIGINT = @p3, @until DATETIMEOFFSET, @done INT,
	@stored NVARCHAR(200), @acquired DATETIMEOFFSET, @metadata NVARCHAR(1024);
SET @until = {@now + @ttl};
BEGIN TRANSACTION;
` + renewRowSQL + `IF @done = 1 SELECT @stored = LeaseName, @acquired = AcquiredAtUtc, @until = ExpiresAtUtc, @metadata = Metadata FROM {table} WHERE LeaseName = @name;
COMMIT TRANSACTION;
IF @done = 1 SELECT 1, @now, @stored, @owner, @acquired, @now, @until, @metadata;
ELSE ` + readSQL

const renewRowSQL = `UPDATE {table} SET RenewedAtUtc = @now, ExpiresAtUtc = {extended} WHERE LeaseName = @name AND {expiry} > @now AND {mine};
SET @done = @@ROWCOUNT;
`

// releaseSQL deletes the owner's row if it is live. It returns whether it has, and whether the owner still has the
// name's place. expelSQL deletes such a place, or an expired row.
//
// The row is deleted instead of marked, because a late renewal would match a marked row.
const (
	releaseSQL = head + declareRow + `, @place NVARCHAR(200) = @p3;
DELETE FROM {table} WHERE LeaseName = @name AND {expiry} > @now AND {mine};
SELECT @@ROWCOUNT, CASE WHEN EXISTS (SELECT 1 FROM {table} WITH (NOLOCK) WHERE LeaseName = @place AND OwnerInstanceId = @owner) THEN 1 ELSE 0 END;`
	expelSQL = head + declareRow + `;
DELETE FROM {table} WHERE LeaseName = @name AND {mine};
SELECT @@ROWCOUNT;`
)

// fenceSQL runs inside a transaction of the application, so it changes no setting of the session. A SELECT could read an
// old version of the row (READ_COMMITTED_SNAPSHOT), and hints do nothing on Babelfish, so an UPDATE without a change
// locks the row. It ignores the expiry: if the row of this grant exists, and is locked, no other owner can have had the
// name since.
const fenceSQL = `DECLARE @name NVARCHAR(200) = @p1, @owner NVARCHAR(128) = @p2, @found INT = 0;
IF @@TRANCOUNT = 0 SET @found = -1;
ELSE IF EXISTS (SELECT 1 FROM sys.dm_exec_sessions WHERE session_id = @@SPID AND transaction_isolation_level = 5) SET @found = -2;
IF @found = 0
BEGIN
	UPDATE {table} SET Metadata = Metadata WHERE LeaseName = @name AND {mine} AND AcquiredAtUtc = @p3;
	SET @found = @@ROWCOUNT;
END
SELECT @found;`

// claimsSQL reads the claims of a batch. They are sent as JSON, so any number of them needs only one parameter and one
// query plan.
//
// Columns of different collations cannot be compared, so Name has the collation of the names in the table. The keys are
// lower-case because Babelfish looks for lower-case ones.
const claimsSQL = `DECLARE @claims TABLE (Ordinal INT NOT NULL PRIMARY KEY, Name NVARCHAR(200) COLLATE {collation} NOT NULL,
	Owner NVARCHAR(128) COLLATE Latin1_General_100_BIN2 NOT NULL, TTL BIGINT NOT NULL);
INSERT INTO @claims (Ordinal, Name, Owner, TTL) SELECT i, n, o, t FROM OPENJSON(@p1) WITH (i INT, n NVARCHAR(200), o NVARCHAR(128), t BIGINT);
`

// rowsSQL declares a table for rows that are sent later, when no lock is held.
const rowsSQL = `DECLARE @rows TABLE (Done INT, Ordinal INT, LeaseName NVARCHAR(200), OwnerInstanceId NVARCHAR(128), AcquiredAtUtc DATETIMEOFFSET,
	RenewedAtUtc DATETIMEOFFSET, ExpiresAtUtc DATETIMEOFFSET, Metadata NVARCHAR(1024));
`

// renewManySQL renews many leases in one statement. Before it commits, it reads which rows have the expiry of a
// renewal. So every row that it has changed is in the answer.
//
// LOOP JOIN makes the claims drive the join, and FORCESEEK finds each row by its key. The server may scan a small table
// otherwise, and lock the rows of others. READPAST skips rows that another session has locked, so that they do not
// delay the rest. The hints are not needed for a correct result: if a row is missing from the answer for any reason,
// renewEachSQL follows.
const renewManySQL = head + claimsSQL + rowsSQL + declare + `;
BEGIN TRANSACTION;
UPDATE l SET RenewedAtUtc = @now, ExpiresAtUtc = {extended of each}
FROM @claims AS c INNER LOOP JOIN {table} AS l WITH (UPDLOCK, READPAST, ROWLOCK, FORCESEEK) ON ` + rowOfClaim + ` WHERE {expiry} > @now {one plan};
INSERT INTO @rows (Ordinal, {columns}) SELECT c.Ordinal, {columns}
FROM @claims AS c INNER LOOP JOIN {table} AS l WITH (READPAST, READCOMMITTEDLOCK, FORCESEEK) ON ` + rowOfClaim + ` WHERE {expiry} >= {@now + c.TTL} {one plan};
COMMIT TRANSACTION;
SELECT 1, @now, {columns}, Ordinal FROM @rows;`

const rowOfClaim = `l.LeaseName {= c.Name} AND CAST(l.OwnerInstanceId AS VARBINARY(256)) = CAST(c.Owner AS VARBINARY(256))`

// renewEachSQL renews @p2 leases one by one, each in a separate transaction and without hints. For each it returns 1 if
// it was renewed; 0 if not, with the current row if there is one; -1 if another session has locked the row, or has
// changed it right after the renewal. It waits only for the first locked row.
const renewEachSQL = head + claimsSQL + declare + `, @n INT = 0, @name NVARCHAR(200), @owner NVARCHAR(128), @ttl BIGINT, @until DATETIMEOFFSET, @done INT;
` + rowsSQL + `WHILE @n < @p2
BEGIN
	SELECT @name = Name, @owner = Owner, @ttl = TTL FROM @claims WHERE Ordinal = @n;
	SET @now = SYSUTCDATETIME();
	SET @until = {@now + @ttl};
	BEGIN TRY
		` + renewRowSQL + `INSERT INTO @rows (Done, Ordinal, {columns}) SELECT @done, @n, {columns} FROM {table}
			WHERE LeaseName = @name AND (@done = 0 OR RenewedAtUtc = @now AND {mine});
		IF @@ROWCOUNT < @done INSERT INTO @rows (Done, Ordinal, {columns}) VALUES (-1, @n, @name, @owner, @now, @now, @now, NULL);
	END TRY
	BEGIN CATCH
		IF ERROR_NUMBER() NOT IN (1222, 33557097) THROW; -- a lock timeout, and what Babelfish says instead
		INSERT INTO @rows (Done, Ordinal, {columns}) VALUES (-1, @n, @name, @owner, @now, @now, @now, NULL);
		SET LOCK_TIMEOUT 1;
	END CATCH
	SET @n = @n + 1;
END
SELECT Done, CASE WHEN Done = 1 THEN RenewedAtUtc ELSE SYSDATETIMEOFFSET() END, {columns}, Ordinal FROM @rows;`

// finishSQL keeps the row of finished work until @p4 milliseconds after it was acquired, if that time is not over; or
// after now, if the clock was set back.
const finishSQL = head + declareRow + `;
UPDATE {table} SET OwnerInstanceId = @p3, RenewedAtUtc = @now, ExpiresAtUtc = {CASE WHEN AcquiredAtUtc < @now THEN AcquiredAtUtc ELSE @now END + @p4}
	WHERE LeaseName = @name AND {expiry} > @now AND {mine} AND {AcquiredAtUtc + @p4} > @now;
SELECT 0, @now, {columns} FROM {table} WHERE LeaseName = @name;`

const (
	// getSQL copies its parameter, because a comparison with NVARCHAR(MAX) may scan the table.
	getSQL = head + declare + `, @name NVARCHAR(200) = @p1;
SELECT 1, @now, {columns} FROM {table} WHERE LeaseName = @name;`

	// listSQL reads a page of the names with a prefix. It compares them exactly, because the column's collation may
	// treat two of them as equal.
	listSQL = head + declare + `;
SELECT TOP (500) 1, @now, {columns} FROM {table}
WHERE LeaseName COLLATE Latin1_General_100_BIN2 > @p1 AND (@p2 = N'' OR CHARINDEX(@p2, LeaseName COLLATE Latin1_General_100_BIN2) = 1)
ORDER BY LeaseName COLLATE Latin1_General_100_BIN2;`

	// breakSQL reads the row before it commits, because the former holder may delete it at once.
	breakSQL = head + rowsSQL + declareRow + `, @broken NVARCHAR(128) = @p3;
BEGIN TRANSACTION;
UPDATE {table} SET OwnerInstanceId = @broken WHERE LeaseName = @name AND {expiry} > @now AND {mine};
IF @@ROWCOUNT = 1 INSERT INTO @rows ({columns}) SELECT {columns} FROM {table} WHERE LeaseName = @name;
COMMIT TRANSACTION;
SELECT 1, @now, {columns} FROM @rows;`

	// sweepSQL finds up to @p1 names first, and then deletes by name. A DELETE over the index of expiries would take its
	// locks in another order than renewals do, and deadlock with them. It has no ROWLOCK, which a table may refuse
	// (ALLOW_ROW_LOCKS = OFF). It answers whether it has deleted so many rows that more may be left.
	sweepSQL = head + declare + `;
DECLARE @expired TABLE (Name NVARCHAR(200) COLLATE {collation} NOT NULL);
INSERT INTO @expired (Name) SELECT TOP (@p1) LeaseName FROM {table} WITH (READPAST, READCOMMITTEDLOCK) WHERE ExpiresAtUtc <= @now;
DELETE l FROM @expired AS c INNER LOOP JOIN {table} AS l WITH (READPAST, READCOMMITTEDLOCK, FORCESEEK) ON l.LeaseName {= c.Name} WHERE {expiry} <= @now {one plan};
SELECT CASE WHEN @@ROWCOUNT >= 100 THEN 1 ELSE 0 END;`

	// sweepRows is far below the 5,000 locks at which the server would lock the whole table.
	sweepRows = sweep.Rows

	collationSQL = settingsSQL + `SELECT collation_name, ` + variantSQL + `
FROM sys.columns WHERE object_id = OBJECT_ID(@p1) AND name = N'LeaseName';`
)
