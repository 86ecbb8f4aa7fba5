package chaos

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/store"
)

// topology is a database for the clients of a run, with its faults.
type topology interface {
	// store returns the store of client i. Each client has its own network.
	store(i int) store.Store
	// inspector returns the operator's store.
	inspector() store.Inspector
	// ledger returns a ledger in the same database as the locks, or nil.
	ledger() *ledger
	// faults returns the possible faults. If their order changes, so do the runs of all seeds.
	faults() []fault
	// limits returns what the checkers may assume, according to the documentation.
	limits() limits
	// settle ends all remaining faults, and lets hung calls continue.
	settle()
	close()
}

// fault is one kind of fault.
type fault struct {
	name string
	// resource is used by only one fault at a time. "" is the network of one client; other resources are shared.
	resource string
	longest  time.Duration
	// begin starts the fault. The returned function ends it. Both may use rng.
	begin func(rng *rand.Rand, client int) (heal func())
	// hits returns how often the fault has affected something.
	hits func() int
}

// network is the resource of faults that affect all clients' networks.
const network = "network"

// limits are the bounds that the checkers apply to a topology.
type limits struct {
	overlap time.Duration // the longest that two guards of one name may be live together
	late    time.Duration // how long an abandoned statement may still be executed
	// outlives is set if a statement may be executed even after its connection has ended, because a real server notices
	// that only later.
	outlives bool
	clock    check.Clock
	timers   time.Duration // the greatest delay of a timer
	// unordered is set if clients may learn of their grants in another order than they were granted in, or if a
	// failover may lose the grant with the greatest token.
	unordered bool
	forks     bool // a failover may lose acknowledged writes, so no single table explains all responses

	crashes []string // the faults that may undo a release
}

// tally counts what faults have affected.
type tally struct {
	mu  sync.Mutex
	hit map[string]int
}

func (t *tally) add(fault string, hits int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hit == nil {
		t.hit = map[string]int{}
	}
	t.hit[fault] += hits
}

// of returns the function hits of a fault.
func (t *tally) of(fault string) func() int {
	return func() int {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.hit[fault]
	}
}

// line is a network with a delay. Without it, dependent events would happen at the same moment of fake time.
type line struct {
	inner store.Store
	mu    sync.Mutex
	rng   *rand.Rand
}

func (l *line) travel() {
	l.mu.Lock()
	d := 200*time.Microsecond + time.Duration(l.rng.ExpFloat64()*float64(2*time.Millisecond))
	l.mu.Unlock()
	time.Sleep(d)
}

func overLine[T any](l *line, call func() (T, error)) (T, error) {
	l.travel()
	result, err := call()
	l.travel()
	return result, err
}

func (l *line) Unwrap() store.Store { return l.inner }

// Passes implements [store.Passer] if the store inside does.
func (l *line) Passes(st store.Store) bool {
	inner, ok := l.inner.(store.Passer)
	return ok && st == l && inner.Passes(l.inner)
}

func (l *line) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return overLine(l, func() (store.Lease, error) { return l.inner.Acquire(ctx, c) })
}

func (l *line) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return overLine(l, func() ([]store.Result, error) { return l.inner.Renew(ctx, claims) })
}

func (l *line) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return overLine(l, func() ([]store.Result, error) { return l.inner.Release(ctx, claims) })
}
