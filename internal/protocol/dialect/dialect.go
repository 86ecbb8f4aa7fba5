// Package dialect describes how the application's transactions behave on each kind of database. A store states its
// rules, and the DoTx of a guard follows them.
package dialect

import (
	"context"
	"database/sql"
	"errors"

	"github.com/aaravsoft/leasehold/store"
)

// Rules are what a store knows about the application's transactions on its kind of database. A store embeds them as a
// [Private]. The zero value suits stores such as the in-memory one that work with any database.
type Rules struct {
	// Refusal reports whether the error of a commit proves that the transaction was rolled back. If it is nil, the error is
	// compared with the refusals of all drivers that this package knows.
	Refusal func(commit error) bool

	// Isolation returns an error for an isolation level at which the fence does not work. If it is nil, the fence works at
	// every level that the driver accepts.
	Isolation func(sql.IsolationLevel) error

	// Disconnect reports whether an error is specific to the store's driver, and means that a connection has failed. It
	// may be nil.
	Disconnect func(error) bool

	// Outage reports whether the store's table of errors takes a refused login for an outage, such as a failover or a
	// full server. It may be nil.
	Outage func(error) bool

	// ReadOnly reports whether an error of the store's driver or of its fence suggests that the server takes no writes. If it
	// is nil, only the SQLSTATE counts.
	ReadOnly func(error) bool

	// Admit is the first step on the connection of a transaction, unless it is nil. It may delay or refuse the transaction,
	// and leaves the session unchanged.
	Admit func(ctx context.Context, conn *sql.Conn) error

	// Begin replaces conn.BeginTx, unless it is nil. After an error the connection must not be used again.
	Begin func(ctx context.Context, conn *sql.Conn, options *sql.TxOptions) (*sql.Tx, error)

	// CheckServer is the first step inside a transaction, unless it is nil. It returns an error if the application's function
	// must not run on that server.
	CheckServer func(ctx context.Context, tx any) error

	// Restore is called before a transaction begins, unless it is nil. It returns the statement that undoes what a transaction
	// at this level leaves behind in the session, or "" if it leaves nothing.
	Restore func(ctx context.Context, conn *sql.Conn, level sql.IsolationLevel) (statement string, _ error)

	// TxBlocksStore is true if the store cannot grant any lock while a transaction of the application is open.
	TxBlocksStore bool

	// FenceAll is like the store's Fence for 2 to [MaxFenced] grants, and takes no more round trips. It returns [ErrNotAll]
	// if tx does not find every row. Exclusive fences lock the rows in the given order. FenceAll may be nil.
	FenceAll func(ctx context.Context, tx any, grants []store.Lease) error

	// Fencer is the store whose Fence method FenceAll stands for.
	Fencer store.Fencer

	// FenceBlocksRenewal is true if a renewal has to wait for the row lock of a fence.
	FenceBlocksRenewal bool

	// FenceIsExclusive reports whether the fences of one lock also wait for each other. It must be set if
	// FenceBlocksRenewal is true.
	FenceIsExclusive func() bool

	// MultiPrimary reports whether the database is a cluster in which several nodes write. It may be nil.
	MultiPrimary func() bool
}

// MaxFenced limits the grants of one [Rules.FenceAll]. It keeps the statement at about 2 MB with the longest names.
const MaxFenced = 1000

// ErrNotAll is the result of a [Rules.FenceAll] that has missed a row. The transaction is still usable, so the caller can
// search for that row, whose own fence then gives the reason.
var ErrNotAll = errors.New("the transaction has not found the rows of all grants")

// Private holds the rules of a store. A store embeds it under an unexported alias, which keeps the rules out of its API.
type Private struct{ rules Rules }

// Hide returns a Private that holds rules.
func Hide(rules Rules) Private { return Private{rules} }

func (p Private) reveal() Rules { return p.rules }

// Of returns the rules of a store, or of the store that it wraps.
func Of(st store.Store) Rules {
	s, ok := store.As[interface{ reveal() Rules }](st)
	if !ok {
		return Rules{}
	}

	// A wrapper with a Fence of its own has to see every row. A wrapper that embeds the store's type may have one too.
	rules := s.reveal()
	if fencer, _ := store.As[store.Fencer](st); fencer != rules.Fencer {
		rules.FenceAll = nil
	}
	return rules
}

// Refused reports whether a commit that failed with this error has certainly changed nothing. An error from the server is
// not proof by itself: a cluster node that loses its quorum returns an error, although the other nodes may commit.
func (d Rules) Refused(commit error) bool {
	if d.Refusal != nil {
		return d.Refusal(commit)
	}
	return hasSQLState(commit, postgresRefusals...) || refusedByOtherDriver(commit)
}

// ErrReadOnly is the cause of a fence or a [Rules.CheckServer] that has failed on a read-only server, and makes DoTx close its
// connection. The errors of a store's own connections must not wrap it, because the function may get one from another client.
var ErrReadOnly = errors.New("the transaction's server is read-only: retry on a new connection to the primary")

// IsReadOnly reports whether err suggests that the server is read-only, as a former primary is. err may be nil.
func (d Rules) IsReadOnly(err error) bool {
	if errors.Is(err, ErrReadOnly) {
		return true
	}
	if d.ReadOnly != nil {
		return d.ReadOnly(err)
	}
	return hasSQLState(err, "25006") // read_only_sql_transaction
}

// CheckIsolation returns an error if transactions at this level cannot be fenced.
func (d Rules) CheckIsolation(level sql.IsolationLevel) error {
	if d.Isolation == nil {
		return nil
	}
	return d.Isolation(level)
}

// FencesConflict reports whether two fences of one row can abort each other. In a multi-primary cluster a fence writes the
// row, so unrelated transactions under one outer lock would fail, and so would the renewals of that lock.
func (d Rules) FencesConflict() bool { return d.MultiPrimary != nil && d.MultiPrimary() }
