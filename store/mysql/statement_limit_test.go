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

// limited opens a store whose statements the server ends before they reach a lock timeout. MySQL does not limit writes, so
// the lock timeouts are raised only on MariaDB.
func (h *home) limited(address string) *mysql.Store {
	settings := "SET max_execution_time = 900;"
	if mysqltest.MariaDB() {
		settings = "SET max_statement_time = 1, innodb_lock_wait_timeout = 600, lock_wait_timeout = 600;"
	}
	return h.closing(mysql.OpenRewriting(address, mysql.Config{}, func(text string) string { return settings + text }))
}

func TestLockedRowIsNamedDespiteAStatementLimit(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	s := h.limited(h.url())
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
	h.grant(h.open(), "job") // on a busy machine, a commit could exceed the limit
}

func TestLockedTableIsNamedDespiteAStatementLimit(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	user, address := h.user("")
	h.ask("REVOKE SELECT, INSERT, DELETE ON leasehold_leases_tokens FROM " + user)
	s, reader := h.limited(h.url()), h.limited(address)
	h.hold("LOCK TABLES leasehold_leases WRITE")

	_, err := s.Acquire(t.Context(), claim("job"))
	assert.ErrorContains(t, err, "the table is blocked")
	assert.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), "the table is blocked")
	assert.ErrorContains(t, reader.CheckBlocked(t.Context(), "job"), "the table is blocked")
}

func TestSlowStatementBlamesNoSession(t *testing.T) {
	pace.Long(t)
	h := newHome(t)
	if !mysqltest.MariaDB() {
		t.Skip("MySQL does not limit writes")
	}

	// The grant, the probe for a table lock and the scan for locked rows are slow, but wait for nobody.
	h.ask("CREATE TRIGGER slow BEFORE INSERT ON leasehold_leases_tokens FOR EACH ROW DO SLEEP(600)")
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		if strings.Contains(text, "l.name <> @name") {
			text = "SELECT SLEEP(600) INTO @slept;" + text
		}
		return "SET max_statement_time = 1;" + text
	}))

	_, err := s.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	assert.ErrorContains(t, err, "1969")
	assert.NotContains(t, err.Error(), "blocked")
	assert.Contains(t, s.DiagnoseTransactions(t.Context()).Found, "1969")
}
