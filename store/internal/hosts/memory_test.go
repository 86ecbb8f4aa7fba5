package hosts

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

func TestSingleHostGoesBackToAnEarlierTimelineOnlyForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Single
		earlier, later := primary(1, NoQuorum, 0), primary(2, NoQuorum, 0)
		require.NoError(t, s.Admit(earlier))
		require.NoError(t, s.Admit(later))
		for range 3 { // a proxy alternates between both
			require.ErrorContains(t, s.Admit(earlier), "on timeline 1, but this process has already used timeline 2")
			time.Sleep(limits.MaxOutage - 1)
			require.Error(t, s.Admit(earlier))
			require.NoError(t, s.Admit(later))
		}
		require.Error(t, s.Admit(earlier))
		time.Sleep(limits.MaxOutage)
		require.NoError(t, s.Admit(earlier), "a backup was restored")
		require.NoError(t, s.Admit(earlier))
	})
}

func TestSingleHostAcceptsWhatOperatorsDoOnPurpose(t *testing.T) {
	for name, history := range map[string][]Node{
		"a logical upgrade":                   {primary(5, NoQuorum, 0), inSystem("two", primary(1, NoQuorum, 0))},
		"a retired node":                      {outsider, outsider},
		"a server that hides its timeline":    {primary(2, NoQuorum, 0), {}},
		"a promotion that has never finished": {primary(1, NeedsQuorum, 1), primary(2, LacksQuorum, 0), primary(1, NeedsQuorum, 1)},
	} {
		var s Single
		for _, n := range history {
			require.NoError(t, s.Admit(n), name)
		}
	}
}

func TestSingleHostThatHasLeftItsClusterIsRefused(t *testing.T) {
	var s Single
	require.NoError(t, s.Admit(galera(3)))
	require.NoError(t, s.Admit(standby))
	require.ErrorIs(t, s.Admit(outsider), errOutside)
	require.NoError(t, s.Admit(galera(3)))
}
