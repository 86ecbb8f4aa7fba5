package chaos

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
)

// member is a node of a group.
type member struct {
	table  *flawedTable
	source *member // the node whose log it follows; nil: none
	seen   int     // how many entries of that log it has
	lag    time.Duration
	dead   bool // the node does not respond
}

// group is an availability group in this process: a primary, and secondaries that follow it with a delay. It can fail
// over with and without loss, and the former primary can still serve some clients. Each node has its own clock. The
// group runs in fake time.
type group struct {
	nodes   []*member
	clients []*side
	confirm confirmation
	splits  time.Duration // the longest time for which two nodes serve clients

	tally tally
	mu    sync.Mutex // locked before any table's mutex
	first *member    // the primary
}

// side is the view that one client has of the group.
type side struct {
	net     *faultstore.Store
	primary *member   // the node that the client uses as primary; nil: it finds none
	cut     []*member // nodes that the client cannot reach
}

// confirmation says when a grant is trusted.
type confirmation uint8

const (
	unconfirmed       confirmation = iota
	byOwner                        // the correct way: trust lasts as long as every node shows the owner
	grantsOnly                     // only grants are checked; renewals are always trusted
	byRowVersion                   // every node has a row of this name with at least this version
	byOneReplica                   // one of the secondaries is enough
	secondariesAreAll              // writable nodes are not checked
)

const members = 3

func newGroup(c confirmation, seed uint64, clients int) *group {
	g := &group{confirm: c, splits: 3 * time.Second}
	rng := rand.New(rand.NewPCG(seed, 4))
	for range members {
		m := &member{table: newFlawedTable("", seed), lag: rng.N(20 * time.Millisecond)}
		m.table.Step(rng.N(skew)) // the nodes' clocks differ by less than skew
		m.table.readOnly = true
		g.nodes = append(g.nodes, m)
	}
	for i := range clients {
		g.clients = append(g.clients, &side{})
		net := &line{inner: &groupStore{group: g, side: g.clients[i]}, rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		g.clients[i].net = faultstore.Wrap(net)
	}
	g.promote(g.nodes[0])
	for _, m := range g.nodes[1:] {
		m.source = g.first
	}
	return g
}

// promote makes a node the primary, with the data that it has.
func (g *group) promote(m *member) {
	m.source, g.first = nil, m
	m.table.become(false)
	for _, c := range g.clients {
		c.primary = m
	}
}

// join makes a node a secondary with the primary's data.
func (g *group) join(m *member) {
	m.table.become(true)
	m.source, m.dead = g.first, false
	g.first.table.mu.Lock()
	rows, token, length := g.first.table.copied()
	g.first.table.mu.Unlock()
	m.table.mu.Lock()
	m.table.rows, m.table.token, m.seen = rows, token, length
	m.table.mu.Unlock()
}

// follow applies the changes that have reached a secondary, or with all, every change of its source.
func (m *member) follow(lag time.Duration) {
	if m.source == nil {
		return
	}
	m.source.table.mu.Lock()
	log := m.source.table.log[m.seen:]
	m.source.table.mu.Unlock()
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	for _, c := range log {
		if time.Since(c.at) < lag {
			return
		}
		m.table.apply(c)
		m.seen++
	}
}

// become gives a table the role of a secondary, or that of a primary with a new log.
func (t *flawedTable) become(readOnly bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readOnly = readOnly
	if !readOnly {
		t.log = nil
	}
}

func (t *flawedTable) copied() (rows map[string]store.Lease, token uint64, length int) {
	return maps.Clone(t.rows), t.token, len(t.log)
}

func (g *group) store(i int) store.Store {
	if g.confirm == unconfirmed {
		return g.clients[i].net
	}
	return &confirming{Store: g.clients[i].net, group: g, side: g.clients[i], known: map[string]store.Lease{}, granted: map[string]bool{}}
}

func (g *group) inspector() store.Inspector { return nil }

func (g *group) ledger() *ledger { return nil }

func (g *group) limits() limits {
	l := limits{clock: check.Clock{Skew: skew}, forks: true}
	if g.confirm == unconfirmed {
		// Two holders can overlap during the split brain, and then for the old holder's trust window.
		l.overlap = g.splits + 4*time.Second
		l.unordered = true
	}
	return l
}

// groupStore is the store of one client, which uses the node that it takes for the primary.
type groupStore struct {
	store.Inspector // nil, because only Get is used

	group *group
	side  *side
}

var errNoPrimary = &store.UnavailableError{Op: "chaos", Err: errors.New("no primary is found")}

func (s *groupStore) primary() (*flawedTable, error) {
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	if s.side.primary == nil || s.side.primary.dead {
		return nil, errNoPrimary
	}
	return s.side.primary.table, nil
}

func (s *groupStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	t, err := s.primary()
	if err != nil {
		return store.Lease{}, err
	}
	return t.Acquire(ctx, c)
}

func (s *groupStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	t, err := s.primary()
	if err != nil {
		return nil, err
	}
	return t.Renew(ctx, claims)
}

func (s *groupStore) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	t, err := s.primary()
	if err != nil {
		return nil, err
	}
	return t.Release(ctx, claims)
}

func (s *groupStore) Get(ctx context.Context, name string) (store.Lease, error) {
	t, err := s.primary()
	if err != nil {
		return store.Lease{}, err
	}
	return t.Get(ctx, name)
}

// confirming is a store that checks the nodes.
type confirming struct {
	store.Store
	group *group
	side  *side

	mu      sync.Mutex             // guards the fields below, which only flaws use, by owner:
	known   map[string]store.Lease // the last result
	granted map[string]bool        // the lease was confirmed once
}

func (s *confirming) Unwrap() store.Store { return s.Store }

func (s *confirming) remember(l store.Lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[l.Owner] = l
}

func (s *confirming) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	l, err := s.Store.Acquire(ctx, c)
	if err == nil {
		s.remember(l)
	}
	return l, err
}

func (s *confirming) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := s.Store.Renew(ctx, claims)
	for _, r := range results {
		if r.Err == nil {
			s.remember(r.Lease)
		}
	}
	return results, err
}

// Confirm implements [store.Confirmer].
func (s *confirming) Replicas() int { return 1 }

func (s *confirming) Confirm(_ context.Context, leases []store.Lease) ([]time.Time, error) {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	until := make([]time.Time, len(leases))
	for i, l := range leases {
		until[i] = s.confirmed(l)
	}
	return until, nil
}

// confirmed returns the time until which a lease is confirmed. Called with the group's mutex held.
func (s *confirming) confirmed(l store.Lease) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[l.Owner]
	if s.granted[l.Owner] && s.group.confirm == grantsOnly {
		return l.Expires
	}
	var least time.Time
	asked, readOnly := 0, false
	for _, m := range s.group.nodes {
		until, isReadOnly := s.side.look(m, l, known, s.group.confirm)
		if s.group.confirm == byOneReplica && (!isReadOnly || until.IsZero()) ||
			s.group.confirm == secondariesAreAll && !isReadOnly {
			continue
		}
		readOnly = readOnly || isReadOnly
		if asked++; asked == 1 || until.Before(least) {
			least = until
		}
	}
	if !readOnly {
		return time.Time{}
	}
	s.granted[l.Owner] = s.granted[l.Owner] || !least.Before(l.Expires)
	return least
}

// look returns the expiry that one node shows for a lease.
func (c *side) look(m *member, l, known store.Lease, how confirmation) (until time.Time, readOnly bool) {
	if m.dead || slices.Contains(c.cut, m) {
		return time.Time{}, false
	}
	m.follow(m.lag)
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	row := m.table.rows[l.Name]
	switch {
	case how == byRowVersion && row.Token >= known.Token:
		until = l.Expires
	case row.Owner == l.Owner:
		until = row.Expires
	}
	return until, m.table.readOnly
}
