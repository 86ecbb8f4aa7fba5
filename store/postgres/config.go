package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/store"
)

// Config holds the optional settings of a Store. The zero value is ready to use.
type Config struct {
	// Schema and Table name the lock table, and default to "leasehold" and "leases". Both names are taken literally.
	// [Store.EnsureSchema] and the function [Schema] refuse to create a table under a name that is clearly a mistake,
	// such as a Table of "leasehold.leases" or one in quotes. Schema can have up to 63 bytes, and Table up to 57.
	//
	// A search_path never chooses the table. If the connection string, PGOPTIONS or a service has one that seems to
	// separate tenants, [Open] and [New] therefore require one of these fields. A path with only public or leasehold, or
	// the server's default, needs neither. A path that is set on the role or with SET is not detected.
	Schema string
	Table  string

	// Replicas holds a connection string for each node that can become the primary, including the current primary.
	// ReplicaPools holds the application's pools for such nodes, whose settings are not changed. List each node once,
	// in either field. If any node is listed, a grant or a renewal counts only when all listed nodes show it. See
	// [Store.Confirm].
	//
	// A node inherits nothing from the primary's connection string, so repeat the user, the database and sslmode. If the
	// primary requires encryption, Open rejects a node that uses Password or PasswordFile but does not set sslmode.
	Replicas     []string
	ReplicaPools []*pgxpool.Pool

	// Password returns the password or token for connection strings that contain none, including those in Replicas. It
	// is called for each new connection, so the password may change while locks are held. It must be safe for
	// concurrent use, and must return when its context is canceled. An error counts as an outage.
	Password func(context.Context) (string, error)

	// PasswordFile names a file of at most 64 KiB that contains the password, as an alternative to Password. The file
	// is read when the Store is created, and again for each new connection. While it is missing or empty, the last
	// password is used. A byte order mark, and line breaks around the password, are ignored.
	PasswordFile string

	// MaxConns limits the connections that [Open] keeps to the primary. The default is 25, and the recommended minimum
	// is 10. If it is 3 or more, one connection is reserved for notifications; otherwise waiters poll. Connections to
	// Replicas do not count, and [New] ignores the field.
	MaxConns int
}

// table is a validated schema name and table name.
type table struct {
	schema string
	name   string
}

// choosesTable reports whether the caller has said where the locks are, even if that is the default.
func (c Config) choosesTable() bool { return c.Schema != "" || c.Table != "" }

func (c Config) table() (table, error) {
	t := table{
		schema: cmp.Or(strings.Clone(c.Schema), dialect.DefaultSchema),
		name:   cmp.Or(strings.Clone(c.Table), dialect.DefaultTable),
	}
	return t, errors.Join(
		checkIdentifier("schema", t.schema, maxIdentifier),
		checkIdentifier("table", t.name, maxIdentifier-len(tokenSuffix)),
	)
}

const (
	maxIdentifier = 63 // bytes; PostgreSQL truncates longer names
	tokenSuffix   = "_token"
)

func checkIdentifier(what, s string, most int) error {
	var problem string
	switch {
	case s == "":
		problem = "must not be empty"
	case !utf8.ValidString(s):
		problem = "must be valid UTF-8"
	case len(s) > most:
		problem = fmt.Sprintf("must have at most %d bytes", most)
	case strings.IndexFunc(s, unicode.IsControl) >= 0:
		problem = "must not contain control characters"
	default:
		return nil
	}

	return fmt.Errorf("%w name of a %s, %q: it %s", store.ErrInvalid, what, s, problem)
}

// String returns the table's name for use in a statement.
func (t table) String() string { return quote(t.schema, t.name) }

// tokens returns the name of the sequence for fencing tokens.
//
// Tokens do not include the timeline ID. With it, they would keep growing even after a failover that loses commits, but
// pg_upgrade resets that ID.
func (t table) tokens() string { return quote(t.schema, t.name+tokenSuffix) }

// quote quotes arbitrary names, and joins them into one qualified identifier.
func quote(names ...string) string { return pgx.Identifier(names).Sanitize() }

// literal returns s as a string literal that means the same with and without standard_conforming_strings.
func literal(s string) string {
	s = strings.ReplaceAll(s, "'", "''")
	if strings.Contains(s, `\`) {
		return " E'" + strings.ReplaceAll(s, `\`, `\\`) + "'"
	}
	return "'" + s + "'"
}
