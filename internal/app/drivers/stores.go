// Package drivers opens the right store for a connection string. Package leasehold and the CLI both use it, so they
// accept the same strings. It links the drivers of all databases.
package drivers

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/store"
)

// kinds lists the supported databases. MySQL comes first, because a password in its native DSN format can look like the
// key=value format of the other drivers.
var kinds = []*Kind{MySQL, Postgres, SQLServer, SQLite}

// Kind describes one kind of database. SQLite sets only form and open.
type Kind struct {
	form    string       // an example of a connection string, for error messages
	Dialect *dsn.Dialect // how the driver parses connection strings

	// native matches the driver's own DSN format, which is not a URL.
	native *regexp.Regexp

	// OtherPasswords tells a user where else the driver looks for a password. It is empty if there is no such place.
	OtherPasswords string

	// open opens the store from a connection string that the store's package accepts. It does not connect to a server.
	open func(address string, cfg Config) (Store, error)

	// inherit copies the parts that a replica's URL omits from the primary's URL, other than the credentials. It may be
	// nil.
	inherit func(replica *dsn.URL, primary dsn.URL)

	// Schema returns the script that creates the table. Grants returns the script that gives a user or role the
	// permissions on it.
	Schema func(cfg Config) (string, error)
	Grants func(cfg Config, principal string) (string, error)

	// toRead changes a URL so that the store also accepts a read-only server. It may be nil.
	toRead func(dsn.URL) dsn.URL

	// said implements [Said] for the errors of this driver.
	said func(err error) (message string, login bool)
}

// Store lists the interfaces that every store implements.
type Store interface {
	store.Store
	store.Inspector
	store.Diagnoser
	store.Adviser
	DiagnoseReadOnly(ctx context.Context) []store.Finding
	Close() error
}

// Server is a Store on a database server, where the table has to be created and permissions granted.
type Server interface {
	Store
	EnsureSchema(ctx context.Context) error
	Grant(ctx context.Context, principal string) error
}

// Config has the settings that the stores on servers have in common. For SQLite it must be zero.
type Config struct {
	Schema   string
	Table    string
	Replicas []string
	Password secret.Source
	MaxConns int
	ReadOnly bool // the caller only reads, so a standby will do
}

// Of returns the kind of database that the scheme of a connection string names, or nil if the scheme is unknown.
func Of(address string) *Kind {
	if scheme, _ := cutScheme(address); scheme == "sqlite" {
		return SQLite
	}
	for _, k := range kinds {
		if k.Dialect != nil && k.Dialect == dsn.Of(address) {
			return k
		}
	}
	return nil
}

// cutScheme returns the scheme in lower case, and the text after its colon. The scheme is empty if there is no colon.
func cutScheme(address string) (scheme, rest string) {
	scheme, rest, found := strings.Cut(address, ":")
	if !found {
		return "", address
	}
	return strings.ToLower(dsn.Trim(scheme)), rest
}

// Forms lists an example connection string for each database, for use in error messages.
func Forms() string {
	var forms []string
	for _, k := range kinds {
		forms = append(forms, k.form)
	}
	last := len(forms) - 1
	return strings.Join(forms[:last], ", ") + " or " + forms[last]
}

// Open opens the store for a connection string, which is a server's URL, a DSN in the driver's native format, or
// sqlite:PATH. Open creates a missing SQLite file, but does not connect to a server. Its errors never contain the
// connection string, because that may include a password.
func Open(address string, cfg Config) (Store, error) {
	switch k := Of(address); {
	case k == SQLite:
		return k.open(address, cfg)
	// In a native MySQL DSN, "mysql:" can be the user name and its colon.
	case k != nil && !k.isNative(address):
		return k.openURL(address, cfg)
	}

	if k := nativeKind(address); k != nil {
		return k.open(address, cfg)
	}

	// An unrecognized string must never be treated as a file name, because each machine would then have locks of its
	// own.
	return nil, fmt.Errorf("%w address (not shown, it may hold a password): %s; it must be %s",
		store.ErrInvalid, dsn.WhyNoURL(address), Forms())
}

// nativeKind returns the kind of database whose driver has the format of this string as its own, or nil.
func nativeKind(address string) *Kind {
	for _, k := range kinds {
		if k.isNative(address) {
			return k
		}
	}
	return nil
}

func (k *Kind) isNative(address string) bool {
	return k.native != nil && k.native.MatchString(dsn.Trim(address))
}

// Said returns the message that the database server itself sent, without the wrapping of the driver and the store. It
// returns "" if err has no such message. login is true if the server rejected the credentials.
func Said(err error) (message string, login bool) {
	for _, k := range kinds {
		if k.said != nil {
			message, login = k.said(err)
			if message != "" {
				break
			}
		}
	}
	return message, login
}
