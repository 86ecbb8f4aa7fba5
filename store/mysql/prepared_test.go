package mysql_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// cycle acquires a name, is refused it, and releases it.
func (h *home) cycle(s *mysql.Store) {
	h.Helper()
	held, _ := h.grant(s, "job")
	_, err := s.Acquire(h.Context(), claim("job"))
	require.ErrorIs(h, err, store.ErrHeld)
	require.NoError(h, one(s.Release(h.Context(), []store.Claim{held})))
}

func TestSessionPreparesTwoStatementsIfTheServerHasRoom(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	if !mysqltest.MariaDB() {
		t.Skip("only MariaDB can prepare a transaction")
	}
	h := homeOn(t, mysqltest.Start(t)) // the limit and the counters are the whole server's
	status := func(name string) string {
		return h.ask("SELECT variable_value FROM information_schema.global_status WHERE variable_name = '" + name + "'")
	}
	s := h.openAt(h.url(), mysql.Config{MaxConns: 1})
	h.cycle(s)
	h.cycle(s)
	require.Equal(t, "2", status("Com_prepare_sql"))
	require.Equal(t, "6", status("Com_execute_sql"))

	h.ask("SET GLOBAL max_prepared_stmt_count = 2")
	s = h.openAt(h.url(), mysql.Config{MaxConns: 1})
	h.cycle(s)
	h.cycle(s)
	require.Equal(t, "3", status("Com_prepare_sql"), "the second session tries only once")
}

func TestSessionThatLosesItsPreparedStatementCostsNoCall(t *testing.T) {
	h := newHome(t)
	if !mysqltest.MariaDB() {
		t.Skip("only MariaDB can prepare a transaction")
	}
	var instead atomic.Pointer[string]
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{MaxConns: 1}, func(text string) string {
		if first := instead.Swap(nil); first != nil {
			return *first + text
		}
		return text
	}))
	h.cycle(s)
	s.Settle()
	instead.Store(new(strings.Replace(s.ExecuteSQL(), "EXECUTE", "DEALLOCATE PREPARE", 1) + ";"))
	_, err := s.Survey(t.Context(), []string{"job"})
	require.NoError(t, err)
	h.cycle(s)
}

func TestSessionSurvivesChangesOfItsTables(t *testing.T) {
	h := newHome(t)
	s := h.openAt(h.url(), mysql.Config{MaxConns: 1})
	h.cycle(s)
	h.ask("ALTER TABLE leasehold_leases ADD COLUMN team INT FIRST")
	h.cycle(s)
	h.ask("DROP TABLE leasehold_leases, leasehold_leases_tokens")
	_, err := s.Acquire(t.Context(), claim("job"))
	require.Error(t, err)
	require.NoError(t, s.EnsureSchema(t.Context()))
	h.cycle(s)
}

func TestDiagnoseTriesTheLocksIfNoPreparedStatementIsLeft(t *testing.T) {
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t, "--max-prepared-stmt-count=0"))
	user, address := h.user("")
	problems := func(list []store.Finding) []store.Finding {
		return slices.DeleteFunc(list, func(f store.Finding) bool { return !f.Problem })
	}

	s := h.openAt(address, mysql.Config{})
	permissions := finding(t, s, "permissions")
	require.Contains(t, permissions.Found, "not checked")
	require.Contains(t, permissions.Found, "max_prepared_stmt_count")
	require.Empty(t, permissions.Remedy)
	require.Empty(t, problems(s.Diagnose(t.Context())))

	h.ask("REVOKE INSERT ON leasehold_leases FROM " + user)
	found := problems(h.openAt(address, mysql.Config{}).Diagnose(t.Context()))
	require.NotEmpty(t, found, "the trial notices a missing privilege")
	require.Contains(t, found[0].Found, "INSERT")
}
