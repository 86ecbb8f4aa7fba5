package outcomes

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// inMemory returns a site for fake time. With every other seed it has a replica, and fails over.
func inMemory(seed uint64) site {
	c := &cluster{primary: memory.New()}
	s := site{
		table: c, connector: c, ledger: c.ledger, exact: true,
		refusal: errors.New("deadlock"), doubt: errors.New("the primary has left its group"),
	}
	if d := newDice(^seed); seed%2 == 0 {
		c.replica, c.lag = memory.New(), d.N(ttl/20)
		s.failOver = func() { c.failOver(d.N(interval)) }
	}
	return s
}

// cluster is a primary in memory, perhaps with a replica that replays its log.
type cluster struct {
	mu               sync.Mutex
	primary, replica *memory.Store
	log              []write
	replayed         int // how many writes of the log the replica has
	lag              time.Duration
	cut              bool // the replica gets nothing
	failovers        int
	entries          []int64 // of the ledger
}

type write struct {
	at    time.Time
	apply func(*memory.Store)
}

// replay applies the write with the clock that it had on the primary, so that it has the same effect.
func (w write) replay(on *memory.Store) {
	age := time.Since(w.at)
	on.Step(-age)
	w.apply(on)
	on.Step(age)
}

// follow lets the replica catch up. Called with mu held.
func (c *cluster) follow() {
	for ; !c.cut && c.replayed < len(c.log) && time.Since(c.log[c.replayed].at) >= c.lag; c.replayed++ {
		c.log[c.replayed].replay(c.replica)
	}
}

// failOver cuts the replication for a while, and then goes on with only the writes that the replica has.
func (c *cluster) failOver(after time.Duration) {
	c.mu.Lock()
	c.follow()
	c.cut = true
	c.mu.Unlock()
	time.Sleep(after)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.primary, c.log, c.cut = memory.New(), c.log[:c.replayed], false
	c.failovers++
	for _, w := range c.log {
		w.replay(c.primary)
	}
}

func logged[T any](c *cluster, apply func(*memory.Store) (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response, err := apply(c.primary)
	if c.replica != nil && !errors.Is(err, store.ErrUnavailable) { // the replica has no fence that would refuse it
		c.log = append(c.log, write{time.Now(), func(on *memory.Store) { _, _ = apply(on) }})
	}
	return response, err
}

func (c *cluster) node() *memory.Store {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.primary
}

func (c *cluster) Acquire(_ context.Context, claim store.Claim) (store.Lease, error) {
	return logged(c, func(on *memory.Store) (store.Lease, error) { return on.Acquire(context.Background(), claim) })
}

func (c *cluster) Renew(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return logged(c, func(on *memory.Store) ([]store.Result, error) { return on.Renew(context.Background(), claims) })
}

func (c *cluster) Release(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return logged(c, func(on *memory.Store) ([]store.Result, error) { return on.Release(context.Background(), claims) })
}

func (c *cluster) Finish(_ context.Context, claim store.Claim, hold time.Duration) (store.Lease, error) {
	return logged(c, func(on *memory.Store) (store.Lease, error) { return on.Finish(context.Background(), claim, hold) })
}

func (c *cluster) Break(_ context.Context, name, owner string) (store.Lease, error) {
	return logged(c, func(on *memory.Store) (store.Lease, error) { return on.Break(context.Background(), name, owner) })
}

func (c *cluster) Get(ctx context.Context, name string) (store.Lease, error) {
	return c.node().Get(ctx, name)
}

func (c *cluster) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return c.node().List(ctx, prefix)
}

func (c *cluster) Survey(ctx context.Context, names []string) (store.Survey, error) {
	return c.node().Survey(ctx, names)
}

func (c *cluster) Fence(ctx context.Context, tx any, grant store.Lease) error {
	return c.node().Fence(ctx, tx, grant)
}

func (c *cluster) Unwrap() store.Store { return c.node() }

func (c *cluster) Replicas() int {
	if c.replica == nil {
		return 0
	}
	return 2
}

func (c *cluster) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.follow()
	shown := make([]time.Time, len(leases))
	for i, l := range leases {
		first, _ := c.primary.Get(ctx, l.Name)
		second, _ := c.replica.Get(ctx, l.Name)
		if first.Owner == l.Owner && second.Owner == l.Owner {
			shown[i] = earliest(first.Expires, second.Expires)
		}
	}
	return shown, nil
}

func (c *cluster) ledger() ([]int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.entries), nil
}

func (c *cluster) Connect(context.Context) (driver.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &session{cluster: c, failovers: c.failovers}, nil
}

func (c *cluster) Driver() driver.Driver { return nil }

// session is a connection to the cluster's ledger. It ends with its primary, as its fences do.
type session struct {
	cluster   *cluster
	failovers int
	entry     int64
	closed    bool
}

func (s *session) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	return s, s.Ping(ctx)
}

func (s *session) ExecContext(_ context.Context, query string, _ []driver.NamedValue) (driver.Result, error) {
	_, err := fmt.Sscanf(query, insertEntry, &s.entry)
	return driver.RowsAffected(1), err
}

func (s *session) Commit() error {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	if s.failovers != s.cluster.failovers {
		return errNetwork
	}
	s.cluster.entries = append(s.cluster.entries, s.entry)
	return nil
}

func (s *session) Ping(context.Context) error {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	if s.closed || s.failovers != s.cluster.failovers {
		return driver.ErrBadConn
	}
	return nil
}

func (s *session) Close() error {
	s.closed = true
	return nil
}

func (s *session) ResetSession(ctx context.Context) error { return s.Ping(ctx) }
func (s *session) Rollback() error                        { return nil }
func (s *session) Begin() (driver.Tx, error)              { return nil, errors.ErrUnsupported }
func (s *session) Prepare(string) (driver.Stmt, error)    { return nil, errors.ErrUnsupported }

func (s *session) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return nil, errors.ErrUnsupported
}
