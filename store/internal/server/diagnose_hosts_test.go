package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

// fakeHost is a host with an identity and a clock.
type fakeHost struct {
	Node
	identity Identity
	ahead    time.Duration
	frozen   bool
}

func (h fakeHost) Describe(ctx context.Context) (Description, error) {
	if h.frozen {
		<-ctx.Done()
	}
	return Description{Replica: h.identity.Role == hosts.Replica, Now: time.Now().Add(h.ahead)}, ctx.Err()
}

func (fakeHost) Close() error { return nil }

func hostWith(n hosts.Node, syncStandbys int) fakeHost {
	return fakeHost{identity: Identity{Node: n, SyncStandbys: syncStandbys}}
}

// examineFakes examines hosts with the addresses 0, 1 and so on. Each is a server of its own, unless it names one.
func examineFakes(t *testing.T, fakes ...fakeHost) (all []examined) {
	t.Helper()
	var listed []Host
	for i, h := range fakes {
		if h.identity.Server == "" {
			h.identity.Server = fmt.Sprint(i)
		}
		listed = append(listed, Host{Node: h, Address: fmt.Sprint(i), Identify: func(context.Context) (Identity, error) { return h.identity, nil }})
	}
	synctest.Test(t, func(t *testing.T) { all = examineAll(t.Context(), listed) })
	return all
}

func TestDoctorBlamesAHostOnlyWithProof(t *testing.T) {
	galera := func(members int) fakeHost { return hostWith(hosts.Node{MultiPrimary: true, Members: members}, 0) }
	primary := func(timeline uint32) fakeHost { return hostWith(hosts.Node{System: "one", Timeline: timeline}, 1) }
	standby := func(system string, sync int) fakeHost {
		return hostWith(hosts.Node{System: system, Role: hosts.Replica}, sync)
	}
	proxied, early := hostWith(hosts.Node{Server: "same"}, 0), galera(2)
	early.ahead = time.Second

	fine := store.Finding{Remedy: "^$"}
	undecided := store.Finding{Remedy: "^decide which server", Problem: true}
	for name, c := range map[string]struct {
		hosts []fakeHost
		want  []store.Finding
	}{
		"a primary and its standby":   {[]fakeHost{primary(1), standby("one", 1)}, []store.Finding{fine, fine}},
		"two ways to one server":      {[]fakeHost{proxied, proxied}, []store.Finding{fine, fine}},
		"a frozen host":               {[]fakeHost{primary(1), {frozen: true}}, []store.Finding{fine, {Remedy: "can be reached"}}},
		"a clock that is ahead":       {[]fakeHost{galera(2), early}, []store.Finding{fine, {Remedy: "clocks"}}},
		"a standby lacks the setting": {[]fakeHost{primary(1), standby("one", 0)}, []store.Finding{fine, {Remedy: "synchronous_standby_names on every node"}}},
		"a standby of another system": {[]fakeHost{primary(1), standby("two", 1)}, []store.Finding{fine, {Remedy: "one cluster"}}},
		"two primaries":               {[]fakeHost{primary(1), primary(2), standby("one", 1)}, []store.Finding{undecided, undecided, fine}},
		"two bootstrapped nodes":      {[]fakeHost{galera(1), galera(1)}, []store.Finding{undecided, undecided}},
		"a node beside a majority":    {[]fakeHost{galera(1), galera(2), galera(2)}, []store.Finding{{Remedy: "stop this node", Problem: true}, fine, fine}},
		"a node outside its cluster": {
			[]fakeHost{hostWith(hosts.Node{Role: hosts.Outsider}, 0), primary(0)}, []store.Finding{{Remedy: "rejoin", Problem: true}, fine},
		},
	} {
		all := examineFakes(t, c.hosts...)
		for i, f := range new(Server).diagnoseHosts(all, &all[0].measured) {
			require.Regexp(t, c.want[i].Remedy, f.Remedy, "%s: host %d", name, i)
			require.Equal(t, c.want[i].Problem, f.Problem, "%s: host %d", name, i)
		}
	}
}

func TestDoctorWarnsIfTwoGroupsOfNodesCanCommit(t *testing.T) {
	remedy := func(syncStandbys, followers int, listed ...fakeHost) string {
		inUse := Identity{Followers: followers, SyncStandbys: syncStandbys}
		return diagnoseQuorumSize(inUse, examineFakes(t, listed...))[0].Remedy
	}
	require.Empty(t, remedy(1, 2))
	require.Contains(t, remedy(1, 3), "ANY 2")
	require.Empty(t, remedy(2, 4))
	require.Contains(t, remedy(2, 5), "ANY 3")
	require.Contains(t, remedy(1, 1, fakeHost{}, fakeHost{}, fakeHost{}, fakeHost{frozen: true}), "ANY 2", "a host that is down is a node too")
	require.Contains(t, remedy(2, 3, hostWith(hosts.Node{Role: hosts.Replica}, 1)), "ANY 2", "a standby has a weaker setting")
	require.Empty(t, diagnoseQuorumSize(Identity{}, nil))
}
