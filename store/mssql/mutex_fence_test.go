package mssql_test

import (
	"context"
	"database/sql"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// bank is an application with a table of accounts, in the same database as its locks.
type bank struct {
	sim   *mssqlsim.Server
	store *mssql.Store
	db    *sql.DB
	locks *mutex.Client
}

func newBank(t *testing.T) *bank {
	t.Helper()
	b := &bank{sim: server(t)}
	b.store, b.db = ready(t, b.sim), database(t, b.sim, "app name=work")
	b.locks = client(t, b.store, mutex.Config{})
	exec(t, b.db, "CREATE TABLE Accounts (Balance INT NOT NULL)")
	return b
}

func (b *bank) balance(t *testing.T) (n int) {
	t.Helper()
	row := b.db.QueryRowContext(t.Context(), "SELECT Balance FROM Accounts WHERE @p1 = 1", 1)
	if err := row.Scan(&n); !errors.Is(err, sql.ErrNoRows) {
		require.NoError(t, err)
	}
	return n
}

// clean undoes what a test has done, and requires that the name is free.
func (b *bank) clean(t *testing.T) {
	t.Helper()
	exec(t, b.db, "DELETE FROM Accounts")
	g, err := b.locks.TryLock(t.Context(), "account")
	require.NoError(t, err)
	require.NoError(t, g.Unlock())
}

func pay(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO Accounts (Balance) VALUES (@p1)", 7)
	return err
}

func TestDoTx(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	t.Run("commits", func(t *testing.T) {
		require.NoError(t, b.locks.DoTx(t.Context(), b.db, "account", pay))
		require.Equal(t, 7, b.balance(t))
		b.clean(t)
	})

	t.Run("the pooled session was left under another isolation level", func(t *testing.T) {
		one := database(t, b.sim)
		one.SetMaxOpenConns(1)
		require.NoError(t, begin(t, one, sql.LevelSnapshot).Commit())
		tx := begin(t, one, sql.LevelDefault)
		row, err := b.store.Acquire(t.Context(), claim("other", time.Minute))
		require.NoError(t, err)
		require.ErrorIs(t, b.store.Fence(t.Context(), tx, row), store.ErrInvalid, "the session is still under SNAPSHOT")
		require.NoError(t, tx.Rollback())
		require.NoError(t, b.locks.DoTx(t.Context(), one, "account", pay))
		b.clean(t)
	})

	t.Run("the function fails", func(t *testing.T) {
		failure := errors.New("no money")
		for name, fail := range map[string]func() error{
			"error":  func() error { return failure },
			"panic":  func() error { panic(failure) },
			"Goexit": func() error { runtime.Goexit(); return nil },
		} {
			ended := make(chan error, 1)
			go func() {
				err := failure
				defer func() { _ = recover(); ended <- err }()
				err = b.locks.DoTx(t.Context(), b.db, "account", func(ctx context.Context, tx *sql.Tx) error {
					return errors.Join(pay(ctx, tx), fail())
				})
			}()
			require.ErrorIs(t, <-ended, failure, name)
			require.Zero(t, b.balance(t), name)
			b.clean(t)
		}
	})

	t.Run("the lock is lost", func(t *testing.T) {
		err := b.locks.DoTx(t.Context(), b.db, "account", func(ctx context.Context, tx *sql.Tx) error {
			g, _ := mutex.FromContext(ctx, "account")
			exec(t, b.db, "UPDATE lease.Leases SET OwnerInstanceId = N'another' WHERE LeaseName = N'account'")
			require.NoError(t, g.Err(), "the client has not noticed the loss yet")
			return pay(ctx, tx)
		})
		require.ErrorIs(t, err, mutex.ErrLost)
		require.Zero(t, b.balance(t))
		exec(t, b.db, "DELETE FROM lease.Leases")
		b.clean(t)
	})

	t.Run("the context ends", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		err := b.locks.DoTx(ctx, b.db, "account", func(ctx context.Context, tx *sql.Tx) error {
			defer cancel()
			return pay(ctx, tx)
		})
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "its context ended", "the error says more than the function's nil")
		require.Zero(t, b.balance(t))
		b.clean(t)
	})

	t.Run("the function ends the transaction itself", func(t *testing.T) {
		err := b.locks.DoTx(t.Context(), b.db, "account", func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() })
		require.ErrorIs(t, err, mutex.ErrInvalid)
		require.ErrorContains(t, err, "ended")
		b.clean(t)
	})
}

func TestDoTxWhenTheCommitFails(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	commit := tds.Match{App: "work", Op: tds.OpCommit}
	t.Run("the response to the commit is lost", func(t *testing.T) {
		for _, place := range []tds.Place{tds.AtRequest, tds.AtReply} { // before and after the commit is executed
			cut := b.sim.Wire.Inject(tds.Fault{Match: commit, Place: place, Effect: tds.Close(tds.RST), Times: 1})
			err := b.locks.DoTx(t.Context(), b.db, "account", pay)
			require.ErrorIs(t, err, mutex.ErrUnclear)
			require.Equal(t, 1, cut.Count())
			require.Equal(t, place == tds.AtReply, b.balance(t) == 7)
			b.clean(t)
		}
	})

	t.Run("the server refuses the commit", func(t *testing.T) {
		refuse := b.sim.Wire.Inject(tds.Fault{Match: commit, Place: tds.AtRequest, Times: 1, Effect: tds.Fail(tds.Message{Number: 3930, Class: 16, Text: "no"})})
		err := b.locks.DoTx(t.Context(), b.db, "account", pay)
		require.ErrorContains(t, err, "commit: mssql: no")
		require.NotErrorIs(t, err, mutex.ErrUnavailable)
		require.Equal(t, 1, refuse.Count())
		require.Zero(t, b.balance(t))
		b.clean(t)
	})

	t.Run("a response to the commit that is no known refusal is unclear", func(t *testing.T) {
		b.sim.Wire.Inject(tds.Fault{Match: commit, Place: tds.AtRequest, Times: 1, Effect: tds.Fail(tds.Message{Number: 40197, Class: 16, Text: "failing over"})})
		require.ErrorIs(t, b.locks.DoTx(t.Context(), b.db, "account", pay), mutex.ErrUnclear)
		b.clean(t)
	})

	t.Run("a slow commit is not canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		slow := b.sim.Wire.Inject(tds.Fault{Match: commit, Place: tds.AtRequest, Effect: tds.Silence(), Times: 1})
		go func() {
			_ = slow.Reached(t.Context(), 1)
			cancel()
			time.Sleep(100 * time.Millisecond) // a cancellation would come in this time
			slow.Off()
		}()
		require.NoError(t, b.locks.DoTx(ctx, b.db, "account", pay))
		require.Equal(t, 7, b.balance(t))
		b.clean(t)
	})

	t.Run("an earlier statement was a deadlock victim", func(t *testing.T) {
		b.sim.Node.Fail(engine.BeforeStatement, engine.Match{Contains: "INSERT INTO Accounts"}, 1, sqlerr.Deadlock(51))
		err := b.locks.DoTx(t.Context(), b.db, "account", func(ctx context.Context, tx *sql.Tx) error {
			_ = pay(ctx, tx) // the function ignores the error
			return nil
		})
		require.Error(t, err)
		require.Zero(t, b.balance(t))
	})

	t.Run("bad input", func(t *testing.T) {
		require.ErrorIs(t, b.locks.DoTx(t.Context(), nil, "account", pay), mutex.ErrInvalid)
		require.ErrorIs(t, b.locks.DoTx(t.Context(), b.db, "account", nil), mutex.ErrInvalid)
		require.ErrorIs(t, client(t, struct{ store.Store }{b.store}, mutex.Config{}).DoTx(t.Context(), b.db, "account", pay), mutex.ErrMisconfigured)

		g, err := b.locks.Lock(t.Context(), "account")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
		tx := begin(t, b.db, sql.LevelReadCommitted)
		defer tx.Rollback()
		err = g.Fence(t.Context(), tx)
		require.ErrorIs(t, err, mutex.ErrInvalid)
		require.ErrorIs(t, err, mutex.ErrUnlocked)
	})
}

// TestDoTxWithOpenRows checks a function that does not close the rows of its last query. The driver then waits forever,
// with a mutex held, so this test runs in real time.
func TestDoTxWithOpenRows(t *testing.T) {
	pace.Long(t) // it waits for 13 s
	t.Parallel()
	sim := server(t)
	s, db := ready(t, sim), database(t, sim)
	locks := client(t, s, mutex.Config{})
	exec(t, db, "CREATE TABLE Accounts (Balance INT NOT NULL)")
	for range 20 {
		exec(t, db, "INSERT INTO Accounts (Balance) VALUES (1)")
	}
	err := locks.DoTx(t.Context(), db, "account", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.QueryContext(ctx, "SELECT Balance FROM Accounts") //nolint:sqlclosecheck,rowserrcheck // the mistake
		return err
	})
	require.ErrorIs(t, err, mutex.ErrUnavailable)
	require.NotErrorIs(t, err, mutex.ErrUnclear)
	require.ErrorContains(t, err, "still open")
	require.ErrorContains(t, err, "restart this process")
	g, err := locks.TryLock(t.Context(), "account")
	require.NoError(t, err, "the lost transaction does not lock the row of the lease")
	require.NoError(t, g.Unlock())
}

// The driver returns from a rollback immediately if its context is canceled. If DoTx did not wait, the connection would
// go back to the pool with its transaction still open.
func TestDoTxWaitsForTheRollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		s, db := ready(t, sim), database(t, sim)
		db.SetMaxOpenConns(1)
		locks := client(t, s, mutex.Config{})
		sim.Wire.Inject(tds.Fault{Match: tds.Match{Op: tds.OpRollback}, Place: tds.AtReply, Effect: tds.Delay(time.Second)})
		failure := errors.New("no money")
		err := locks.DoTx(t.Context(), db, "account", func(context.Context, *sql.Tx) error { return failure })
		require.ErrorIs(t, err, failure)
		logins := sim.Wire.Stats().Logins
		exec(t, db, "CREATE TABLE Accounts (Balance INT NOT NULL)")
		require.Equal(t, logins, sim.Wire.Stats().Logins, "the connection is used again")
	})
}
