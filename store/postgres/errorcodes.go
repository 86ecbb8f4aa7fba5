package postgres

import (
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// The error codes that the store handles.
const (
	notSupported    = "0A000"
	duplicateKey    = "23505"
	readOnly        = "25006"
	notPrepared     = "26000"
	notSerializable = "40001"
	denied          = "42501"
	preparedTwice   = "42P05"
	lockTimeout     = "55P03"
	queryCanceled   = "57014"
)

// errorRow gives the meaning of some of the server's errors.
type errorRow struct {
	codes string // SQLSTATEs, separated by spaces; two characters stand for a whole class
	text  string // a required part of the message, for codes that are too general
	servererr.Meaning
}

func (r errorRow) matches(err error) bool {
	code := code(err)
	if code == "" {
		return false
	}

	listed := slices.ContainsFunc(strings.Fields(r.codes), func(c string) bool { return strings.HasPrefix(code, c) })
	return listed && strings.Contains(err.Error(), r.text)
}

// loginMeanings classifies the errors of a connection attempt, and statementMeanings those of a statement. The first
// matching row wins, and an unknown code is an outage.
//
// The source is the appendix "PostgreSQL Error Codes" of the manual. PgBouncer reports all of its own errors as 08P01.
var loginMeanings = []errorRow{
	{"28", "", loginRefused},
	{"08P01", "authentication failed", loginRefused},
	{"08P01", "no such user", loginRefused},
	{"3D000", "", noDatabase},
	{"08P01", "no such database", noDatabase},
	{"08P01", "SSL required", servererr.Wrong("the pooler accepts only encrypted connections: " +
		"put sslmode=verify-full into the connection string")},
	{"08P01", "unsupported startup parameter", wrongParameter},
	{denied, "parameter", wrongParameter},
	{denied, "", servererr.Refused(maintenance,
		"this user must not connect to the database: GRANT CONNECT ON DATABASE … TO the user")},
	{"0A 22 42 55P02", "", wrongParameter},
	{"55000", "", servererr.TransientOr(maintenance, "the database accepts no connections: "+
		"name another one, or ALTER DATABASE … ALLOW_CONNECTIONS true")},
	{"P0", "", servererr.TransientOr(maintenance, "a login trigger refuses this user: see the server's log")},
	{"53300", "", servererr.Meaning{Remedy: "if this happens often, raise max_connections, " +
		"or the CONNECTION LIMIT of the user or the database"}},
}

var statementMeanings = []errorRow{
	// Contention: a serialization failure, a deadlock, a lock timeout, an object in use, an old snapshot.
	{"40000 40001 40P01 55P03 55006 72000", "", contention},
	{"XX000", "tuple concurrently", contention}, // two sessions have changed the catalog
	// ON CONFLICT does not cover an index that REINDEX CONCURRENTLY is building, or has left behind.
	{duplicateKey, "", servererr.Meaning{
		Kind:   servererr.Contention,
		Remedy: "if this goes on, {table} has an invalid index or a unique index of its own: leasehold doctor names it",
	}},

	// Only a fence reports these, because the store retries its own statements without preparing them.
	{notPrepared, "", servererr.Meaning{Remedy: mixedUpStatements}},
	{preparedTwice, "", servererr.Wrong(mixedUpStatements)},

	// These can be an outage or a configuration error.
	{readOnly, "", notPrimary},
	{"53100", "", servererr.TransientOr("the server may free some space soon",
		"its disk is full: delete something, or enlarge it")},
	{"53400 54", "", servererr.TransientOr("the server may be catching up with its cleanup",
		"it has reached one of its limits: see its log")},

	// Configuration errors.
	{"42P01 3F000", "", servererr.Wrong("the table {table}, or its sequence, is missing: " +
		"create it with leasehold schema --apply, or in Go with EnsureSchema")},
	{denied, "row-level security", servererr.Wrong(
		"row-level security refuses a row: ALTER TABLE {table} DISABLE ROW LEVEL SECURITY")},
	{denied, "", servererr.Wrong("this user lacks a permission: " +
		"let an administrator create {table} and grant what it needs, with the " +
		"scripts of Schema and Grants (leasehold schema --grant ROLE --apply); if the table does not exist yet, " +
		"--schema or Config.Schema can name a schema in which this user may create it, such as public; " +
		"if the error names a view or function of pg_catalog, grant access to that instead")},
	{"55000", "replica identity", servererr.Wrong(
		"a publication needs the key of the table: ALTER TABLE {table} REPLICA IDENTITY DEFAULT")},
	{"2200H", "", servererr.Wrong(
		"the sequence of tokens has reached its limit: ALTER SEQUENCE … AS bigint NO MAXVALUE")},
	{"XX001 XX002", "", servererr.Wrong("the server has found damaged data: REINDEX TABLE {table}, and see its log")},
	{"09 20 27 2D 2F 38 39 P0", "", notOurTable},       // from triggers
	{"0A 21 22 23 40002 42 44 55000", "", notOurTable}, // from columns, constraints, rules and views
}

// unknownOutcome matches the errors after which the statement may have been applied. A proxy reports them if it has
// lost its connection to the server.
var unknownOutcome = errorRow{codes: "08 40003"}

// brokenSession matches the errors that a session may repeat forever, although a new session would work: it is
// read-only, is stuck in a transaction, or has hit a system error.
var brokenSession = errorRow{codes: "25 58"}

const maintenance = "the database may be under maintenance"

// allNodes is the connection string for a cluster. The store does not need the parameter, but without it, an application
// that shares the string connects to the first node, even if that is a standby.
const allNodes = "postgres://USER@A,B,C/DATABASE?target_session_attrs=read-write"

// mixedUpStatements advises a mode in which pgx still asks the server for the types of parameters. The modes exec and
// simple_protocol guess them, which changes what the application stores, such as the date of a local midnight.
const mixedUpStatements = "a pooler may have mixed up the application's prepared statements: " +
	"set max_prepared_statements in PgBouncer 1.21 or later, " +
	"or, with pgx, add default_query_exec_mode=cache_describe to the application's connection string"

var (
	contention   = servererr.Meaning{Kind: servererr.Contention}
	loginRefused = servererr.Refused("the service that checks passwords may be down",
		"the server has refused the login: check user, password, and the server's pg_hba.conf")
	noDatabase     = servererr.Refused("the database may be being restored", "there is no such database on the server")
	wrongParameter = servererr.Wrong("the server, or a pooler in front of it, " +
		"does not accept a parameter of the connection string: remove that parameter")
	wrongConnectionString = servererr.Wrong("the driver rejects the pool's connection settings: " +
		"correct the connection string, the service file or the PG environment variables")
	wrongTLS = servererr.Refused("the server may be getting a new certificate",
		"the server was reached, but the encrypted connection failed: "+
			"check its certificate (sslrootcert, sslmode=verify-full), and whether the server has TLS at all (sslmode)")
	notPrimary = servererr.TransientOr("the database may be failing over",
		"the server refuses changes: for a standby, name all nodes, "+allNodes+"; "+
			"for a primary, check default_transaction_read_only; "+
			"a program that only reads may set target_session_attrs=prefer-standby instead of read-write")
	openTransaction = servererr.Wrong("the pool's connections arrive with an open transaction, " +
		"in which a lock would never be committed: end it in the hook that begins it, such as AfterConnect or PrepareConn, " +
		"or give the store its own connections with Open")
	notOurTable = servererr.Wrong("the table {table} is not as the script of Schema creates it, " +
		"or has constraints or triggers of its own, or the server is older than PostgreSQL 13: run EnsureSchema; " +
		"if it reports nothing, please report this error")
)
