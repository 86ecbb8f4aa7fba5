package mysql

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSettingsOfAClusterAreJudged(t *testing.T) {
	const options = "evs.inactive_timeout = PT15S; evs.suspect_timeout = PT1M0.5S; pc.ignore_quorum = false; pc.ignore_sb = "
	q := galeraQuorum(options+"false", "3")
	require.Equal(t, time.Minute+time.Second/2+galeraRegroups, q.Failover)
	require.Empty(t, q.Topology.Remedy)
	require.Contains(t, galeraQuorum(options+"false", "2").Topology.Remedy, "three nodes")
	require.True(t, galeraQuorum(options+"TRUE", "3").Topology.Problem)
	require.Zero(t, galeraQuorum("", "").Failover, "it is unknown")

	require.Equal(t, groupRegroups, groupQuorum(onePrimary, "0").Failover)
	require.Equal(t, 29*time.Second, groupQuorum(onePrimary, "5").Failover)
}

func TestClusterIsKnownByItsVariables(t *testing.T) {
	const name, mode = "group_replication_group_name", "group_replication_single_primary_mode"
	for want, all := range map[cluster][]variables{
		noCluster:        {{}, {"wsrep_on": "OFF"}, {"wsrep_on": "ON", "wsrep_provider": "none"}, {name: "", mode: "OFF"}},
		galera:           {{"wsrep_on": "ON", "wsrep_provider": "libgalera_smm.so"}},
		onePrimary:       {{name: "8a94f357", mode: "ON"}},
		severalPrimaries: {{name: "8a94f357", mode: "OFF"}},
	} {
		for _, v := range all {
			require.Equal(t, want, v.cluster(), v)
		}
	}
}

func TestInterruptedCheckDoesNotRuleOutAReplica(t *testing.T) {
	s, err := Open("mysql://app@db.invalid/app", Config{})
	require.NoError(t, err)
	defer s.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so the store never connects
	require.NotEmpty(t, s.diagnoseRole(ctx))
}
