package mssql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// schemaSQL creates whatever is missing, and changes nothing else. The application lock makes it safe for many sessions
// to run the script at once, and is released when the transaction ends.
//
// In a migration, a setting stays on for the later migrations of the same connection. So the script has only those of
// [settingsSQL] without which it could fail or leave its transaction open.
const schemaSQL = `SET XACT_ABORT ON; SET IMPLICIT_TRANSACTIONS OFF; SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
BEGIN TRANSACTION;
DECLARE @locked INT;
EXEC @locked = sp_getapplock @Resource = N'leasehold schema', @LockMode = N'Exclusive', @LockOwner = N'Transaction', @LockTimeout = 10000;
IF @locked < 0 THROW 50917, N'another session has been creating the table for 10 seconds', 1;
IF SCHEMA_ID({schema literal}) IS NULL EXEC ({create schema});
IF OBJECT_ID({table literal}) IS NULL
BEGIN
	CREATE TABLE {table} (
		LeaseName NVARCHAR(200) COLLATE Latin1_General_100_BIN2 NOT NULL,
		OwnerInstanceId NVARCHAR(128) COLLATE Latin1_General_100_BIN2 NOT NULL,
		AcquiredAtUtc DATETIMEOFFSET(7) NOT NULL,
		RenewedAtUtc DATETIMEOFFSET(7) NOT NULL,
		ExpiresAtUtc DATETIMEOFFSET(7) NOT NULL,
		Metadata NVARCHAR(1024) NULL,
		[RowVersion] ROWVERSION NOT NULL,
		CONSTRAINT {key} PRIMARY KEY CLUSTERED (LeaseName)
	);
	CREATE NONCLUSTERED INDEX {index} ON {table} (ExpiresAtUtc);
END
COMMIT TRANSACTION;
`

// createSettingsSQL precedes [schemaSQL] in EnsureSchema, where the settings end with the call.
const createSettingsSQL = "SET NOCOUNT ON; SET LOCK_TIMEOUT 10000;\n"

// busyCreating is the number of the error that schemaSQL throws.
const busyCreating = 50917

// Schema returns the script that creates the table and, if necessary, its schema. The script does not change existing
// objects, so it can be run repeatedly and concurrently. It leaves its session with XACT_ABORT ON, IMPLICIT_TRANSACTIONS
// OFF and the isolation level READ COMMITTED. A JDBC driver needs IMPLICIT_TRANSACTIONS to roll later migrations back,
// so with a tool such as Liquibase, call [Store.EnsureSchema] instead. Errors match [store.ErrInvalid].
func Schema(cfg Config) (string, error) {
	t, err := cfg.table()
	if err != nil {
		return "", err
	}
	if err := dsn.CheckNewTable(cfg.Schema, cfg.Table); err != nil {
		return "", err
	}
	return t.script(), nil
}

// script returns [schemaSQL], the script that creates the table, with the names filled in.
func (t table) script() string {
	return strings.NewReplacer(
		"{schema literal}", literal(t.schema),
		"{create schema}", literal("CREATE SCHEMA "+quote(t.schema)),
		"{table literal}", literal(t.String()),
		"{table}", t.String(),
		"{key}", quote(derivedName("PK_", t.name, "")),
		"{index}", quote(derivedName("IX_", t.name, "_ExpiresAtUtc")),
	).Replace(schemaSQL)
}

// derivedName returns the name of a constraint or an index. It shortens the table's name if the result would be
// too long.
func derivedName(before, name, after string) string {
	units := utf16.Encode([]rune(name))
	units = units[:min(len(units), maxIdentifier-len(before)-len(after))]
	return before + strings.TrimRight(string(utf16.Decode(units)), "\uFFFD") + after
}

// Grants returns the script that gives a principal, which is a database user or role, exactly the permissions that a
// Store needs on an existing table. Errors match [store.ErrInvalid].
func Grants(cfg Config, principal string) (string, error) {
	t, err := cfg.table()
	if err != nil {
		return "", err
	}
	if err := checkIdentifier("principal", principal); err != nil {
		return "", err
	}
	if principal == "" {
		return "", fmt.Errorf("%w name of a principal: it must not be empty", store.ErrInvalid)
	}
	return "GRANT SELECT, INSERT, UPDATE, DELETE ON " + t.String() + " TO " + quote(principal) + ";\n", nil
}

const (
	columnsSQL = prologueSQL + `SELECT c.name, y.name, c.max_length, c.scale, c.is_nullable,
	c.default_object_id, c.is_identity, c.is_computed, c.generated_always_type
FROM sys.columns AS c
JOIN sys.types AS y
	ON y.user_type_id = c.user_type_id
WHERE c.object_id = OBJECT_ID(@p1)
ORDER BY c.column_id;`

	// keysSQL lists the columns of all unique indexes, as pairs of index and column.
	keysSQL = prologueSQL + `SELECT i.index_id, c.name
FROM sys.indexes AS i
JOIN sys.index_columns AS k
	ON k.object_id = i.object_id
	AND k.index_id = i.index_id
JOIN sys.columns AS c
	ON c.object_id = k.object_id
	AND c.column_id = k.column_id
WHERE i.object_id = OBJECT_ID(@p1)
	AND i.is_unique = 1
	AND i.has_filter = 0
	AND i.is_disabled = 0
	AND k.is_included_column = 0;`

	triggersSQL = prologueSQL + `SELECT name
FROM sys.triggers
WHERE parent_id = OBJECT_ID(@p1)
	AND is_instead_of_trigger = 1
	AND is_disabled = 0
ORDER BY name;`

	databaseSQL = prologueSQL + `DECLARE @any NVARCHAR(1) = @p1;
SELECT compatibility_level,
	delayed_durability_desc,
	collation_name,
	is_read_committed_snapshot_on,
	snapshot_isolation_state_desc,
	CASE WHEN CAST(SERVERPROPERTY('Babelfish') AS NVARCHAR(20)) = N'1' THEN 1 ELSE 0 END
FROM sys.databases
WHERE name = DB_NAME();`
)

// EnsureSchema creates the table and its schema if they are missing. If the table exists, EnsureSchema checks it
// without changing it, and the login needs no permission to create anything. Many processes may call it at once.
//
// If the table cannot be used, a single error that matches [store.ErrMisconfigured] lists all the problems.
// EnsureSchema checks the columns with their types and lengths, the unique key, INSTEAD OF triggers, and database
// settings that make leases unsafe. It accepts harmless differences: extra columns that need no value, extra indexes,
// AFTER triggers, and the collation of a table that the .NET package has created.
//
// EnsureSchema creates no table under a name that is clearly a mistake (see [Config.Table]), or if the database's name in
// the connection string is empty, as in "database=". It still accepts such a table if the table exists.
//
// If ctx has a deadline, EnsureSchema waits until then for a server that is unavailable, for example because it is
// still starting. Without a deadline it makes one attempt. A wrong password is reported at once, unless
// EnsureSchema has had to wait: a server that is starting may refuse the right one, so it is tried twice more.
func (s *Store) EnsureSchema(ctx context.Context) error {
	return servererr.AwaitStartup(ctx, s.server.EnsureSchema)
}

// Grant runs the script of [Grants] for a principal. The Store's own login must own the table.
func (s *Store) Grant(ctx context.Context, principal string) error {
	script, err := Grants(Config{Schema: s.table.schema, Table: s.table.name}, principal)
	if err != nil {
		return err
	}

	err = s.run(ctx, "grant", settingsSQL+script)
	refusal, ok := errors.AsType[mssqldb.Error](err)
	if !ok || insideTransaction(err) {
		return err
	}
	if isUnknownError(err) || meaningOf(err).Kind == servererr.Configuration {
		return s.server.NotGranted(principal, refusal)
	}
	return err
}

// create implements [server.Primary.Create]. The script takes a hidden table for a missing one. Which error follows
// depends on the login's permissions, so every configuration error names that cause too.
func (s *Store) create(ctx context.Context) error {
	err := s.run(ctx, "create the table", createSettingsSQL+s.table.script())
	if wrong, ok := errors.AsType[*store.MisconfiguredError](err); ok {
		explained := *wrong
		explained.Remedy += unhide
		return &explained
	}
	return err
}

// run executes a script outside any transaction. The script does not check that itself, because users run it in the
// transactions of their migrations. run also adds a dummy parameter, because the driver sends a batch without
// parameters in a way that can block the connection forever after an error.
func (s *Store) run(ctx context.Context, op, script string) error {
	query := sqlpool.Call{Op: op, Cancel: true, SQL: outsideSQL + script + "SELECT @p1;", Args: []any{1}}
	return s.pool.Query(ctx, query, keepRows, ignoreRow)
}

// examineTable reports whether the table exists, and lists what is wrong with it.
func (s *Store) examineTable(ctx context.Context) (exists bool, wrong []string, err error) {
	columns, err := s.readColumns(ctx)
	if err != nil || len(columns) == 0 {
		return false, nil, err
	}

	wrong = compare(columns)
	keyed, err := s.hasKey(ctx)
	if err != nil {
		return true, nil, err
	}
	if !keyed {
		wrong = append(wrong, "LeaseName alone must be the primary key: without it a name can have two holders")
	}

	err = s.queryCatalog(ctx, triggersSQL, func(rows *sql.Rows) error {
		var name string
		err := rows.Scan(&name)
		wrong = append(wrong, fmt.Sprintf("trigger %q replaces a statement (INSTEAD OF)", name))
		return err
	})
	return true, wrong, err
}

// queryCatalog runs a catalog query whose parameter is the name of the table.
func (s *Store) queryCatalog(ctx context.Context, text string, scan func(*sql.Rows) error) error {
	query := sqlpool.Call{Op: "check the table", Cancel: true, SQL: text, Args: []any{nvarchar(s.table.String())}}
	return s.pool.Query(ctx, query, keepRows, scan)
}

// column describes a column, as shown in the catalog.
type column struct {
	name      string
	typ       string
	length    int
	scale     int
	nullable  bool
	defaultID int  // nonzero if the column has a default
	identity  bool // the server assigns the value (IDENTITY)
	computed  bool
	generated int // nonzero if the server fills the column for a ledger or for system versioning
}

// readColumns reads the definitions of the lock table's columns from the catalog.
func (s *Store) readColumns(ctx context.Context) (list []column, err error) {
	err = s.queryCatalog(ctx, columnsSQL, func(rows *sql.Rows) error {
		var c column
		err := rows.Scan(
			&c.name,
			&c.typ,
			&c.length,
			&c.scale,
			&c.nullable,
			&c.defaultID,
			&c.identity,
			&c.computed,
			&c.generated,
		)

		list = append(list, c)
		return err
	})
	return list, err
}

// wanted lists the columns that the table must have. The length, in bytes, and the scale are minimums. A scale of 6 is
// accepted because Babelfish stores only microseconds.
var wanted = []column{
	{name: "LeaseName", typ: "nvarchar", length: 400},
	{name: "OwnerInstanceId", typ: "nvarchar", length: 256},
	{name: "AcquiredAtUtc", typ: "datetimeoffset", scale: 6},
	{name: "RenewedAtUtc", typ: "datetimeoffset", scale: 6},
	{name: "ExpiresAtUtc", typ: "datetimeoffset", scale: 6},
	{name: "Metadata", typ: "nvarchar", length: 2048, nullable: true},
	{name: "RowVersion", typ: "timestamp"},
}

// compare lists the differences between the columns of a table and [wanted].
func compare(columns []column) (wrong []string) {
	for _, want := range wanted {
		i := slices.IndexFunc(columns, func(c column) bool { return strings.EqualFold(c.name, want.name) })
		if i < 0 {
			wrong = append(wrong, "column "+want.name+" is missing")
			continue
		}

		got := columns[i]
		switch {
		case !strings.EqualFold(got.typ, want.typ):
			wrong = append(wrong, fmt.Sprintf("column %s is of type %s, not %s", want.name, got.typ, want.typ))
		case want.length > 0 && got.length >= 0 && got.length < want.length: // -1 means MAX
			wrong = append(wrong,
				fmt.Sprintf("column %s holds %d characters, not %d", want.name, got.length/2, want.length/2))
		case got.scale < want.scale:
			wrong = append(wrong, fmt.Sprintf("column %s has %d fractional digits, not 7", want.name, got.scale))
		case want.nullable && !got.nullable:
			wrong = append(wrong, "column "+want.name+" must allow NULL")
		}
	}

	for _, got := range columns {
		known := slices.ContainsFunc(wanted, func(want column) bool { return strings.EqualFold(want.name, got.name) })
		filledByServer := got.defaultID != 0 || got.identity || got.computed || got.generated != 0
		if !known && !got.nullable && !filledByServer {
			wrong = append(wrong, fmt.Sprintf("further column %q must allow NULL or have a default", got.name))
		}
	}
	return wrong
}

// hasKey reports whether a unique index has LeaseName as its only column.
func (s *Store) hasKey(ctx context.Context) (bool, error) {
	keys := map[int][]string{}
	err := s.queryCatalog(ctx, keysSQL, func(rows *sql.Rows) error {
		var index int
		var name string
		err := rows.Scan(&index, &name)
		keys[index] = append(keys[index], name)
		return err
	})
	isName := func(key []string) bool { return len(key) == 1 && strings.EqualFold(key[0], "LeaseName") }
	return slices.ContainsFunc(slices.Collect(maps.Values(keys)), isName), err
}

// settings are the settings of the database.
type settings struct {
	level       int
	durability  sql.NullString
	collation   sql.NullString
	snapshot    sql.NullString
	rowVersions bool // READ_COMMITTED_SNAPSHOT
	babelfish   bool // the server is PostgreSQL with Babelfish
}

// readSettings reads the database options that affect the store.
func (s *Store) readSettings(ctx context.Context) (set settings, err error) {
	err = s.queryCatalog(ctx, databaseSQL, sqlpool.Into(
		&set.level,
		&set.durability,
		&set.collation,
		&set.rowVersions,
		&set.snapshot,
		&set.babelfish,
	))
	return set, err
}

// lacksOpenJSON reports whether the database lacks OPENJSON. Babelfish always has it.
func (set settings) lacksOpenJSON() bool { return set.level < 130 && !set.babelfish }

// testNewLevel belongs in every message that asks for a higher compatibility level.
const testNewLevel = "test your application before you raise the level, " +
	"because a new level changes query plans and how datetime values compare"

// delaysDurability reports whether the database acknowledges commits before they are on disk.
func (set settings) delaysDurability() bool {
	return strings.EqualFold(set.durability.String, "FORCED")
}

// unsafeSettings lists the settings that make leases fail or unsafe.
func (s *Store) unsafeSettings(ctx context.Context) (wrong []string, err error) {
	set, err := s.readSettings(ctx)
	if err != nil {
		return nil, err
	}
	if set.lacksOpenJSON() {
		wrong = append(wrong,
			fmt.Sprintf("the compatibility level of the database is %d, and OPENJSON needs 130 (%s)", set.level, testNewLevel))
	}
	if set.delaysDurability() {
		wrong = append(wrong,
			"the database has DELAYED_DURABILITY = FORCED: a crash or a failover would forget leases that were granted")
	}
	return wrong, nil
}
