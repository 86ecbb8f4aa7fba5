package hosts

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// refuses requires that the store finds no host after a connection has failed.
func (c *cluster) refuses(why string) {
	c.t.Helper()
	c.Doubt()
	_, err := c.Choose(c.t.Context())
	require.ErrorContains(c.t, err, why)
}

func TestEveryChangeHasTheSameWaitingPeriod(t *testing.T) {
	earlier, foreign, stopped := behavior{node: primary(1, NoQuorum, 0)}, behavior{node: inSystem("two", primary(2, NoQuorum, 0))}, behavior{err: errRefused}
	for name, test := range map[string]struct {
		a, b behavior
		want int
	}{
		"a restore":                   {earlier, stopped, 0},
		"an undone promotion":         {stopped, earlier, 1},
		"another system":              {stopped, foreign, 1},
		"its own host is read-only":   {behavior{node: standby}, earlier, 1},
		"its own host is frozen":      {behavior{frozen: true}, foreign, 1},
		"its own host has no standby": {behavior{node: primary(2, LacksQuorum, 0)}, earlier, 1},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, []behavior{{node: primary(2, NoQuorum, 1)}, {node: standby}}, func(t *testing.T, c *cluster) {
				route := c.chooses(0)
				c.set(0, test.a)
				c.set(1, test.b)
				c.refuses("follows it in 5m0s")
				time.Sleep(limits.WaitingPeriod() - 50*time.Second)
				c.refuses("follows it in ")
				time.Sleep(50 * time.Second)
				c.chooses(test.want)
				require.Error(t, route.Left(), "connections to the previous server are closed")
			})
		})
	}
}

func TestWaitingPeriodBeginsAgainWhenThePrimaryHasBeenBack(t *testing.T) {
	own := behavior{node: primary(2, NoQuorum, 0)}
	for _, stray := range []Node{primary(1, NoQuorum, 0), inSystem("two", own.node)} {
		simulate(t, []behavior{own, {node: standby}}, func(t *testing.T, c *cluster) {
			c.chooses(0)
			c.set(1, behavior{node: stray})
			for range 3 {
				c.set(0, behavior{err: errRefused})
				c.refuses("follows it in 5m0s")
				time.Sleep(4 * time.Minute)
				c.refuses("follows it in 1m0s")
				c.set(0, own)
				_, err := c.Choose(t.Context())
				require.Equal(t, stray.IsForeign(own.node), err != nil, "only another system is a split brain")
			}
		})
	}
}

func TestVerySlowPrimaryEndsTheWaitingPeriod(t *testing.T) {
	own := primary(2, NoQuorum, 0)
	simulate(t, []behavior{{node: own}, {node: standby}}, func(_ *testing.T, c *cluster) {
		c.chooses(0)
		c.set(0, behavior{node: own, delay: 2 * longPatience})
		c.set(1, behavior{node: primary(1, NoQuorum, 0)})
		c.refuses("follows it in")
		time.Sleep(limits.WaitingPeriod())
		c.chooses(0)
	})
}

func TestRoutineScanDelaysNoConnection(t *testing.T) {
	simulate(t, []behavior{{node: primary(1, NoQuorum, 0)}, {frozen: true}}, func(t *testing.T, c *cluster) {
		c.chooses(0)
		time.Sleep(2 * scanEvery)
		start := time.Now()
		call(c.chooses(0), 0)
		synctest.Wait()
		require.Equal(t, 2, c.count(&c.connections[1], 0), "the scan is running")
		c.chooses(0)
		require.Zero(t, time.Since(start))
	})
}

func TestScanCommitsOnlyWhereTheStoreWouldLock(t *testing.T) {
	quorum := primary(2, NeedsQuorum, 1)
	for name, test := range map[string]struct {
		own, other      Node
		reader, commits bool
	}{
		"a promoted standby":          {own: quorum, other: primary(3, NeedsQuorum, 1), commits: true},
		"a member of its cluster":     {own: galera(2), other: galera(2), commits: true},
		"the store only reads":        {own: galera(2), other: galera(2), reader: true},
		"a replica without read_only": {},
		"a cluster that is a replica": {own: galera(2), other: inSystem("two", galera(2))},
		"a former primary":            {own: quorum, other: primary(1, NeedsQuorum, 1)},
	} {
		simulate(t, []behavior{{node: test.own}, {node: standby}}, func(t *testing.T, c *cluster) {
			c.writes.Store(!test.reader)
			route := c.chooses(0)
			c.set(1, behavior{node: test.other})
			call(route, 10*time.Second)
			require.Equal(t, test.commits, c.count(&c.commits[1], 0) > 0, name)
		})
	}
	simulate(t, []behavior{{node: galera(2)}, {node: inSystem("two", galera(2))}}, func(t *testing.T, c *cluster) {
		c.refuses("split brain")
		require.Zero(t, c.commits, "a new process cannot know which system replicates from the other")
	})
}

func TestFirstWriteDoesNotInheritTheSplitBrainOfAReader(t *testing.T) {
	old := behavior{node: primary(1, NeedsQuorum, 1), stuck: true}
	promoted := behavior{node: primary(2, NeedsQuorum, 1)}

	simulate(t, []behavior{old, promoted, {frozen: true}}, func(t *testing.T, c *cluster) {
		c.writes.Store(false)
		c.refuses("a program that only reads cannot test")

		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() { _, _ = c.Choose(t.Context()) })
		synctest.Wait() // Both primaries have passed a read, and the round waits for the frozen host.
		require.Zero(t, c.commits)

		c.AllowCommits()
		c.chooses(1)
	})
}

func TestIdleStoreNoticesThatItsPrimaryHasBeenBack(t *testing.T) {
	own := behavior{node: primary(2, NoQuorum, 0)}

	simulate(t, []behavior{own, {node: standby}}, func(t *testing.T, c *cluster) {
		c.chooses(0)
		c.set(1, behavior{node: primary(1, NoQuorum, 0)})

		for range 2 {
			c.set(0, behavior{err: errRefused})
			c.refuses("follows it in 5m0s")
			c.set(0, own)
			time.Sleep(time.Hour)
		}

		c.set(0, behavior{err: errRefused})
		c.refuses("follows it in 5m0s")
		before := c.count(&c.connections[1], 0)
		time.Sleep(time.Hour)

		require.False(t, c.Scanning())
		require.LessOrEqual(t, c.count(&c.connections[1], 0)-before, 5)
		c.chooses(1)
	})
}
