package mysql_test

import (
	"database/sql"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestSituations(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t) // some locks and counters are the whole server's
	if mysqltest.MariaDB() {
		_, err := server.Ask(t.Context(), "INSTALL SONAME 'metadata_lock_info'")
		require.NoError(t, err)
	}
	table := func(statements string) situations.Block {
		return situations.Block{Statements: statements, Table: true, Remedy: "--single-transaction"}
	}
	blocks := map[string]situations.Block{"a dump": table("LOCK TABLES leasehold_leases READ LOCAL, leasehold_leases_tokens READ LOCAL")}
	if pace.Full() {
		maps.Copy(blocks, map[string]situations.Block{
			"a row":     {Statements: "BEGIN; SELECT 1 FROM leasehold_leases WHERE name = 'job' LOCK IN SHARE MODE", Remedy: "roll it back"},
			"a restore": table("LOCK TABLES leasehold_leases WRITE"), "a snapshot": table("FLUSH TABLES WITH READ LOCK"),
		})
		if mysqltest.MariaDB() {
			blocks["mariadb-backup"] = table("BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT")
		}
	}
	situations.Test(t, situations.Server{Blocks: blocks, Run: func(t *testing.T, name string, f func(*testing.T, situations.Site)) {
		t.Run(name, func(t *testing.T) { f(t, homeOn(t, server).site()) })
	}})
}

func TestFleet(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	newFleet(t).Test(t, situations.Pool{})
}

func TestRecovery(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	for _, cell := range situations.Selection() {
		if cell.Pool.Borrowed {
			continue // this store always has its own pool
		}
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			newFleet(t).Recover(t, cell)
		})
	}
}

func newFleet(t *testing.T) situations.Fleet {
	server := mysqltest.Start(t, "--max-connections=151")
	h := homeOn(t, server)
	user, address := h.user("")
	h.ask("CREATE TABLE pay (id INT); CREATE USER app; GRANT INSERT ON pay TO app")
	app, err := sql.Open("mysql", fmt.Sprintf("app@tcp(%s)/%s", server.Address(), h.ask("SELECT DATABASE()")))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, app.Close()) })
	app.SetMaxIdleConns(0)
	network := situations.StartProxy(t, server.Address())
	remote := strings.Replace(address, server.Address(), network.Address(), 1)
	return situations.Fleet{
		Open: func(pool situations.Pool) situations.Store {
			return h.openAt(remote, mysql.Config{MaxConns: pool.MaxConns})
		},
		Proxy:     network,
		DB:        h.db(),
		KeepAlive: dial.DeadAfter,
		Sessions: func() int {
			return len(strings.Fields(h.ask("SELECT id FROM information_schema.processlist WHERE user = '" + user + "'")))
		},
		Bystander: func() error {
			_, err := app.ExecContext(t.Context(), "INSERT INTO pay VALUES (1)")
			return err
		},
		StallCommits: func() func() {
			backup := h.db()
			_, err := backup.ExecContext(t.Context(), "FLUSH TABLES WITH READ LOCK")
			require.NoError(t, err)
			return func() { require.NoError(t, backup.Close()) }
		},
		Restart: func() {
			require.NoError(t, server.Stop())
			require.NoError(t, server.Up())
		},
	}
}

func (h *home) site() situations.Site {
	user, address := h.user("")
	h.ask("GRANT PROCESS ON *.* TO " + user + "; GRANT SELECT ON performance_schema.* TO " + user)
	count := func(question string) (n int) {
		for number := range strings.FieldsSeq(h.ask(question)) {
			more, err := strconv.Atoi(number)
			require.NoError(h, err)
			n += more
		}
		return n
	}
	status := "performance_schema.global_status"
	if mysqltest.MariaDB() {
		status = "information_schema.global_status"
	}
	return situations.Site{
		Open: func() situations.Store { return h.openAt(address, mysql.Config{}) },
		OpenRemote: func() (situations.Store, situations.Network) {
			remote, network := situations.Proxy(h.T, h.server.Address())
			return mysql.KeepSurplus(h.openAt(strings.Replace(address, h.server.Address(), remote, 1), mysql.Config{})), network
		},
		OpenIdle: func(maxIdle time.Duration) situations.Store {
			s := h.openAt(address, mysql.Config{})
			s.SetMaxIdle(maxIdle)
			return s
		},
		OpenUnknownUser: func() situations.Store {
			return h.openAt(strings.Replace(address, user+"@", "unknown:S3cret@", 1), mysql.Config{})
		},
		Settle: func(s situations.Store) { s.(*mysql.Store).Settle() },
		Backdate: func(name string, by time.Duration) {
			h.ask(fmt.Sprintf("UPDATE leasehold_leases SET acquired = acquired - INTERVAL %.0f SECOND, expires = expires - INTERVAL %.0[1]f SECOND WHERE name = '%s'", by.Seconds(), name))
		},
		Connections: func() int {
			return count("SELECT COUNT(*) FROM information_schema.processlist WHERE user = '" + user + "'")
		},
		Cut: func() int {
			return count("SELECT variable_value FROM " + status + " WHERE variable_name IN ('Aborted_clients', 'Aborted_connects')")
		},
		Bystander: h.bystander,
		Hold:      func(statements string) string { return h.hold(strings.Split(statements, ";")...) },
	}
}

// hold runs statements in a session that lasts until the end of the test. It returns the statement that would end it.
func (h *home) hold(statements ...string) (kill string) {
	h.Helper()
	conn, err := h.db().Conn(h.Context())
	require.NoError(h, err)
	h.Cleanup(func() { _ = conn.Close() })
	var id int
	require.NoError(h, conn.QueryRowContext(h.Context(), "SELECT CONNECTION_ID()").Scan(&id))
	for _, s := range statements {
		_, err := conn.ExecContext(h.Context(), s)
		require.NoError(h, err, s)
	}
	return fmt.Sprint("KILL ", id)
}

func (h *home) bystander() (kill string) {
	return h.hold("CREATE TABLE pay (id INT PRIMARY KEY)", "BEGIN", "INSERT INTO pay VALUES (1)", "UPDATE pay SET id = 2")
}

func TestLockedRowAsksForThePrivilegeThatNamesItsSession(t *testing.T) {
	pace.Long(t) // it waits for two lock timeouts
	h := newHome(t)
	user, address := h.user("")
	s := h.openAt(address, mysql.Config{})
	h.grant(s, "job")
	kill := h.hold("BEGIN", "SELECT * FROM leasehold_leases WHERE name = 'job' FOR UPDATE")
	require.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "KILL ID; to name the session, leasehold needs the PROCESS privilege")

	h.ask("GRANT PROCESS ON *.* TO " + user)
	s = h.openAt(address, mysql.Config{}) // only a new session gets a global privilege
	err := s.CheckBlocked(t.Context(), "job")
	require.ErrorContains(t, err, "session "+strings.TrimPrefix(kill, "KILL ")+" ")
	require.NotContains(t, err.Error(), "PROCESS")
}

func TestLockedTableAsksForThePrivilegeThatNamesItsSession(t *testing.T) {
	pace.Long(t) // it waits for a lock timeout
	h := newHome(t)
	_, address := h.user("")
	s := h.openAt(address, mysql.Config{})
	h.hold("LOCK TABLES leasehold_leases READ")
	require.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "KILL ID; to name the session, leasehold needs the PROCESS privilege")
}

// The shared MariaDB has no plugin that shows metadata locks, and a plain user of MySQL must not see them.
func TestLockedTableBlamesNoSessionIfItsHolderIsHidden(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	h.ask("GRANT PROCESS ON *.* TO " + user)
	s := h.openAt(address, mysql.Config{MaxConns: 3})
	held, _ := h.grant(s, "held")
	h.bystander()
	h.hold("LOCK TABLES leasehold_leases_tokens READ, leasehold_leases READ")
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, call := range []func() error{
		func() error { _, err := s.Acquire(t.Context(), claim("job")); return err },
		func() error { return one(s.Renew(t.Context(), []store.Claim{held})) },
		func() error { return one(s.Release(t.Context(), []store.Claim{held})) },
	} {
		calls.Go(func() {
			err := call()
			assert.ErrorContains(t, err, "--single-transaction")
			assert.NotRegexp(t, `KILL \d|innodb_trx`, err)
		})
	}
}

func TestChangeOfTheTableThatWaitsBehindADumpIsNamed(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	if mysqltest.MariaDB() {
		h.ask("INSTALL SONAME 'metadata_lock_info'")
	}
	dump := h.begin("SELECT COUNT(*) FROM leasehold_leases") // as with --single-transaction
	s := h.open()
	h.grant(s, "before")
	db := h.db()
	altered := later(func() error {
		_, err := db.ExecContext(t.Context(), "ALTER TABLE leasehold_leases ADD note INT")
		return err
	})
	const waiting = "FROM information_schema.processlist WHERE info LIKE 'ALTER%' AND state = 'Waiting for table metadata lock'"
	h.await("SELECT COUNT(*) " + waiting)
	_, err := s.Acquire(t.Context(), claim("job"))
	require.Regexp(t, "the table is blocked.*KILL "+h.ask("SELECT id "+waiting)+"$", err)
	require.NoError(t, dump.Commit())
	require.NoError(t, <-altered)
}

func TestDiagnoseWarnsOfAQuota(t *testing.T) {
	h := newHome(t)
	user, address := h.user("S3cret")
	address = strings.Replace(address, "@", ":S3cret@", 1)
	h.ask("ALTER USER " + user + " WITH MAX_USER_CONNECTIONS 20")
	require.NotContains(t, fmt.Sprint(h.openAt(address, mysql.Config{}).Diagnose(t.Context())), "quota")
	h.ask("ALTER USER " + user + " WITH MAX_QUERIES_PER_HOUR 18000 MAX_UPDATES_PER_HOUR 900")
	f := finding(t, h.openAt(address, mysql.Config{}), "quota")
	require.Equal(t, "this account has MAX_QUERIES_PER_HOUR 18000, MAX_UPDATES_PER_HOUR 900", f.Found)
	require.False(t, f.Problem)
}
