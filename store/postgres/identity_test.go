package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

func TestSyncStandbysUnderstandsEachFormOfTheSetting(t *testing.T) {
	for names, want := range map[string]int{
		"": 0, " ": 0, "*": 1, "a, b": 1, "2, 3": 1, "any2": 1, `"3 (a)"`: 1,
		"ANY 1 (a, b)": 1, "any 2(a,b,c)": 2, " FIRST 12 (*)": 12, "3 (a, b, c)": 3,
	} {
		require.Equal(t, want, syncStandbys(names), names)
	}
}

func TestIdentityHasTheFactsThatTheServerReveals(t *testing.T) {
	require.Equal(t, hosts.Node{
		Server: "1700000000.5", Quorum: hosts.LacksQuorum, System: "7312", Timeline: 26, Followers: 1, CountsFollowers: true,
	}, parseIdentity([factCount]string{"off", "1700000000.5", "1700000000.4", "ANY 2 (*)", "7312", "0000001A", "1"}).Node)
	require.Equal(t, hosts.Node{Server: "1700000000.4", Quorum: hosts.NeedsQuorum},
		parseIdentity([factCount]string{factConfigured: "1700000000.4", factStandbyNames: "a"}).Node)
	require.Equal(t, hosts.Node{Role: hosts.Replica}, parseIdentity([factCount]string{factReadOnly: "on"}).Node)
}
