package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
)

// Config holds the optional settings of a Store. The zero value is ready to use.
type Config struct {
	// Schema is the database that holds the lock table, and defaults to the database in the connection string. Table
	// defaults to "leasehold_leases", and a second table has its name with the suffix "_tokens". Both names are taken
	// literally. [Store.EnsureSchema] and the function [Schema] refuse to create a table under a name that is clearly a
	// mistake, such as a Table of "orders.locks" or one in backticks. Schema can have up to 64 characters, and Table up to 57.
	Schema string
	Table  string

	// MaxConns limits the number of connections to the primary. The default is 48, and the recommended minimum is 10. A
	// quiet process uses one, and keeps a spare one while it holds a lock that it has renewed. The pool grows when the
	// process is busy, and by one connection in a short stall, or by about ten in a long one. A surplus is closed
	// within about ten seconds.
	MaxConns int

	// Replicas holds a connection string for each node that can become the primary, including the current primary. If
	// it is not empty, a grant or a renewal counts only when all of these nodes show it. Each node except the primary
	// must have read_only set. See [Store.Confirm].
	//
	// A node inherits nothing from the primary's connection string, so repeat the user, the database and the TLS
	// settings. If the primary requires encryption, Open rejects a node that uses Password or PasswordFile but does not
	// set a TLS mode.
	Replicas []string

	// Password returns the password or token for connection strings that contain none, including those in Replicas. It
	// is called for each new connection, so the password may change while locks are held. It must be safe for
	// concurrent use, and must return when its context is canceled. An error counts as an outage.
	Password func(context.Context) (string, error)

	// PasswordFile names a file of at most 64 KiB that contains the password, as an alternative to Password. The file
	// is read by [Open], and again for each new connection. While it is missing or empty, the last password is used. A
	// byte order mark, and line breaks around the password, are ignored.
	PasswordFile string
}

// table is a validated table name. Without a schema it is in the session's database.
type table struct {
	schema string
	name   string
}

const (
	maxIdentifier = 64 // characters
	tokenSuffix   = "_tokens"
)

// table returns the validated table name. database comes from the connection string, and may be "".
func (c Config) table(database string) (table, error) {
	t := table{
		schema: strings.Clone(cmp.Or(c.Schema, database)),
		name:   strings.Clone(cmp.Or(c.Table, dsn.MySQL.DefaultTable)),
	}
	return t, errors.Join(
		checkIdentifier("database", t.schema, maxIdentifier),
		checkIdentifier("table", t.name, maxIdentifier-len(tokenSuffix)),
	)
}

func checkIdentifier(what, s string, most int) error {
	var problem string
	switch {
	case !utf8.ValidString(s):
		problem = "must be valid UTF-8"
	case utf8.RuneCountInString(s) > most:
		problem = fmt.Sprintf("must have at most %d characters", most)
	case strings.TrimSpace(s) != s:
		problem = "must not begin or end with white space"
	case strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) || r > 0xFFFF }):
		problem = "must not contain control characters, or characters beyond U+FFFF"
	default:
		return nil
	}

	return fmt.Errorf("%w name of a %s, %q: it %s", store.ErrInvalid, what, s, problem)
}

// String returns the table's name for use in a statement.
func (t table) String() string {
	if t.schema == "" {
		return quote(t.name)
	}
	return quote(t.schema) + "." + quote(t.name)
}

// tokens returns the table whose counter gives the fencing tokens.
func (t table) tokens() table { return table{t.schema, t.name + tokenSuffix} }

// quote quotes an arbitrary string for use as an identifier.
func quote(identifier string) string { return "`" + strings.ReplaceAll(identifier, "`", "``") + "`" }

// literal returns s as a binary string literal, which means the same in every sql_mode and character set.
func literal(s string) string { return fmt.Sprintf("X'%x'", s) }
