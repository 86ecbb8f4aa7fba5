// Package isolation tests DoTx and its fence at each transaction isolation level. The tests of every SQL store run it.
package isolation

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Standard are the four levels of the SQL standard, and the database's default.
var Standard = []sql.IsolationLevel{
	sql.LevelDefault, sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable,
}

// Exec runs a statement in the transaction of a DoTx.
type Exec func(statement string) error

// Database is a store, and an application's connection to the same database.
type Database struct {
	Store store.Store
	DB    *sql.DB
	Table string // the name under which Run creates, and finally drops, the application's table

	// OneWriter says that the store cannot write while the application's transaction is open, as on SQLite.
	OneWriter bool

	// DoTx replaces the client's DoTx with that of another driver, unless it is nil.
	DoTx func(ctx context.Context, locks *mutex.Client, name string, fn func(Exec) error, opts ...mutex.Option) error
}

// Run checks at each level that a renewal does not make the fence fail, and that a takeover does. Both happen after the
// transaction has taken its snapshot, which is when stricter levels differ from READ COMMITTED.
func Run(t *testing.T, d Database, levels ...sql.IsolationLevel) {
	_, err := d.DB.ExecContext(t.Context(), "CREATE TABLE "+d.Table+" (entry INT NOT NULL PRIMARY KEY)")
	require.NoError(t, err)
	locks, err := mutex.New(d.Store, mutex.Config{TTL: time.Hour}) // so that only the fence can notice a takeover
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, locks.Close(context.Background()))
		_, err := d.DB.ExecContext(context.Background(), "DROP TABLE "+d.Table)
		assert.NoError(t, err)
	})
	var entry int
	for _, level := range levels {
		for _, event := range events {
			t.Run(level.String()+", "+event.name, func(t *testing.T) {
				entry++
				err := d.book(t, locks, entry, level, event.happen)
				require.ErrorIs(t, err, event.want)
				var rows int
				require.NoError(t, d.DB.QueryRowContext(t.Context(), fmt.Sprint("SELECT COUNT(*) FROM ", d.Table, " WHERE entry = ", entry)).Scan(&rows))
				require.Equal(t, err == nil, rows == 1, "whether the transaction has committed")
			})
		}
	}
}

// events are what can happen to a lease row behind the back of its holder.
var events = []struct {
	name   string
	want   error
	happen func(t *testing.T, st store.Store, held store.Claim)
}{
	{"a renewal", nil, func(t *testing.T, st store.Store, held store.Claim) {
		results, err := st.Renew(t.Context(), []store.Claim{held})
		require.NoError(t, err)
		require.NoError(t, results[0].Err)
	}},
	{"the row is replaced", mutex.ErrLost, func(t *testing.T, st store.Store, held store.Claim) {
		_, err := st.Release(t.Context(), []store.Claim{held})
		require.NoError(t, err)
		_, err = st.Acquire(t.Context(), store.Claim{Name: held.Name, Owner: "other/1", TTL: time.Hour})
		require.NoError(t, err)
	}},
	{"an operator breaks the lock", mutex.ErrLost, func(t *testing.T, st store.Store, held store.Claim) {
		operator, _ := store.As[store.Inspector](st)
		_, err := operator.Break(t.Context(), held.Name, held.Owner)
		require.NoError(t, err)
	}},
	{"the row changes its owner", mutex.ErrLost, func(t *testing.T, st store.Store, held store.Claim) {
		_, err := st.Acquire(t.Context(), store.Claim{Name: held.Name, Owner: "other/1", TTL: time.Hour, Predecessor: held.Owner})
		require.NoError(t, err)
	}},
}

// book inserts the entry under a lock of its own, while the event happens to that lock.
func (d Database) book(t *testing.T, locks *mutex.Client, entry int, level sql.IsolationLevel, happen func(*testing.T, store.Store, store.Claim)) error {
	g, err := locks.Lock(t.Context(), fmt.Sprint(d.Table, "/", entry))
	require.NoError(t, err)
	defer g.Unlock()
	held := store.Claim{Name: g.Name(), Owner: g.Owner(), TTL: 2 * time.Hour}
	if d.OneWriter {
		happen(t, d.Store, held)
	}
	work := func(exec Exec) error {
		require.NoError(t, exec("SELECT COUNT(*) FROM "+d.Table)) // takes the snapshot
		require.NoError(t, exec(fmt.Sprint("INSERT INTO ", d.Table, " (entry) VALUES (", entry, ")")))
		if !d.OneWriter {
			happen(t, d.Store, held)
		}
		return nil
	}
	opts := []mutex.Option{mutex.WithJoin(), mutex.WithIsolation(level)}
	if d.DoTx != nil {
		return d.DoTx(g.Context(), locks, g.Name(), work, opts...)
	}
	return locks.DoTx(g.Context(), d.DB, g.Name(), func(ctx context.Context, tx *sql.Tx) error {
		return work(func(statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
	}, opts...)
}
