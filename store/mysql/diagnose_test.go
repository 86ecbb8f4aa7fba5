package mysql_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestDiagnoseTriesLocksWithOrdinaryPermissions(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	require.NoError(t, h.open().Grant(t.Context(), user))
	s := h.openAt(address, mysql.Config{MaxConns: 1})
	found := s.Diagnose(t.Context())
	for _, f := range found {
		assert.False(t, f.Problem, "%+v", f)
	}
	assert.Equal(t, "break", found[len(found)-1].Check)
	assert.Regexp(t, `\d+ of \d+ are free .*leasehold uses [1-9]`, fmt.Sprint(found))

	for cause, statement := range map[string]string{
		"refuses_all": "ALTER TABLE leasehold_leases ADD CONSTRAINT refuses_all CHECK (name = '')",
		"not today":   "CREATE TRIGGER refuses BEFORE INSERT ON leasehold_leases FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'not today'",
	} {
		h := homeOn(t, h.server)
		h.ask(statement)
		found = h.open().Diagnose(t.Context())
		assert.True(t, found[len(found)-1].Problem, "%+v", found)
		assert.Contains(t, found[len(found)-1].Found, cause)
	}
}

func TestDiagnoseWritesNothingOnAWritableReplicaThatHasStopped(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	primary := mysqltest.Start(t)
	replica, h := primary.Replica(t, ""), homeOn(t, primary)
	require.NoError(t, replica.CatchUp(t.Context(), primary))
	_, err := replica.Ask(t.Context(), "STOP REPLICA; SET GLOBAL read_only = OFF")
	require.NoError(t, err)
	s := h.openAt(mysqltest.URL(replica.Address(), h.database), mysql.Config{})
	assert.Contains(t, fmt.Sprint(s.Diagnose(t.Context())), "not tried, because this server could be a replica")
	h.grant(s, "job")
	assert.NotContains(t, fmt.Sprint(s.Diagnose(t.Context())), "not tried", "it is in use as a primary")
}

func TestDiagnoseNamesALaggingReplica(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	replica := h.server.Replica(t, "")
	require.NoError(t, replica.CatchUp(t.Context(), h.server))
	resume, err := replica.Stall(t.Context())
	require.NoError(t, err)
	s := h.openAt(h.url(), mysql.Config{Replicas: []string{h.url(), mysqltest.URL(replica.Address(), h.database)}})

	assert.Regexp(t, `replication lags by at least \S+ on `+replica.Address(), s.Diagnose(t.Context()))

	require.NoError(t, resume())
	assert.Equal(t, "0", h.ask("SELECT COUNT(*) FROM leasehold_leases"))
}
