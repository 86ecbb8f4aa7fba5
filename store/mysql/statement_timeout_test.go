package mysql_test

import (
	"strings"
	"testing"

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

	_, err := s.Acquire(t.Context(), claim("job"))
	assert.ErrorContains(t, err, "the table is blocked")
	assert.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "the table is blocked")
	assert.ErrorContains(t, reader.CheckBlocked(t.Context(), "job"), "the table is blocked")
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
