package mssql_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/isolation"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/storetest"
)

// dsnVar names a real server. TESTING.md says how to start one.
const dsnVar = "LEASEHOLD_MSSQL_DSN"

// TestRealServer runs the tests that also work on a real server. If the server does not respond, only this test fails.
func TestRealServer(t *testing.T) {
	dsn := os.Getenv(dsnVar)
	if dsn == "" {
		t.Skip("no real server: " + dsnVar + " is not set")
	}
	db, err := sql.Open("sqlserver", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	require.NoError(t, db.PingContext(ctx), "%s is set, and the server does not respond", dsnVar)

	babelfish, azure := property(t, db, "Babelfish") == "1", property(t, db, "EngineEdition") == azureSQL
	r := realServer{db: db, dsn: dsn, babelfish: babelfish, azure: azure}

	t.Run("scripts", func(t *testing.T) {
		scripts(t, func(t *testing.T, file, golden string) {
			if babelfish && strings.Contains(file, "errors") {
				t.Skip("Babelfish has other numbers")
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			assert.Equal(t, string(want), transcript(t, db, file))
		})
	})

	t.Run("a wrong database is named as the cause", func(t *testing.T) {
		s, err := mssql.Open(inDatabase(t, dsn, "leasehold_missing"), mssql.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		_, err = s.Get(t.Context(), "job")
		require.ErrorContains(t, err, "check its name")
	})

	t.Run("neighbors", r.testNeighbors)

	t.Run("fence", func(t *testing.T) {
		s := onNewTable(t, db, dsn, mssql.Config{})
		fenceCases(t, s, db, time.Sleep)

		tx := begin(t, db, sql.LevelReadCommitted)
		defer tx.Rollback()
		options := func() (n int) {
			require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT @@OPTIONS").Scan(&n))
			return n
		}
		before := options()
		require.NoError(t, s.Fence(t.Context(), tx, grant(t, s, claim("settings", time.Minute))))
		require.Equal(t, before, options(), "the session's settings are the application's")
	})

	t.Run("a fence skips no row under SET ROWCOUNT", func(t *testing.T) {
		s := onNewTable(t, db, dsn, mssql.Config{})
		grants := []store.Lease{grant(t, s, claim("held", time.Minute)), {Name: "missing", Owner: "web/1"}}
		tx := begin(t, db, sql.LevelReadCommitted)
		defer tx.Rollback()
		_, err := tx.ExecContext(t.Context(), "SET ROWCOUNT 1") // the pool resets the session
		require.NoError(t, err)
		require.ErrorIs(t, dialect.Of(s).FenceAll(t.Context(), tx, grants), dialect.ErrNotAll)
	})

	t.Run("a batch of renewals meets a fence", r.testRenewalsMeetAFence)

	t.Run("a frozen fence is reported", r.testFrozenFence)

	t.Run("ways to connect", func(t *testing.T) {
		for _, w := range waysToConnect(nil) {
			t.Run(w.name, func(t *testing.T) {
				if err := probe(t.Context(), w.pool(t, dsn), 30*time.Second); err != nil {
					t.Skip("the driver cannot connect in this way:", err)
				}
				w.check(t, db, dsn)
			})
		}
	})

	t.Run("fence at each isolation level", func(t *testing.T) {
		levels := isolation.Standard
		if babelfish { // it refuses the two strictest levels by default
			levels = []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted}
		}
		own, err := sql.Open("sqlserver", dsn) // a session keeps its level, so the other tests must not get these
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, own.Close()) })
		ledger := "Ledger" + rand.Text()
		isolation.Run(t, isolation.Database{Store: onNewTable(t, db, dsn, mssql.Config{}), DB: own, Table: ledger}, levels...)
	})

	t.Run("batched statements", func(t *testing.T) {
		link, over := linkTo(t, dsn)
		s := onNewTable(t, db, over, mssql.Config{})
		batchedCases(t, s, func(calls func()) int {
			before := link.RoundTrips()
			calls()
			return link.RoundTrips() - before
		})
		repeatedCases(t, s, db)
		assert.Equal(t, babelfish, mssql.Prepared(t.Context(), s))
	})

	t.Run("diagnosis, with the permissions of Grants only", r.testDiagnosis)

	t.Run("a borrowed session keeps its settings", r.testBorrowedSession)

	t.Run("no success is reported from an open transaction", r.testOpenTransactions)

	t.Run("job records are batched", r.testRecords)

	t.Run("plans", r.testPlans)

	t.Run("a lost race", func(t *testing.T) {
		s := onNewTable(t, db, dsn, mssql.Config{MaxConns: 1})
		loseRaces(t, s)
		assert.Equal(t, babelfish, mssql.Prepared(t.Context(), s))
	})

	t.Run("contended names", r.testContendedNames)

	t.Run("conformance, with the permissions of Grants only", r.testConformance)
}

// realServer is the server that [dsnVar] names.
type realServer struct {
	db               *sql.DB
	dsn              string
	babelfish, azure bool
}

func (r realServer) testDiagnosis(t *testing.T) {
	user := "app " + store.NewOwner("diagnosis")
	address, drops := login(t, r.db, r.dsn, user, appPassword)
	cfg := mssql.Config{Schema: "leasehold_test", Table: "Diagnosis" + rand.Text()}
	table := "leasehold_test." + cfg.Table
	schema, err := mssql.Schema(cfg)
	require.NoError(t, err)
	grants, err := mssql.Grants(cfg, user)
	require.NoError(t, err)
	exec(t, r.db, schema)
	t.Cleanup(func() { remove(t, r.db, append([]string{"DROP TABLE " + table}, drops...)) })
	exec(t, r.db, grants)
	s, err := mssql.Open(address, cfg)
	require.NoError(t, err)
	defer s.Close()
	for _, f := range s.Diagnose(t.Context()) {
		t.Log(f)
		assert.False(t, f.Problem, "%+v", f)
	}
	exec(t, r.db, "ALTER TABLE "+table+" ADD CONSTRAINT refuses_all CHECK (LeaseName = N'')")
	assert.Contains(t, fmt.Sprint(s.Diagnose(t.Context())), "refuses_all")
	exec(t, r.db, "ALTER TABLE "+table+" DROP CONSTRAINT refuses_all")
	exec(t, r.db, "CREATE TRIGGER "+table+"Refuses ON "+table+" AFTER INSERT AS BEGIN THROW 50001, 'not today', 1; END")
	assert.Contains(t, fmt.Sprint(s.Diagnose(t.Context())), "not today")
}

func (r realServer) testRecords(t *testing.T) {
	const n = 200
	link, over := linkTo(t, r.dsn)
	s := onNewTable(t, r.db, over, mssql.Config{})
	for _, metadata := range []string{`{"state":"running"}`, ` \1 \& 東京 ` + strings.Repeat(`\"`, 500) + " "} {
		before := link.RoundTrips()
		atOnce(n, func(i int) {
			row, err := s.Acquire(t.Context(), store.Claim{Name: fmt.Sprint(store.Records, i), Owner: "web/1", TTL: time.Hour, Metadata: metadata, Record: true})
			assert.NoError(t, err)
			assert.Equal(t, metadata, row.Metadata)
		})
		t.Log(link.RoundTrips()-before, "round trips")
		assert.Less(t, link.RoundTrips()-before, n)
	}
}

// testNeighbors shares the table with other programs, both with and without READ_COMMITTED_SNAPSHOT.
func (r realServer) testNeighbors(t *testing.T) {
	if r.babelfish || r.azure { // both read row versions, unless the operator of an Azure database has turned that off
		realNeighbors(t, r.dsn)
		return
	}
	t.Run("the database of the address", func(t *testing.T) { realNeighbors(t, r.dsn) }) // it may have optimized locking
	exec(t, r.db, "IF DB_ID(N'leasehold_test') IS NULL CREATE DATABASE leasehold_test")
	for name, rcsi := range map[string]string{"locking": "OFF", "row versions (RCSI)": "ON"} {
		t.Run(name, func(t *testing.T) {
			exec(t, r.db, "ALTER DATABASE leasehold_test SET READ_COMMITTED_SNAPSHOT "+rcsi+" WITH ROLLBACK IMMEDIATE")
			realNeighbors(t, inDatabase(t, r.dsn, "leasehold_test"))
		})
	}
}

// testPlans checks that every statement finds its rows by the primary key.
func (r realServer) testPlans(t *testing.T) {
	p := plannerOfSQLServer
	if r.babelfish {
		p = plannerOfBabelfish
	}
	t.Run("with its own sessions", func(t *testing.T) {
		realPlans(t, r.db, r.dsn, p, func(dsn string, cfg mssql.Config) (*mssql.Store, func()) {
			cfg.MaxConns = 4 // a new session costs Babelfish seconds
			s, err := mssql.Open(dsn, cfg)
			require.NoError(t, err)
			return s, func() { require.NoError(t, s.Close()) }
		})
	})
	t.Run("in the application's pool", func(t *testing.T) {
		realPlans(t, r.db, r.dsn, p, func(dsn string, cfg mssql.Config) (*mssql.Store, func()) {
			app, err := sql.Open("sqlserver", dsn)
			require.NoError(t, err)
			app.SetMaxOpenConns(1)
			s, err := mssql.New(app, cfg)
			require.NoError(t, err)
			return s, func() {
				if r.babelfish {
					var scans string
					require.NoError(t, app.QueryRow("SELECT current_setting('enable_seqscan')").Scan(&scans))
					assert.Equal(t, "on", scans, "the application's plans are not limited")
				}
				require.NoError(t, s.Close())
				require.NoError(t, app.Close())
			}
		})
	})
}

// testContendedNames checks the statements for waiting claims.
func (r realServer) testContendedNames(t *testing.T) {
	s := &site{db: r.db, cfg: mssql.Config{Schema: "leasehold_test", Table: fmt.Sprint("Contended ", time.Now().UnixNano())}, rangeLocks: true}
	t.Cleanup(func() { exec(t, r.db, s.sql("DROP TABLE {table}")) })
	open := func() *mssql.Store {
		st, err := mssql.Open(r.dsn, s.cfg)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, st.Close()) })
		require.NoError(t, st.EnsureSchema(t.Context()))
		return st
	}
	t.Run("batched statements", func(t *testing.T) {
		st := open()
		for range 3 { // on a cold server, next-waiter rows expire between the steps
			contendedCases(t, st)
		}
	})
	t.Run("a .NET client gets a busy name", func(t *testing.T) { s.dotnetWaits(t, open, 20) })
}

// testConformance runs the conformance suite as a login that has only the permissions of Grants.
func (r realServer) testConformance(t *testing.T) {
	user := "app " + store.NewOwner("conformance")
	address, drops := login(t, r.db, r.dsn, user, appPassword)
	t.Cleanup(func() { remove(t, r.db, drops) })
	app, err := sql.Open("sqlserver", address) // one pool for all cases: Babelfish takes seconds for the first statements of a connection
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, app.Close()) })
	app.SetMaxIdleConns(20)
	run := time.Now().UnixNano()
	var tables atomic.Int64
	configs := &servers[mssql.Config]{list: map[store.Store]mssql.Config{}}
	another := func(t *testing.T, cfg mssql.Config) *mssql.Store {
		t.Helper()
		s, err := mssql.New(app, cfg)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		configs.put(s, cfg)
		return s
	}
	transaction := func(t *testing.T, _ store.Store) *sql.Tx { return begin(t, app, sql.LevelReadCommitted) }
	storetest.Run(t, storetest.Harness{
		Open: func(t *testing.T) store.Store {
			cfg := mssql.Config{Schema: "leasehold_test", Table: fmt.Sprintf("Run %d case %d", run, tables.Add(1))}
			t.Cleanup(func() { exec(t, r.db, "DROP TABLE [leasehold_test].["+cfg.Table+"]") })
			schema, err := mssql.Schema(cfg)
			require.NoError(t, err)
			exec(t, r.db, schema)
			grants, err := mssql.Grants(cfg, user)
			require.NoError(t, err)
			exec(t, r.db, grants)
			return another(t, cfg)
		},
		Begin: transaction,
		LockRow: func(t *testing.T, st store.Store, name string) func() {
			return lockRow(t, transaction(t, st), "[leasehold_test].["+configs.of(st).Table+"]", name)
		},
		Second:      func(t *testing.T, first store.Store) store.Store { return another(t, configs.of(first)) },
		Granularity: engine.WindowsClockStep,
		Short:       200 * time.Millisecond,
		Slack:       20 * time.Millisecond,
		Rounds:      3,
		PageSize:    500,
		Surveys:     true,
		NoNUL:       r.babelfish,
	})
}

// onNewTable opens a store on a table that is dropped at the end of the test.
func onNewTable(t *testing.T, db *sql.DB, dsn string, cfg mssql.Config) *mssql.Store {
	t.Helper()
	cfg.Schema, cfg.Table = "leasehold_test", fmt.Sprint("Table ", time.Now().UnixNano())
	s, err := mssql.Open(dsn, cfg)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, s.Close())
		exec(t, db, "DROP TABLE [leasehold_test].["+cfg.Table+"]")
	})
	require.NoError(t, s.EnsureSchema(t.Context()))
	return s
}

// inDatabase returns a connection string with another database.
func inDatabase(t *testing.T, dsn, name string) string {
	t.Helper()
	address, err := url.Parse(dsn)
	require.NoError(t, err)
	query := address.Query()
	query.Set("database", name)
	address.RawQuery = query.Encode()
	return address.String()
}

// realNeighbors runs the tests of TestNeighbors in a database of a real server.
func realNeighbors(t *testing.T, dsn string) {
	connect := func(t *testing.T, dsn string, cfg mssql.Config) *mssql.Store {
		t.Helper()
		s, err := mssql.Open(dsn, cfg)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		return s
	}
	pool := func(t *testing.T) *sql.DB {
		t.Helper()
		db, err := sql.Open("sqlserver", dsn)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		return db
	}
	s := &site{
		db: pool(t), cfg: mssql.Config{Schema: "leasehold_test", Table: fmt.Sprint("Neighbors ", time.Now().UnixNano())}, pool: pool, rangeLocks: true,
		open: func(t *testing.T, cfg mssql.Config) *mssql.Store { return connect(t, dsn, cfg) },
	}
	s.hasMerge = property(t, s.db, "Babelfish") != "1"
	leftovers := []string{s.sql("DROP TABLE {table}")}
	t.Cleanup(func() { remove(t, s.db, leftovers) })
	s.login = func(t *testing.T, name, password string) *mssql.Store {
		address, drops := login(t, s.db, dsn, name, password)
		leftovers = append(leftovers, drops...)
		return connect(t, address, s.cfg)
	}
	neighbors(t, s)
}

// azureSQL is the engine edition of Azure SQL Database.
const azureSQL = "5"

// property returns a property of the server.
func property(t *testing.T, db *sql.DB, name string) string {
	t.Helper()
	var value sql.NullString
	require.NoError(t, db.QueryRow("SELECT CAST(SERVERPROPERTY('"+name+"') AS NVARCHAR(128)) WHERE 1 = @p1", 1).Scan(&value))
	return value.String
}

// login creates a login without permissions. It returns the connection string for it, and the statements that remove it.
func login(t *testing.T, db *sql.DB, dsn, name, password string) (string, []string) {
	t.Helper()
	address, err := url.Parse(dsn)
	require.NoError(t, err)
	address.User = url.UserPassword(name, password)
	if property(t, db, "EngineEdition") == azureSQL { // only its master database has logins
		exec(t, db, "CREATE USER ["+name+"] WITH PASSWORD = '"+password+"'")
		return address.String(), []string{"DROP USER [" + name + "]"}
	}
	exec(t, db, "CREATE LOGIN ["+name+"] WITH PASSWORD = '"+password+"'; CREATE USER ["+name+"] FOR LOGIN ["+name+"]")
	return address.String(), []string{"DROP USER [" + name + "]", "DROP LOGIN [" + name + "]"}
}

// remove repeats each statement until it succeeds: a server may notice late that the last session of a login has ended.
func remove(t *testing.T, db *sql.DB, drops []string) {
	t.Helper()
	for _, drop := range drops {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			_, err := db.Exec(drop)
			require.NoError(c, err)
		}, 30*time.Second, 100*time.Millisecond)
	}
}

// linkTo starts a proxy in front of a server, and returns it with the address that leads through it.
func linkTo(t *testing.T, dsn string) (*proxy.Proxy, string) {
	at, err := url.Parse(dsn)
	require.NoError(t, err)
	link, err := proxy.New(net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), "1433")))
	require.NoError(t, err)
	t.Cleanup(link.Close)
	query := at.Query()
	query.Set("hostNameInCertificate", cmp.Or(query.Get("hostNameInCertificate"), at.Hostname()))
	at.Host, at.RawQuery = link.Address(), query.Encode()
	return link, at.String()
}
