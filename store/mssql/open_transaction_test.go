package mssql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"math"
	"sync/atomic"
	"testing"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// spoiler is an application's connector. Its first sessions arrive with an open transaction.
type spoiler struct {
	*mssqldb.Connector
	spoiled int64
	logins  atomic.Int64
}

func (s *spoiler) Connect(ctx context.Context) (driver.Conn, error) {
	c := *s.Connector
	login := s.logins.Add(1)
	if login > s.spoiled {
		return c.Connect(ctx)
	}

	c.SessionInitSQL = "BEGIN TRANSACTION;"
	conn, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return neverReset{conn.(*mssqldb.Conn)}, nil
}

// neverReset keeps its transaction when the pool reuses it, as a session of Babelfish 4.3 does.
type neverReset struct{ *mssqldb.Conn }

func (neverReset) ResetSession(context.Context) error { return nil }

const idleSessions = 3

// borrow returns a store on a pool with a few idle sessions.
func (s *spoiler) borrow(t *testing.T, cfg mssql.Config) *mssql.Store {
	t.Helper()
	db := sql.OpenDB(s)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	db.SetMaxIdleConns(idleSessions)
	for range idleSessions {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
	}

	st, err := mssql.New(db, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	return st
}

func TestOpenTransactionInABorrowedSession(t *testing.T) {
	t.Parallel()
	sim := server(t)
	connector, err := mssqldb.NewConnector(sim.DSN())
	require.NoError(t, err)
	connector.Dialer = &mssql.Network
	openTransactionCases(t, connector, ready(t, sim), mssql.Config{})

	t.Run("the table is created", func(t *testing.T) {
		cfg := mssql.Config{Table: "Created"}
		require.NoError(t, (&spoiler{Connector: connector, spoiled: idleSessions}).borrow(t, cfg).EnsureSchema(t.Context()))
		grant(t, (&spoiler{Connector: connector}).borrow(t, cfg), claim("job", time.Hour))
	})
	t.Run("no permission is granted", func(t *testing.T) {
		st := (&spoiler{Connector: connector, spoiled: math.MaxInt64}).borrow(t, mssql.Config{})
		assert.ErrorContains(t, st.Grant(t.Context(), "app"), "open transaction")
	})
	t.Run("the error says what a test can use", func(t *testing.T) {
		st := (&spoiler{Connector: connector, spoiled: math.MaxInt64}).borrow(t, mssql.Config{})
		_, err := st.Acquire(t.Context(), claim("job", time.Hour))
		assert.ErrorContains(t, err, "mutextest")
	})
	t.Run("calls that share a statement share its logins", func(t *testing.T) {
		app := &spoiler{Connector: connector, spoiled: math.MaxInt64}
		_, err := app.borrow(t, mssql.Config{}).Renew(t.Context(), []store.Claim{claim("a", time.Hour), claim("b", time.Hour)})
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.EqualValues(t, idleSessions+1, app.logins.Load())
	})
}

// openTransactionCases makes each kind of write through an application's pool. witness has its own connections to the table.
func openTransactionCases(t *testing.T, connector *mssqldb.Connector, witness *mssql.Store, cfg mssql.Config) {
	ctx := t.Context()
	successor := func(held store.Claim) store.Claim {
		next := claim(held.Name, time.Hour)
		next.Predecessor = held.Owner
		return next
	}
	only := func(results []store.Result, err error) error {
		if err != nil {
			return err
		}
		return results[0].Err
	}
	acquire := func(s *mssql.Store, c store.Claim) error {
		_, err := s.Acquire(ctx, c)
		return err
	}

	for name, write := range map[string]func(s *mssql.Store, held store.Claim) error{
		"grant":   func(s *mssql.Store, held store.Claim) error { return acquire(s, claim(held.Name+"/new", time.Hour)) },
		"handoff": func(s *mssql.Store, held store.Claim) error { return acquire(s, successor(held)) },
		"renewal": func(s *mssql.Store, held store.Claim) error { return only(s.Renew(ctx, []store.Claim{held})) },
		"release": func(s *mssql.Store, held store.Claim) error { return only(s.Release(ctx, []store.Claim{held})) },
		"break": func(s *mssql.Store, held store.Claim) error {
			_, err := s.Break(ctx, held.Name, held.Owner)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			held := claim(name, time.Minute)
			grant(t, witness, held)
			held.TTL = time.Hour
			committed := func() (rows []string) {
				for row, err := range witness.List(ctx, name) {
					require.NoError(t, err)
					rows = append(rows, row.Owner+row.Expires.String())
				}
				return rows
			}
			before := committed()

			err := write((&spoiler{Connector: connector, spoiled: math.MaxInt64}).borrow(t, cfg), held)
			require.ErrorIs(t, err, store.ErrMisconfigured)
			require.ErrorContains(t, err, "sessions arrive with an open transaction")
			require.Equal(t, before, committed())

			require.NoError(t, write((&spoiler{Connector: connector, spoiled: idleSessions}).borrow(t, cfg), held))
			assert.NotEqual(t, before, committed())
		})
	}
}

func TestNestedTransaction(t *testing.T) {
	t.Parallel()
	sim := server(t)
	nestedCases(t, ready(t, sim), database(t, sim))
}

// nestedCases checks that the result of DoTx agrees with the table, whatever its function does to @@TRANCOUNT.
func nestedCases(t *testing.T, s *mssql.Store, db *sql.DB, harmless ...string) {
	ctx := t.Context()
	db.SetMaxOpenConns(1)
	locks := client(t, s, mutex.Config{})
	table := "Payments" + rand.Text()
	exec(t, db, "CREATE TABLE "+table+" (Cents INT NOT NULL)")
	defer exec(t, db, "DROP TABLE "+table)

	payAfter := func(statement string) error {
		return locks.DoTx(ctx, db, "account", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, statement+"; INSERT INTO "+table+" (Cents) VALUES (1)")
			return err
		})
	}
	ask := func(query string) (n int) {
		require.NoError(t, db.QueryRowContext(ctx, query).Scan(&n))
		return n
	}

	err := payAfter("BEGIN TRANSACTION")
	require.ErrorIs(t, err, store.ErrInvalid)
	require.ErrorContains(t, err, "it is nested")
	require.Zero(t, ask("SELECT @@TRANCOUNT"))

	harmless = append(harmless, "BEGIN TRANSACTION; COMMIT TRANSACTION")
	for _, statement := range harmless {
		require.NoError(t, payAfter(statement), statement)
	}
	assert.Equal(t, len(harmless), ask("SELECT COUNT(*) FROM "+table))
}

func (r realServer) testOpenTransactions(t *testing.T) {
	cfg := mssql.Config{Schema: "leasehold_test", Table: "Open" + rand.Text()}
	witness, err := mssql.Open(r.dsn, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, witness.Close()) })
	require.NoError(t, witness.EnsureSchema(t.Context()))
	t.Cleanup(func() { exec(t, r.db, "DROP TABLE leasehold_test."+cfg.Table) })
	connector, err := mssqldb.NewConnector(r.dsn)
	require.NoError(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()

	nestedCases(t, witness, db, "SAVE TRANSACTION kept", "SAVE TRANSACTION undone; ROLLBACK TRANSACTION undone")
	openTransactionCases(t, connector, witness, cfg)
}
