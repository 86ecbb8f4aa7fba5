package mssql

import (
	"encoding/json"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store"
)

// The fences run inside the application's transaction, so they must not change any session setting, nor depend on one.

// fenceSQL locks the row of a grant.
var fenceSQL = `DECLARE @name NVARCHAR(200) = @p1,
	@owner NVARCHAR(128) = @p2,
	@acquired DATETIMEOFFSET = @p3,
	@found INT = 1;
` + checkTransactionSQL + `
IF @found > 0
BEGIN
	` + nested(1, lockRowSQL) + `
END
SELECT @found;`

// fenceAllSQL is fenceSQL for the @p2 grants that [listGrants] has put into @p1. It stops at the first missing row. It is a
// loop, because fences exclude each other, and the server does not promise the order in which one UPDATE locks its rows.
//
// If the session has SET ROWCOUNT, @grants may lack some rows. The SELECT would then leave the variables unchanged, and the
// previous row would be found twice. So @name is cleared first.
//
// The binary collation makes REPLACE find the control characters of [mask], which other collations may ignore.
var fenceAllSQL = `DECLARE @name NVARCHAR(200),
	@owner NVARCHAR(128),
	@acquired DATETIMEOFFSET,
	@n INT = 0,
	@found INT = 1;
` + checkTransactionSQL + `
DECLARE @grants TABLE (
	Ordinal INT NOT NULL PRIMARY KEY,
	Name NVARCHAR(200) NOT NULL,
	Owner NVARCHAR(128) NOT NULL,
	Acquired NVARCHAR(40) NOT NULL
);
INSERT INTO @grants (Ordinal, Name, Owner, Acquired)
SELECT i,
	` + unmaskSQL("n COLLATE Latin1_General_100_BIN2", 200) + `,
	` + unmaskSQL("o COLLATE Latin1_General_100_BIN2", 128) + `,
	a
FROM OPENJSON(@p1) WITH (i INT, n NVARCHAR(200), o NVARCHAR(128), a NVARCHAR(40));
WHILE @found > 0 AND @n < @p2
BEGIN
	SET @name = NULL;
	SELECT @name = Name, @owner = Owner, @acquired = Acquired
	FROM @grants
	WHERE Ordinal = @n;
	` + nested(1, lockRowSQL) + `
	SET @n = @n + 1;
END
SELECT @found;`

// checkTransactionSQL sets @found to a code such as [fenceEnded] if the transaction cannot be fenced.
const checkTransactionSQL = `IF @@TRANCOUNT = 0
	SET @found = -1;
ELSE IF @@TRANCOUNT > 1
	SET @found = -3;
ELSE IF EXISTS (
	SELECT 1
	FROM sys.dm_exec_sessions
	WHERE session_id = @@SPID
		AND transaction_isolation_level = 5
)
	SET @found = -2;`

// lockRowSQL uses an UPDATE that changes nothing, because a SELECT could read an old version of the row under
// READ_COMMITTED_SNAPSHOT, and because Babelfish ignores lock hints. The expiry does not matter: if the row of this very
// grant still exists, no other owner has had the name since.
const lockRowSQL = `UPDATE {table}
SET Metadata = Metadata
WHERE LeaseName = @name
	AND {mine}
	AND AcquiredAtUtc = @acquired;
SET @found = @@ROWCOUNT;`

// listGrants returns the grants as JSON, in their order. It masks their names and owners for every server, because finding
// out whether the server is Babelfish could need a connection that the application's transactions are using.
func listGrants(grants []store.Lease) mssqldb.NVarCharMax {
	type jsonGrant struct {
		Ordinal  int    `json:"i"`
		Name     string `json:"n"`
		Owner    string `json:"o"`
		Acquired string `json:"a"`
	}

	list := make([]jsonGrant, len(grants))
	for i, g := range grants {
		list[i] = jsonGrant{Ordinal: i, Name: mask.Replace(g.Name), Owner: mask.Replace(g.Owner), Acquired: exactTime(g.Acquired)}
	}
	text, _ := json.Marshal(list) // strings and numbers can always be encoded
	return nvarchar(string(text))
}
