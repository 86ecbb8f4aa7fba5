package mssql_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// threeNodes is a store that the primary a and the asynchronous secondaries b and c must confirm.
type threeNodes struct {
	*mssqlsim.Group
	store *mssql.Store
}

func newThreeNodes(t *testing.T) threeNodes {
	t.Helper()
	g := simulatedGroup(t, mssqlsim.GroupOptions{Nodes: []mssqlsim.NodeOptions{
		{Name: "a", Mode: mssqlsim.Asynchronous},
		{Name: "b", Mode: mssqlsim.Asynchronous},
		{Name: "c", Mode: mssqlsim.Asynchronous},
	}})
	s, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.NodeDSN("a"), g.NodeDSN("b"), g.NodeDSN("c")}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	require.NoError(t, s.EnsureSchema(t.Context()))
	require.NoError(t, g.WaitApplied(t.Context(), "b"))
	require.NoError(t, g.WaitApplied(t.Context(), "c"))
	return threeNodes{g, s}
}

// replication runs a diagnosis, and returns its finding "replication" with the nodes' names in place of their addresses.
func (g threeNodes) replication(t *testing.T) store.Finding {
	t.Helper()
	found := g.store.Diagnose(t.Context())
	i := slices.IndexFunc(found, func(f store.Finding) bool { return f.Check == "replication" })
	require.NotEqual(t, -1, i, found)

	f := found[i]
	for _, name := range g.Nodes() {
		address, err := url.Parse(g.NodeDSN(name))
		require.NoError(t, err)
		f.Found = strings.ReplaceAll(f.Found, address.Host, name)
	}
	return f
}

func TestDiagnoseNamesALaggingReplica(t *testing.T) {
	t.Parallel()
	bubble(t, "the slowest node gets advice until it has caught up", func(t *testing.T) {
		g := newThreeNodes(t)
		g.SetLag("b", 1550*time.Millisecond)
		g.SetLag("c", 2550*time.Millisecond)
		f := g.replication(t)
		assert.Equal(t, "replication lags by at least 2.5s on c", f.Found)
		assert.Contains(t, f.Remedy, "ErrNotConfirmed")
		assert.False(t, f.Problem)

		for _, name := range []string{"b", "c"} {
			require.NoError(t, g.WaitApplied(t.Context(), name))
			g.SetLag(name, 0)
		}
		assert.Empty(t, g.replication(t).Remedy)
	})

	bubble(t, "each suspended node is a problem", func(t *testing.T) {
		g := newThreeNodes(t)
		g.Suspend("b")
		g.Suspend("c")
		f := g.replication(t)
		assert.Regexp(t, `not confirmed within 15\.3s: replication lags by at least 15\.\ds on b and c$`, f.Found)
		assert.Contains(t, f.Remedy, "paused")
		assert.True(t, f.Problem)
	})

	bubble(t, "a distant primary gets no node blamed", func(t *testing.T) {
		g := newThreeNodes(t)
		g.SetLag("c", 50*time.Millisecond)
		g.Node("a").Wire.Inject(tds.Fault{Place: tds.AtRequest, Effect: tds.Delay(1200 * time.Millisecond)})
		healthy := store.Finding{Check: "replication", Found: "all replicas confirm a grant in time"}
		assert.Equal(t, healthy, g.replication(t))
	})
}

func TestDiagnoseOfALagWhileAnotherReplicaFails(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	bubble(t, "a node that fails does not hide one that is suspended", func(t *testing.T) {
		g := newThreeNodes(t)
		g.Suspend("c")
		time.AfterFunc(550*time.Millisecond, func() { g.Down("b") })
		f := g.replication(t)
		assert.Regexp(t, `lags by at least \S+ on c; replica b: `, f.Found)
		assert.True(t, f.Problem)
	})

	bubble(t, "a node that hangs does not hide one that is suspended", func(t *testing.T) {
		g := newThreeNodes(t)
		g.Suspend("c")
		time.AfterFunc(2550*time.Millisecond, func() {
			g.Node("b").Wire.Inject(tds.Fault{Place: tds.AtRequest, Effect: tds.Silence()})
		})
		f := g.replication(t)
		assert.Regexp(t, `lags by at least \S+ on c; a later check got no response: .*timed out`, f.Found)
		assert.True(t, f.Problem)
	})

	bubble(t, "a node that hangs before a lag is noticeable gets no other blamed", func(t *testing.T) {
		g := newThreeNodes(t)
		g.SetLag("c", 950*time.Millisecond)
		time.AfterFunc(850*time.Millisecond, func() {
			g.Node("b").Wire.Inject(tds.Fault{Place: tds.AtRequest, Effect: tds.Silence()})
		})
		assert.Contains(t, g.replication(t).Found, "within 15.3s: store unavailable: confirm: timed out")
	})

	bubble(t, "a node that has recovered is not blamed for one that hangs", func(t *testing.T) {
		for _, lag := range []time.Duration{0, 2 * time.Second} { // before and after the lag is noticeable
			g := newThreeNodes(t)
			g.Suspend("c")
			time.AfterFunc(lag+250*time.Millisecond, func() { g.Down("b") })
			time.AfterFunc(lag+650*time.Millisecond, func() {
				g.Up("b")
				g.Node("c").Wire.Inject(tds.Fault{Place: tds.AtRequest, Effect: tds.Silence()})
			})
			f := g.replication(t)
			assert.Contains(t, f.Found, "timed out")
			assert.NotContains(t, f.Found, "replica b")
			assert.True(t, f.Problem)
		}
	})

	bubble(t, "a node that has caught up is not blamed for one that fails", func(t *testing.T) {
		g := newThreeNodes(t)
		g.SetLag("c", 2550*time.Millisecond)
		time.AfterFunc(550*time.Millisecond, func() { g.Down("b") })
		assert.Contains(t, g.replication(t).Found, "not confirmed within 15.3s: replica b: ")
	})
}
