package mssql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store"
)

// Config configures a [Store]. The zero value is ready to use.
type Config struct {
	// Schema and Table name the lock table, and default to "lease" and "Leases". Both names are taken literally.
	// [Store.EnsureSchema] and the function [Schema] refuse to create a table under a name that is clearly a mistake,
	// such as a Table of "lease.Leases" or "[Leases]". Each can have up to 128 UTF-16 code units, and Table must not
	// begin with #.
	Schema string
	Table  string

	// Replicas lists the connection strings of all nodes that can become primary, including the current primary, each
	// node once. ReplicaDBs does the same with pools of the application, whose settings are not changed. If either is
	// set, a grant or a renewal counts only once all of these nodes show it, so that the lock survives a failover. See
	// [Store.Confirm].
	//
	// Each connection string must name a database and have ApplicationIntent=ReadOnly, because a secondary may redirect
	// other connections to the primary. Each secondary must be readable, which is not the default.
	//
	// A node inherits nothing from the primary's connection string, so repeat the user, the database and the TLS
	// parameters. If the primary is encrypted or verified, a node on a loopback host that shares its password must set
	// encrypt.
	Replicas   []string
	ReplicaDBs []*sql.DB

	// Password returns the password or access token for a connection string that has none, including those in Replicas.
	// It is called for every new connection, so the password can be rotated while locks are held. It must be safe for
	// concurrent use, and must return when its context is canceled. An error is treated as an outage.
	Password func(context.Context) (string, error)

	// PasswordFile is an alternative to Password. It names a file of at most 64 KiB, which is read when the store is
	// opened and again for every new connection. While the file is missing or empty, the last password is used. A byte
	// order mark and line breaks around the password are ignored.
	PasswordFile string

	// MaxConns is the maximum number of connections to the primary. The default is 48, and the recommended minimum is
	// 10. A third of them is reserved for renewals, and at least one if MaxConns is 2 or more. While an old connection
	// is being replaced, there is one more. With [New], MaxConns limits the store's share of the application's pool.
	// Connections to Replicas are not counted.
	MaxConns int

	// Connector creates the driver's connector from a connection string. It is called once to validate the string, and
	// then for every new connection. Set it to azuread.NewConnector if the string has a fedauth parameter. The Store
	// replaces the connector's dialer with its own. To use a custom dialer, see [OpenConnector].
	Connector func(dsn string) (*mssqldb.Connector, error)
}

// table is a validated schema name and table name.
type table struct {
	schema string
	name   string
}

// table returns the configured schema and table names, or their defaults. It fails if either name is invalid.
func (c Config) table() (table, error) {
	t := table{
		schema: cmp.Or(strings.Clone(c.Schema), dsnSyntax.DefaultSchema),
		name:   cmp.Or(strings.Clone(c.Table), dsnSyntax.DefaultTable),
	}
	return t, errors.Join(checkIdentifier("schema", t.schema), checkIdentifier("table", t.name))
}

const maxIdentifier = 128 // UTF-16 units, as in sysname

// checkIdentifier returns an error if s cannot be a quoted identifier of SQL Server. The parameter what says which kind
// of object s names, such as "table".
func checkIdentifier(what, s string) error {
	var problem string
	switch {
	case !utf8.ValidString(s):
		problem = "must be valid UTF-8"
	case len(utf16.Encode([]rune(s))) > maxIdentifier:
		problem = fmt.Sprintf("must have at most %d UTF-16 units", maxIdentifier)
	case strings.TrimSpace(s) != s:
		problem = "must not begin or end with white space"
	case strings.IndexFunc(s, unicode.IsControl) >= 0:
		problem = "must not contain control characters"
	case what == "table" && strings.HasPrefix(s, "#"):
		problem = "must not begin with #, which makes a temporary table that ends with its session"
	default:
		return nil
	}
	return fmt.Errorf("%w name of a %s, %q: it %s", store.ErrInvalid, what, s, problem)
}

// String returns the table's name for use in a statement.
func (t table) String() string { return quote(t.schema) + "." + quote(t.name) }

// quote returns s as a delimited identifier.
func quote(s string) string { return "[" + strings.ReplaceAll(s, "]", "]]") + "]" }

// literal returns s as a Unicode string literal.
func literal(s string) string { return "N'" + strings.ReplaceAll(s, "'", "''") + "'" }
