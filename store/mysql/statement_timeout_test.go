package mysql_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// shortTimeout returns the settings with which the server ends a statement before it reaches a lock timeout. MySQL's
// statement timeout does not end a write, so the lock timeouts are raised only on MariaDB.
func shortTimeout() string {
	if mysqltest.MariaDB() {
		return "SET max_statement_time = 1, innodb_lock_wait_timeout = 600, lock_wait_timeout = 600;"
	}
	return "SET max_execution_time = 900;"
}

// impatient opens a store whose sessions have the settings of [shortTimeout].
func (h *home) impatient(address string) *mysql.Store {
	settings := shortTimeout()
	return h.closing(mysql.OpenRewriting(address, mysql.Config{}, func(text string) string { return settings + text }))
}

// signalTimeout fails at once with the error of a statement timeout. The store accepts MariaDB's number from any server.
const signalTimeout = "SIGNAL SQLSTATE '70100' SET MYSQL_ERRNO = 1969;"

// awaitsRow reports whether a batch is the query that finds out whether a row stays locked.
func awaitsRow(text string) bool { return strings.HasSuffix(text, "WHERE name = @name FOR UPDATE") }

func TestLockedRowIsNamedDespiteAStatementTimeout(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	s := h.impatient(h.url())
	h.ask("INSERT INTO leasehold_leases VALUES ('job', 'paused/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL)")
	kill := h.hold("BEGIN", "SELECT 1 FROM leasehold_leases WHERE name = 'job' LOCK IN SHARE MODE")
	session := "session " + strings.TrimPrefix(kill, "KILL ") + " "

	_, err := s.Acquire(t.Context(), claim("job"))
	assert.ErrorContains(t, err, session)
	assert.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), session)
	assert.Contains(t, s.DiagnoseTransactions(t.Context()).Found, session)
	assert.NoError(t, s.CheckBlocked(t.Context(), "other"))

	h.ask(kill)
	h.await("SELECT COUNT(*) = 0 FROM information_schema.processlist WHERE id = " + strings.TrimPrefix(kill, "KILL "))
	assert.NoError(t, s.CheckBlocked(t.Context(), "job"))
	h.grant(h.open(), "job") // on a busy machine, a commit could reach the timeout
}

func TestLockedTableIsNamedDespiteAStatementTimeout(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	user, address := h.user("")
	h.ask("REVOKE SELECT, INSERT, DELETE ON leasehold_leases_tokens FROM " + user)
	s, reader := h.impatient(h.url()), h.impatient(address)
	h.hold("LOCK TABLES leasehold_leases WRITE")

	var callers sync.WaitGroup
	for _, name := range []string{"job", "other"} {
		callers.Go(func() {
			_, err := s.Acquire(t.Context(), claim(name))
			assert.ErrorContains(t, err, "the table is blocked")
		})
	}
	callers.Wait()
	assert.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "the table is blocked")
	assert.ErrorContains(t, reader.CheckBlocked(t.Context(), "job"), "the table is blocked")
}

// The transaction ends between the first wait for its row and the second.
func TestShortTransactionIsNoBlockerDespiteAStatementTimeout(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	h.ask("INSERT INTO leasehold_leases VALUES ('job', 'paused/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL)")
	tx := h.lock("job")
	brief, usual := "SET max_execution_time = 10;", "SET max_execution_time = 0;"
	if mysqltest.MariaDB() {
		brief, usual = "SET max_statement_time = 0.01;", "SET max_statement_time = 0;"
	}

	var waits atomic.Int32
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		if !awaitsRow(text) {
			return usual + text
		}
		if waits.Add(1) == 1 {
			return brief + text
		}
		assert.NoError(t, tx.Commit())
		return usual + text
	}))

	began := time.Now()
	err := s.CheckBlocked(t.Context(), "job")
	if err != nil { // on a busy machine, the first wait alone can take that long
		require.GreaterOrEqual(t, time.Since(began), time.Second, "the transaction gets the whole lock timeout: %v", err)
		require.EqualValues(t, 1, waits.Load(), err)
		return
	}
	assert.EqualValues(t, 2, waits.Load(), "the wait is repeated after the statement timeout")
}

func TestStatementTimeoutRollsBackBeforeTheConnectionIsKept(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	var interrupt atomic.Bool
	s := h.closing(mysql.OpenRewriting(address, mysql.Config{MaxConns: 1}, func(text string) string {
		if interrupt.Load() { // the server must not roll back by itself, as it does after a second
			return strings.Replace(text, "\nCOMMIT;", "SET wait_timeout = 600;"+signalTimeout, 1)
		}
		return text
	}))
	held, _ := h.grant(s, "job")
	s.Settle()
	session := "SELECT id FROM information_schema.processlist WHERE user = '" + user + "'"
	before := h.ask(session)

	interrupt.Store(true)
	require.ErrorContains(t, one(s.Release(t.Context(), []store.Claim{held})), "1969")
	interrupt.Store(false)

	assert.Equal(t, "job", h.ask("SELECT name FROM leasehold_leases FOR UPDATE SKIP LOCKED"), "the row is not locked")
	assert.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})), "the next transaction does not commit the release")
	assert.Equal(t, before, h.ask(session))
}

// All grants time out. The first query for a row lock is held back until all other callers have returned.
func TestCallersShareTheSearchForABlockerAfterAStatementTimeout(t *testing.T) {
	h := newHome(t)
	othersReturned := make(chan struct{})
	var probes, queries atomic.Int32
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		if isGrant := strings.Contains(text, "@chosen"); isGrant {
			return signalTimeout
		}
		if probesTable := strings.Contains(text, "WHERE FALSE;"); probesTable {
			probes.Add(1)
		}
		if awaitsRow(text) && queries.Add(1) == 1 {
			<-othersReturned
		}
		return text
	}))
	acquire := func(name string) error {
		_, err := s.Acquire(t.Context(), claim(name))
		return err
	}

	first := later(func() error { return acquire("first") })
	require.Eventually(t, func() bool { return queries.Load() == 1 }, time.Minute, time.Millisecond)
	var others sync.WaitGroup
	for i := range 50 {
		others.Go(func() { assert.ErrorContains(t, acquire(fmt.Sprint("job ", i)), "1969") })
	}
	others.Wait()
	close(othersReturned)
	assert.ErrorContains(t, <-first, "1969")
	assert.EqualValues(t, 1, probes.Load())
	assert.EqualValues(t, 1, queries.Load())

	assert.ErrorContains(t, acquire("later"), "1969")
	assert.EqualValues(t, 2, probes.Load(), "a later caller searches again")
	assert.EqualValues(t, 2, queries.Load())
}

func TestStatementTimeoutCostsNoConnection(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	user, address := h.user("")
	s := mysql.KeepSurplus(h.impatient(address))
	require.NoError(t, s.CheckBlocked(t.Context(), "job"))
	sessions := "SELECT id FROM information_schema.processlist WHERE user = '" + user + "' ORDER BY id"
	first := strings.Fields(h.ask(sessions))[0]

	h.ask("INSERT INTO leasehold_leases VALUES ('job', 'paused/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL)")
	h.lock("job")
	require.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "is blocked")
	assert.Contains(t, strings.Fields(h.ask(sessions)), first)
}

func TestSlowScanBlamesNoSession(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		scansTheTable := strings.Contains(text, "l.name <> @name")
		if scansTheTable {
			return shortTimeout() + "SELECT 1, 1 FROM (SELECT 1 UNION SELECT 2) AS n WHERE SLEEP(600)"
		}
		return text
	}))
	assert.Regexp(t, "Error (1969|3024)", s.DiagnoseTransactions(t.Context()).Found)
}

func TestSlowGrantBlamesNoSession(t *testing.T) {
	pace.Long(t)
	if !mysqltest.MariaDB() {
		t.Skip("MySQL's max_execution_time applies only to SELECT, so it cannot end a slow write")
	}

	// The grant and the probe for a table lock are slow, but wait for nobody.
	h := newHome(t)
	h.ask("CREATE TRIGGER slow BEFORE INSERT ON leasehold_leases_tokens FOR EACH ROW DO SLEEP(600)")
	_, err := h.impatient(h.url()).Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	assert.ErrorContains(t, err, "1969")
	assert.NotContains(t, err.Error(), "blocked")
}
