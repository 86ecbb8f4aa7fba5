package mysql

// Each write is one text of several statements: one round trip and one transaction, for one claim or for many. All texts
// have the same steps:
//
//  1. Put the claims into @claims, a JSON list. Texts are in hex, so that nothing depends on quoting or a character set.
//     A single claim needs no list: see [forOne].
//  2. Choose the claims that may write, and lock their rows. @chosen lists their numbers.
//  3. Read the clock. UTC_TIMESTAMP is the start of its statement, however long that waits. So it comes after the locks,
//     except for a new row, which has nothing to lock yet.
//  4. Write the rows of the chosen claims, and pack the rows of all claims into @rows.
//  5. Commit, and only then answer. So a client that does not read its answer holds no lock.
//
// Variables outlive a call, and SELECT INTO keeps them if it finds no row. So each one is set from an aggregate.
const (
	// sessionSQL overrides all defaults of the server that could change what a text does. In REPEATABLE READ, locks on the
	// gaps between rows would make up to 70 % of the grants deadlock. MariaDB's GRANT would create a mistyped user,
	// without a password.
	sessionSQL = `SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET NAMES utf8mb4, autocommit = 1, completion_type = 'NO_CHAIN', sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION' /*M! ',NO_AUTO_CREATE_USER' */,
	sql_safe_updates = 0, sql_big_selects = 1, sql_select_limit = 1000000, group_concat_max_len = 16000000,
	innodb_lock_wait_timeout = 1, lock_wait_timeout = 1, wait_timeout = DEFAULT`

	// The two variables of a server that is writable are 0 or OFF, depending on its version.
	writable = `(CONCAT(@@global.read_only, @@global.innodb_read_only) IN ('00', '0OFF', 'OFF0', 'OFFOFF'))`

	// primaryOnly fails on a read-only server, even for a user who may write there. Outside a stored program, a wrong
	// value for a setting is the only way to raise an error.
	primaryOnly = `sql_safe_updates = IF(` + writable + `, 'OFF', '` + readOnly + `')`
	readOnly    = "read-only server"

	// After an error the server skips the rest of a text, and the transaction stays open. If the client is paused then,
	// wait_timeout makes the server hang up and roll back. Otherwise the client does: see [connection.QueryContext].
	// All texts go on with the SET of [request.with].
	//
	// Only MariaDB reads the comments. They make the transaction one block, which it answers with one packet instead of one
	// for each statement. The statements in it still have their own clock and snapshot.
	begin  = primaryOnly + `, wait_timeout = 1; /*M! BEGIN NOT ATOMIC */ START TRANSACTION;`
	commit = `COMMIT; SET wait_timeout = DEFAULT /*M! ; END */;`
	answer = `SELECT @now, LAST_INSERT_ID(), @chosen, @rows`

	readClock = `SET @now = UTC_TIMESTAMP(6);`
	afterTTL  = `{now} + INTERVAL c.ttl MICROSECOND`

	// claimedRows goes on with a condition for the key. With the hints, each row is found by its key, whatever the
	// statistics say. A scan would wait for other locked rows. chosenKey does not even look at the rows of other claims:
	// their key is NULL.
	claimedRows = `{claims} STRAIGHT_JOIN {table} AS l FORCE INDEX (PRIMARY)`
	chosenKey   = ` WHERE l.name = IF(` + isChosen + `, UNHEX(c.name), NULL)`
	isChosen    = `FIND_IN_SET(c.i, @chosen)`
	isOwn       = `l.owner = UNHEX(c.owner)`

	// chooseWhere goes on with a condition, and then with andLock.
	chooseWhere = `SELECT GROUP_CONCAT(c.i) INTO @chosen FROM ` + claimedRows + ` WHERE l.name = UNHEX(c.name) AND (`
	andLock     = `)` + forUpdate + `{skip locked};`
	forUpdate   = ` FOR UPDATE /*!80000 OF l */ ` // MySQL cannot lock the claims, and MariaDB has no OF

	// The list leaves out the usual name of a place, because each statement reads through all of the list.
	placeKey = `IF(c.place = '', CONCAT({places}, UNHEX(c.name)), UNHEX(c.place))`

	// withPlaces reads the rows of the claims and of their places without locks, so it never waits.
	withPlaces = `{claims} LEFT JOIN {table} AS l FORCE INDEX (PRIMARY) ON l.name = UNHEX(c.name)
	LEFT JOIN {table} AS p FORCE INDEX (PRIMARY) ON p.name = ` + placeKey

	// packed is what [request.unpack] reads. For GROUP_CONCAT of such long texts, MariaDB would create a file each time.
	packed = `JSON_OBJECTAGG(c.i, CONCAT(` + packedRow + `, '|', CONCAT_WS(',', HEX(p.owner), p.acquired, p.renewed, p.expires)))`

	packedRow = `CONCAT_WS(',', HEX(l.owner), l.acquired, l.renewed, l.expires, HEX(l.metadata))`
	readRows  = `SELECT ` + packed + ` INTO @rows FROM ` + withPlaces + `;`
)

// Grants.
const (
	// reserved: the place p belongs to another owner that has waited longer (rule S14).
	reserved = `{live place} AND p.owner <> UNHEX(c.owner) AND p.acquired <= UTC_TIMESTAMP(6) - INTERVAL c.waited MICROSECOND`

	// chooseFree chooses the claims whose name has no row and is not reserved.
	chooseFree = `SELECT UTC_TIMESTAMP(6), GROUP_CONCAT(c.i) INTO @now, @chosen FROM ` + withPlaces + `
	WHERE l.name IS NULL AND (` + reserved + `) IS NOT TRUE;`

	// insertRows grants the names without a row. If another session is faster, the row stays as it is.
	insertRows = chooseFree + `
INSERT INTO {table} (name, owner, acquired, renewed, expires, metadata)
	SELECT UNHEX(c.name), UNHEX(c.owner), @now, @now, ` + afterTTL + `, NULLIF(UNHEX(c.note), '') FROM {claims} WHERE ` + isChosen + `
	ON DUPLICATE KEY UPDATE name = {table}.name;`

	// drawToken draws one token for all chosen claims, whose rows are locked by now (rule S7). The first row lifts the
	// counter to the clock's time in microseconds, so tokens also grow after a failover that has lost commits. The
	// second row gets the token. Both are deleted again, but replicas keep the counter.
	drawToken = `
INSERT INTO {tokens} (token, slot) SELECT ` + lift + `, CONNECTION_ID() FROM DUAL WHERE @chosen IS NOT NULL;
INSERT INTO {tokens} (token, slot) SELECT NULL, CONNECTION_ID() FROM DUAL WHERE @chosen IS NOT NULL;
DELETE FROM {tokens} WHERE token = ` + lift + ` AND slot = CONNECTION_ID();
DELETE FROM {tokens} WHERE token = LAST_INSERT_ID() AND slot = CONNECTION_ID();`
	lift = `TIMESTAMPDIFF(MICROSECOND, '1970-01-01', @now)`

	insertSQL = begin + insertRows + drawToken + readRows + commit + answer

	// turnSQL is insertSQL for claims that have waited. It deletes their own places, unless those are locked (rule S15).
	turnSQL = begin + insertRows + drawToken + `
SELECT GROUP_CONCAT(c.i) INTO @placed FROM ` + claimedRows + `
	WHERE l.name = IF(` + isChosen + `, ` + placeKey + `, NULL) AND ` + isOwn + forUpdate + `SKIP LOCKED;
DELETE l FROM ` + claimedRows + ` WHERE l.name = IF(FIND_IN_SET(c.i, @placed), ` + placeKey + `, NULL);` +
		readRows + commit + answer

	// extended is the new expiry of a row (rule S3).
	extended = `IF(` + isOwn + ` AND l.expires BETWEEN ` + afterTTL + ` AND {now} + INTERVAL 2 * c.ttl MICROSECOND, l.expires, ` + afterTTL + `)`

	// replaceRows gives the chosen rows to their claims. An assignment may see the ones before it, so each column is set
	// after its last use.
	replaceRows = `UPDATE ` + claimedRows + ` SET l.acquired = IF(` + isOwn + ` AND l.expires > {now}, l.acquired, {now}), l.renewed = {now},
	l.expires = ` + extended + `, l.owner = UNHEX(c.owner), l.metadata = NULLIF(UNHEX(c.note), '')` + chosenKey + `;`

	// takeSQL grants names whose row has expired, or is the claim's own.
	takeSQL = begin + chooseWhere + isOwn + ` OR l.expires <= UTC_TIMESTAMP(6)` + andLock + readClock + replaceRows + drawToken + readRows + commit + answer

	// passSQL grants names whose live row belongs to the other owner (rule S21). The subquery locks nothing.
	passSQL = begin + chooseWhere + `l.owner = UNHEX(c.other) AND l.expires > UTC_TIMESTAMP(6)
	AND (SELECT ` + reserved + ` OR {live place} AND p.owner = UNHEX(c.other) FROM {table} AS p FORCE INDEX (PRIMARY) WHERE p.name = ` + placeKey + `) IS NOT TRUE` +
		andLock + readClock + replaceRows + drawToken + readRows + commit + answer

	// nextSQL gives places to claims that are next, if each is still missing or has the other owner (rule S15). c.name is the
	// place.
	nextSQL = begin + chooseWhere + `l.owner = UNHEX(c.other)` + andLock + readClock + `
UPDATE ` + claimedRows + ` SET l.owner = UNHEX(c.owner), l.acquired = ` + since + `, l.expires = ` + afterTTL + chosenKey + `;
INSERT INTO {table} (name, owner, acquired, renewed, expires) SELECT UNHEX(c.name), UNHEX(c.owner), ` + since + `, @now, ` + afterTTL + `
	FROM {claims} WHERE c.other = '' ON DUPLICATE KEY UPDATE name = {table}.name;` + readRows + commit + answer
	since = `{now} - INTERVAL c.waited MICROSECOND`

	// laterSQL notes in a place that a claim will ask again after c.ttl (rule S16).
	laterSQL = begin + chooseWhere + `TRUE` + andLock + readClock + `
UPDATE ` + claimedRows + ` SET l.renewed = ` + afterTTL + chosenKey + `;` + readRows + commit + answer
)

// The other writes.
const (
	renewSQL = begin + chooseWhere + isOwn + andLock + readClock + `
UPDATE ` + claimedRows + ` SET l.renewed = {now}, l.expires = ` + extended + chosenKey + ` AND l.expires > {now};` + readRows + commit + answer

	// releaseSQL answers with the rows that it deletes.
	releaseSQL = begin + chooseWhere + isOwn + andLock + `
SELECT UTC_TIMESTAMP(6), ` + packed + ` INTO @now, @rows FROM ` + withPlaces + `;` + deleteOwn + commit + answer
	deleteOwn = `DELETE l FROM ` + claimedRows + chosenKey + ` AND ` + isOwn + `;`

	// finishSQL is releaseSQL, but first gives the rows whose hold is not over to the other owner. c.ttl is the hold. A
	// row that is finished already stays as it is.
	finishSQL = begin + chooseWhere + isOwn + ` AND (c.other <> c.owner OR l.expires <= UTC_TIMESTAMP(6))` + andLock + readClock + `
UPDATE ` + claimedRows + ` SET l.owner = UNHEX(c.other), l.renewed = {now}, l.expires = LEAST(l.acquired, {now}) + INTERVAL c.ttl MICROSECOND` +
		chosenKey + ` AND l.expires > {now} AND l.acquired + INTERVAL c.ttl MICROSECOND > {now};` + readRows + deleteOwn + commit + answer

	breakSQL = begin + chooseWhere + isOwn + andLock + readClock + `
UPDATE ` + claimedRows + ` SET l.owner = UNHEX(c.other)` + chosenKey + ` AND l.expires > {now};` + readRows + commit + answer

	// sweepSQL finds expired rows without locks, and deletes those that it can lock. It answers whether there may be more.
	sweepSQL = `SET ` + begin + `SELECT CONCAT('[', GROUP_CONCAT('["', HEX(name), '"]'), ']'), COUNT(*) = {batch} INTO @claims, @more
	FROM (SELECT name FROM {table} WHERE expires <= UTC_TIMESTAMP(6) LIMIT {batch}) AS expired;` +
		chooseWhere + `l.expires <= UTC_TIMESTAMP(6))` + forUpdate + `SKIP LOCKED;
DELETE l FROM ` + claimedRows + chosenKey + `;` + commit + `SELECT @more AND @chosen IS NOT NULL`
)

// Reads. getSQL and pageSQL follow primaryOnly or anyNode.
const (
	anyNode = `@chosen = NULL` // it only completes the SET

	// getSQL answers like a write that has chosen nothing.
	getSQL = `; SELECT UTC_TIMESTAMP(6), 0, NULL, ` + packed + ` FROM ` + withPlaces

	// lookSQL is for any node. The same statement says which one answers, and whether it is a replica, because both could
	// change between two statements. All nodes of a cluster have different ids.
	lookSQL  = anyNode + `; SELECT ` + nodeName + `, NOT ` + writable + `, ` + packed + ` FROM ` + withPlaces
	nodeName = `CONCAT(@@hostname, ':', @@port, ' with server_id ', @@server_id)`

	// pageSQL reads the names from @first to before @end.
	pageSQL = `; SELECT UTC_TIMESTAMP(6), l.name, ` + packedRow + ` FROM {table} AS l FORCE INDEX (PRIMARY)
	WHERE l.name >= @first AND l.name < @end ORDER BY l.name LIMIT {batch}`
)
