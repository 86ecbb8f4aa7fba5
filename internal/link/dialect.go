package link

import (
	"context"
	"database/sql"

	"github.com/aaravsoft/leasehold/store"
)

// Dialect is what a store knows about the application's transactions on its kind of database. A store embeds it as a
// [Private]. The zero value suits PostgreSQL, and stores such as the in-memory one that work with any database.
type Dialect struct {
	// Refusal reports whether the error of a commit proves that the transaction was rolled back. If it is nil, the error is
	// compared with the refusals of all drivers that this package knows.
	Refusal func(commit error) bool

	// Isolation returns an error for an isolation level at which the fence does not work. If it is nil, the fence works at
	// every level that the driver accepts.
	Isolation func(sql.IsolationLevel) error

	// Begin replaces conn.BeginTx, unless it is nil. After an error the connection must not be used again.
	Begin func(ctx context.Context, conn *sql.Conn, options *sql.TxOptions) (*sql.Tx, error)

	// Restore is called before a transaction begins, unless it is nil. It returns the statement that undoes what a transaction
	// at this level leaves behind in the session, or "" if it leaves nothing.
	Restore func(ctx context.Context, conn *sql.Conn, level sql.IsolationLevel) (statement string, _ error)
}

// DialectOf returns the dialect of a store, or of the store that it wraps.
func DialectOf(st store.Store) Dialect {
	if s, ok := store.As[embeds[Dialect]](st); ok {
		return s.reveal()
	}
	return Dialect{}
}

// Refused reports whether a commit that failed with this error has certainly changed nothing. An error from the server is
// not proof by itself: a cluster node that loses its quorum returns an error, although the other nodes may commit.
func (d Dialect) Refused(commit error) bool {
	if d.Refusal != nil {
		return d.Refusal(commit)
	}
	return refusedByPostgres(commit) || refusedByOtherDriver(commit)
}

// CheckIsolation returns an error if transactions at this level cannot be fenced.
func (d Dialect) CheckIsolation(level sql.IsolationLevel) error {
	if d.Isolation == nil {
		return nil
	}
	return d.Isolation(level)
}
