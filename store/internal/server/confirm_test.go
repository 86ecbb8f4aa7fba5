package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

type node struct {
	address string
	seen    Expiries
	err     error
}

func (n node) ReadExpiries(context.Context, []store.Lease, bool) (Expiries, error) {
	return n.seen, n.err
}
func (n node) Describe(context.Context) (d Description, err error) { return d, n.err }
func (node) Close() error                                          { return nil }

func TestConfirm(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	shows := func(address, server string, replica bool, expires ...time.Time) node {
		return node{address: address, seen: Expiries{Server: server, Replica: replica, Expires: expires}}
	}
	silent := node{address: "c", err: errors.New("no response")}
	leases := make([]store.Lease, 2)

	for name, tt := range map[string]struct {
		nodes []node
		want  []time.Time
		err   string
		wrong bool // waiting does not help
	}{
		"the earliest expiry counts": {
			nodes: []node{shows("a", "A", false, late, early), shows("b", "B", true, early, late)}, want: []time.Time{early, early}},
		"a lease that one node does not show is not confirmed": {
			nodes: []node{shows("a", "A", true, late, late), shows("b", "B", true, late, time.Time{})}, want: []time.Time{late, {}}},
		"a node that does not respond": {nodes: []node{shows("a", "A", true, late, late), silent}, err: "replica c: no response"},
		"two hosts lead to one server": {nodes: []node{shows("a", "A", true, late, late), shows("b", "A", true, late, late)}, err: "a and b lead to the same server (A): name", wrong: true},
		"the primary only":             {nodes: []node{shows("a", "A", false, late, late)}, err: "none of the replicas is a standby: name", wrong: true},
		"two primaries after a split":  {nodes: []node{shows("a", "A", false, late, late), shows("b", "B", false, late, late)}, err: "none of the replicas is a standby: name"},
	} {
		t.Run(name, func(t *testing.T) {
			g := New(Primary{Replica: "standby", Naming: "name each node"})
			for _, n := range tt.nodes {
				g.replicas = append(g.replicas, Replica{Node: n, Address: n.address})
			}
			got, err := g.Confirm(t.Context(), leases)
			if tt.err != "" {
				require.ErrorContains(t, err, tt.err)
				require.Equal(t, tt.wrong, errors.Is(err, store.ErrMisconfigured))
				tt.want = make([]time.Time, len(leases)) // nothing is confirmed
			} else {
				require.NoError(t, err)
			}
			assert.Equal(t, tt.want, got)
		})
	}
}
