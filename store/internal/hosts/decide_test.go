package hosts

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	errRefused  = errors.New("connection refused")
	errReadOnly = errors.New("read-only")
	errOutside  = errors.New("outside its cluster")
)

// Nodes without a Server. The tests name each after its host.

func primary(timeline uint32, q Quorum, followers int) Node {
	return Node{System: "one", Timeline: timeline, Quorum: q, Followers: followers, CountsFollowers: true}
}

func galera(members int) Node {
	return Node{System: "one", Quorum: NeedsQuorum, MultiPrimary: true, Members: members, View: fmt.Sprint(members)}
}

func inSystem(system string, n Node) Node {
	n.System = system
	return n
}

var (
	standby  = Node{System: "one", Role: Replica, Refusal: errReadOnly}
	readable = Node{System: "one", Role: Replica}
	outsider = Node{Role: Outsider, Refusal: errOutside}
)

func at(s stage, n Node) report                { return report{stage: s, node: n} }
func is(n Node) report                         { return at(described, n) }
func silent(s stage, d time.Duration) report   { return report{stage: s, silence: d} }
func hanging(n Node, d time.Duration) report   { return report{stage: committing, node: n, silence: d} }
func slowly(took time.Duration, n Node) report { return report{stage: described, node: n, took: took} }

var down = report{stage: failed, err: errRefused}

// newProcess is the situation of a store that has not used any host yet.
func newProcess(reports ...report) situation {
	reports = slices.Clone(reports)
	for host := range reports {
		if reports[host].node.Server == "" {
			reports[host].node.Server = fmt.Sprint(host)
		}
	}
	return situation{reports: reports, current: noHost, doubted: true}
}

// routine is the situation of a store that has been using n, at the first host.
func routine(n Node, reports ...report) situation {
	s := newProcess(reports...)
	n.Server = "0"
	s.memory.remember(0, n)
	s.current, s.inUse, s.doubted = 0, n, false
	return s
}

func reconnecting(n Node, reports ...report) situation {
	s := routine(n, reports...)
	s.doubted = true
	return s
}

func overdue(n Node, reports ...report) situation {
	s := routine(n, reports...)
	s.overdue = true
	return s
}

func do(a action, hosts ...int) verdict { return verdict{a, hosts} }

type example struct {
	situation situation
	want      verdict
}

func check(t *testing.T, examples map[string]example) {
	t.Helper()
	for name, e := range examples {
		assert.Equal(t, e.want, e.situation.decide(), name)
	}
}

func TestNewProcessComparesAllHosts(t *testing.T) {
	old, promoted := primary(1, NeedsQuorum, 1), primary(2, NeedsQuorum, 1)
	secondary := Node{System: "one", Role: Replica, Refusal: errReadOnly, Members: 2}
	donor := galera(3)
	donor.Lagging = true
	proxied := primary(1, NoQuorum, 0)
	proxied.Server = "behind both proxies"
	nameless := newProcess(is(proxied), is(proxied))
	nameless.reports[0].node.Server, nameless.reports[1].node.Server = "", ""
	check(t, map[string]example{
		"two primaries hide who they are":     {nameless, do(split, 0, 1)},
		"it asks all at once":                 {newProcess(report{}, report{}, report{}), do(describe, 0, 1, 2)},
		"one primary needs no test commit":    {newProcess(is(standby), is(old), down), do(use, 1)},
		"two hosts lead to one server":        {newProcess(is(proxied), is(proxied)), do(use, 0)},
		"two asynchronous primaries":          {newProcess(is(primary(1, NoQuorum, 0)), is(primary(2, NoQuorum, 1)), is(standby)), do(split, 0, 1)},
		"two unrelated servers":               {newProcess(is(proxied), is(inSystem("two", primary(1, NoQuorum, 0)))), do(split, 0, 1)},
		"two primaries with standbys":         {newProcess(is(old), is(promoted)), do(commit, 0, 1)},
		"both commit":                         {newProcess(at(committed, old), at(committed, promoted)), do(split, 0, 1)},
		"only one commits":                    {newProcess(hanging(old, longPatience), at(committed, promoted)), do(use, 1)},
		"neither commits":                     {newProcess(hanging(old, longPatience), hanging(promoted, longPatience)), do(noUsableHost)},
		"the old primary has no standby":      {newProcess(is(primary(1, LacksQuorum, 0)), is(promoted)), do(use, 1)},
		"a standby was promoted by mistake":   {newProcess(is(primary(2, LacksQuorum, 0)), is(old)), do(use, 1)},
		"a lone primary without its standbys": {newProcess(down, is(primary(1, LacksQuorum, 0))), do(use, 1)},
		"a node outside its cluster":          {newProcess(is(outsider), down, down), do(noUsableHost)},
		"a healthy Galera cluster":            {newProcess(is(galera(3)), is(galera(3)), is(galera(3))), do(use, 0)},
		"a Galera node serves a backup":       {newProcess(is(donor), is(galera(3))), do(use, 1)},
		"and no other is left":                {newProcess(is(donor), down), do(use, 0)},
		"a Galera node is just joining":       {newProcess(is(galera(2)), is(galera(3)), down), do(use, 0)},
		"a Galera node was bootstrapped":      {newProcess(is(galera(1)), is(galera(2)), is(galera(2))), do(use, 1)},
		"a secondary reports a majority":      {newProcess(is(galera(1)), is(secondary), down), do(noUsableHost)},
		"two were bootstrapped":               {newProcess(at(committed, galera(1)), at(committed, galera(1)), down), do(split, 0, 1)},
		"the last Galera node":                {newProcess(down, down, is(galera(1))), do(use, 2)},
		"two Galera clusters":                 {newProcess(at(committed, galera(3)), at(committed, inSystem("two", galera(3)))), do(split, 0, 1)},
		"a primary comes before a replica":    {newProcess(is(readable), is(old)), do(use, 1)},
		"a replica may serve reads":           {newProcess(down, is(readable)), do(use, 1)},
	})
}

func TestSlowHostIsNotMistakenForADeadOne(t *testing.T) {
	alone, followed := primary(1, NoQuorum, 0), primary(1, NeedsQuorum, 1)
	afterSplit := newProcess(is(alone), silent(connected, shortPatience))
	afterSplit.careful = true
	check(t, map[string]example{
		"at first every host is awaited":     {newProcess(is(alone), silent(dialing, shortPatience-1)), do(wait)},
		"a host that is down":                {newProcess(is(alone), silent(dialing, shortPatience), is(standby)), do(use, 0)},
		"a host that is frozen":              {newProcess(is(followed), silent(connected, shortPatience), is(standby)), do(use, 0)},
		"it has begun to respond":            {newProcess(is(alone), silent(responding, longPatience-1)), do(wait)},
		"it has stopped responding":          {newProcess(is(alone), silent(responding, longPatience)), do(use, 0)},
		"its commit is slow":                 {newProcess(at(committed, followed), hanging(followed, longPatience-1)), do(wait)},
		"the others were slow too":           {newProcess(slowly(shortPatience, alone), silent(dialing, 2*shortPatience)), do(wait)},
		"a standby follows someone else":     {newProcess(is(alone), silent(connected, longPatience-1), is(standby)), do(wait)},
		"the candidate is a minority":        {newProcess(is(galera(1)), silent(connected, longPatience-1), down), do(wait)},
		"a majority need not wait":           {newProcess(is(galera(2)), silent(responding, shortPatience), down), do(use, 0)},
		"it was part of a split brain":       {afterSplit, do(wait)},
		"it commits by itself, only slowly":  {overdue(alone, is(alone), is(primary(2, NoQuorum, 0))), do(split, 0, 1)},
		"the current host has shown no flaw": {routine(galera(3), silent(connected, longPatience-1), is(galera(3))), do(wait)},
	})
}

func TestRunningProcessRemembersItsCluster(t *testing.T) {
	first, second, third := primary(1, NoQuorum, 0), primary(2, NoQuorum, 0), primary(3, LacksQuorum, 0)
	other := inSystem("two", first)
	waited := func(s situation) situation {
		s.waited = true
		return s
	}
	reading := reconnecting(second, down, is(first), is(readable))
	reading.current, reading.inUse = 2, readable
	check(t, map[string]example{
		"it spares its own host":            {routine(first, report{}, is(standby), down), do(keep)},
		"it notices a second primary":       {routine(first, report{}, is(second)), do(describe, 0)},
		"and stops if that is not behind":   {routine(first, is(first), is(second)), do(split, 0, 1)},
		"it ignores a former primary":       {routine(second, report{}, is(first)), do(keep)},
		"it follows a promotion":            {reconnecting(first, down, is(second)), do(use, 1)},
		"and ignores the former primary":    {reconnecting(second, is(second), is(first)), do(use, 0)},
		"it does not go back at once":       {reconnecting(second, down, is(first)), do(postpone, 1)},
		"but after the waiting period":      {waited(reconnecting(second, down, is(first))), do(use, 1)},
		"a read-only host proves nothing":   {reconnecting(second, is(standby), is(first)), do(postpone, 1)},
		"another replica proves nothing":    {reading, do(postpone, 1)},
		"its host may only be slow":         {waited(reconnecting(second, silent(dialing, longPatience-1), is(first))), do(wait)},
		"its own host has gone back":        {reconnecting(second, is(first), down), do(postpone, 0)},
		"and has stayed there":              {waited(reconnecting(second, is(first), down)), do(use, 0)},
		"another system has to wait too":    {reconnecting(first, down, is(other)), do(postpone, 1)},
		"except after a blue/green switch":  {reconnecting(first, is(standby), is(other)), do(use, 1)},
		"its host was upgraded":             {reconnecting(second, is(other), down), do(use, 0)},
		"and an old standby is left":        {reconnecting(second, is(other), is(standby)), do(use, 0)},
		"waiting ends no split brain":       {waited(reconnecting(second, down, is(first), is(other))), do(split, 1, 2)},
		"it reads from its own system":      {reconnecting(first, down, is(inSystem("two", readable)), is(readable)), do(use, 2)},
		"a promotion that cannot commit":    {reconnecting(second, down, is(third)), do(noUsableHost)},
		"its primary has lost the standbys": {reconnecting(second, is(primary(2, LacksQuorum, 0)), is(third)), do(use, 0)},
	})
}

func TestSwitchoverLeadsToNoStrayPrimary(t *testing.T) {
	own := primary(2, NoQuorum, 1)
	foreign := is(inSystem("two", own))
	demoted := standby
	demoted.Standby = true

	check(t, map[string]example{
		"an old primary":              {reconnecting(own, is(demoted), is(primary(1, NoQuorum, 0))), do(postpone, 1)},
		"one with followers":          {reconnecting(own, is(demoted), is(primary(1, NoQuorum, 2))), do(postpone, 1)},
		"one of another system":       {reconnecting(own, is(demoted), foreign), do(postpone, 1)},
		"the host has left its group": {reconnecting(own, is(inSystem("", standby)), foreign), do(postpone, 1)},
		"the host has joined it":      {reconnecting(own, is(inSystem("two", demoted)), foreign), do(use, 1)},
		"the switchover is complete":  {reconnecting(own, is(demoted), is(primary(3, NoQuorum, 0))), do(use, 1)},
	})
}

func TestEarlierTimelineIsFollowedOnceAllHostsHaveRejoined(t *testing.T) {
	own := primary(2, NoQuorum, 1)
	old := is(primary(1, NoQuorum, 2))
	on := func(timeline uint32) report {
		n := standby
		n.Standby = true
		n.Replayed = timeline
		return is(n)
	}

	check(t, map[string]example{
		"all have rejoined":           {reconnecting(own, on(1), old, on(1)), do(use, 1)},
		"its host was only demoted":   {reconnecting(own, on(2), old, on(1)), do(postpone, 1)},
		"its host hides its timeline": {reconnecting(own, on(0), old, on(1)), do(postpone, 1)},
		"another standby is ahead":    {reconnecting(own, on(1), old, on(2)), do(postpone, 1)},
		"another host is down":        {reconnecting(own, on(1), old, down), do(postpone, 1)},
		"its host does not follow":    {reconnecting(own, on(1), is(primary(1, NoQuorum, 0))), do(postpone, 1)},
		"its host may be a proxy":     {reconnecting(own, old, on(1)), do(postpone, 0)},
	})
}

func TestOverdueCallLeadsToAHostThatCommits(t *testing.T) {
	old, next := primary(1, NeedsQuorum, 2), primary(2, NeedsQuorum, 1)
	check(t, map[string]example{
		"the others are standbys":         {overdue(old, report{}, is(standby), is(standby)), do(keep)},
		"another host must commit first":  {overdue(old, report{}, is(next), is(standby)), do(commit, 1)},
		"unless it needs no quorum":       {overdue(old, report{}, is(primary(2, NoQuorum, 0))), do(describe, 0)},
		"only then is this one asked":     {overdue(old, report{}, at(committed, next), is(standby)), do(describe, 0)},
		"it is frozen":                    {overdue(old, silent(connected, overdueAfter), at(committed, next), is(standby)), do(use, 1)},
		"it responds":                     {overdue(old, is(old), at(committed, next), is(standby)), do(commit, 0)},
		"but does not commit":             {overdue(old, hanging(old, overdueAfter), at(committed, next), is(standby)), do(use, 1)},
		"the call only waits for its row": {overdue(galera(3), at(committed, galera(3)), at(committed, galera(3))), do(use, 0)},
	})
}

// everySituation calls f for each combination of three reports, memories and flags.
func everySituation(f func(situation)) {
	nodes := []Node{
		primary(1, NoQuorum, 0), primary(2, NoQuorum, 1), primary(1, NeedsQuorum, 1), primary(2, NeedsQuorum, 1), primary(2, LacksQuorum, 0),
		inSystem("two", primary(1, NoQuorum, 0)), galera(1), galera(2),
	}
	reports := []report{down, silent(connected, 0), silent(connected, time.Hour), is(standby), is(readable), is(outsider)}
	for _, n := range nodes {
		if reports = append(reports, is(n)); n.Quorum == NeedsQuorum {
			reports = append(reports, at(committed, n), hanging(n, time.Hour))
		}
	}
	for _, a := range reports {
		for _, b := range reports {
			for _, c := range reports {
				f(newProcess(a, b, c))
				for _, used := range []Node{primary(1, NeedsQuorum, 2), primary(2, NeedsQuorum, 2), galera(3)} {
					f(routine(used, a, b, c))
					f(reconnecting(used, a, b, c))
					f(overdue(used, a, b, c))
				}
			}
		}
	}
}

// violation returns the rule that a verdict breaks, or "".
func violation(s situation, v verdict) string {
	provenToCommit := func(r report) bool {
		return r.hasNode() && r.node.Role == Primary && (r.stage == committed || r.node.Quorum == NoQuorum)
	}
	switch v.action {
	case wait:
		if !slices.ContainsFunc(s.reports, func(r report) bool { return r.isPending() && r.silence < longPatience }) {
			return "it waits for nothing"
		}
	case split:
		if slices.ContainsFunc(v.hosts, func(host int) bool { return !provenToCommit(s.reports[host]) }) || len(v.hosts) < 2 {
			return "it reports a split brain without proof"
		}
	case use:
		chosen := s.reports[v.hosts[0]]
		if !chosen.hasNode() || chosen.node.Refusal != nil {
			return "it uses a host that is unusable"
		}
		if !s.memory.isFamiliar(chosen.node) && !s.reports[0].hasNode() {
			return "it leaves its system or its timeline while its own host is down"
		}
		if !s.memory.isFamiliar(chosen.node) && !chosen.node.IsForeign(s.memory.primary) {
			return "it goes back to an earlier timeline without waiting"
		}
		for _, r := range s.reports {
			if r.isPending() && r.silence == 0 {
				return "it does not wait for a host that has only just been asked"
			}
			outvoted := chosen.node.HasMajority(3) && !r.node.HasMajority(3)
			former := !r.node.IsForeign(s.memory.primary) && !s.memory.isFamiliar(r.node) && s.memory.isFamiliar(chosen.node)
			if provenToCommit(r) && !r.node.SharesLocks(chosen.node, 3) && !outvoted && !former {
				return "it uses a host although an independent one commits"
			}
		}
	}
	return ""
}

func TestEveryVerdictIsSafe(t *testing.T) {
	seen := map[action]int{}
	everySituation(func(s situation) {
		v := s.decide()
		seen[v.action]++
		if rule := violation(s, v); rule != "" {
			require.Fail(t, rule, "%+v\n%+v", s, v)
		}
	})
	for _, a := range []action{wait, commit, use, split, postpone, noUsableHost} {
		require.Positive(t, seen[a], "action %d", a)
	}
}

func TestNewProcessesAgreeWhateverTheOrderOfTheirHosts(t *testing.T) {
	everySituation(func(s situation) {
		if s.current != noHost {
			return
		}
		rotated := newProcess(s.reports[1], s.reports[2], s.reports[0])
		v, w := s.decide(), rotated.decide()
		agree := v.action == w.action
		if agree && v.action == use && s.reports[v.hosts[0]].node.mayCommit() {
			agree = s.reports[v.hosts[0]].node.SharesLocks(rotated.reports[w.hosts[0]].node, 3)
		}
		if !agree {
			require.Fail(t, "the verdicts differ", "%+v\n%+v\n%+v", s, v, w)
		}
	})
}

func TestOldProcessLocksWhereANewOneDoesAfterTheWaitingPeriod(t *testing.T) {
	everySituation(func(s situation) {
		if s.current == noHost || !s.doubted {
			return
		}
		fresh := newProcess(s.reports...)
		s.waited = true
		if v := fresh.decide(); v.action == use && s.reports[v.hosts[0]].node.mayCommit() {
			if w := s.decide(); w.action != use || !s.reports[w.hosts[0]].node.SharesLocks(s.reports[v.hosts[0]].node, 3) {
				require.Fail(t, "the verdicts differ", "%+v\n%+v\n%+v", s, v, w)
			}
		}
	})
}
