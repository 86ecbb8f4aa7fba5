package scenario_test

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// pair is a primary with a replica that shows the same rows later. It is a store and a confirmer.
type pair struct {
	mu      sync.Mutex // also held during calls to the primary, which never blocks
	primary *memory.Store
	rows    map[string][]version // the versions of each row, in order

	lag     time.Duration
	frozen  time.Time              // the replica shows the rows of that time; zero: the current ones
	foreign map[string]store.Lease // rows that the replica shows instead of the primary's
	refuse  error                  // the error of each check; nil: checks work
	slow    time.Duration          // how long a check takes
	gate    chan struct{}          // checks hang until it is closed, even if their context ends; nil: they do not hang
	stuck   string                 // only checks for this name hang; "" means any name
	hanging atomic.Int64
	flying  int // the number of running checks
	most    int // the greatest number so far
	checks  []seenCheck
}

type version struct {
	at  time.Time
	row store.Lease // zero: deleted
}

// seenCheck is a check that the replica has received.
type seenCheck struct {
	at     time.Duration
	leases int
}

var _ store.Confirmer = (*pair)(nil)

// pairRig is a rig whose store has a replica.
type pairRig struct {
	*rig
	*pair
}

func newPairRig(t *testing.T) *pairRig {
	r := newRig(t)
	p := &pair{primary: r.mem, rows: map[string][]version{}, foreign: map[string]store.Lease{}}
	r.faults = faultstore.Wrap(p)
	t.Cleanup(func() { p.set(func() { p.refuse = errDown; p.free() }) })
	return &pairRig{rig: r, pair: p}
}

// set changes the replica's faults.
func (p *pair) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// freeze, follow, hang and free must be called in set.
func (p *pair) freeze() { p.frozen = time.Now().Add(-1) }
func (p *pair) follow() { p.frozen = time.Time{} }
func (p *pair) hang()   { p.gate = make(chan struct{}) }

func (p *pair) free() {
	if p.gate != nil {
		close(p.gate)
		p.gate = nil
	}
}

func (p *pair) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.record([]store.Claim{c})
	return p.primary.Acquire(ctx, c)
}

func (p *pair) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.record(claims)
	return p.primary.Renew(ctx, claims)
}

func (p *pair) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.record(claims)
	return p.primary.Release(ctx, claims)
}

func (p *pair) record(claims []store.Claim) {
	for _, c := range claims {
		row, _ := p.primary.Get(context.Background(), c.Name)
		p.rows[c.Name] = append(p.rows[c.Name], version{time.Now(), row})
	}
}

// shows returns the row of a name on the replica. Called with mu held.
func (p *pair) shows(name string) store.Lease {
	if row, ok := p.foreign[name]; ok {
		return row
	}
	horizon := time.Now().Add(-p.lag)
	if !p.frozen.IsZero() {
		horizon = p.frozen.Add(-p.lag)
	}
	var row store.Lease
	for _, v := range p.rows[name] {
		if !v.at.After(horizon) {
			row = v.row
		}
	}
	return row
}

func (p *pair) Replicas() int { return 1 }

// Confirm implements [store.Confirmer].
func (p *pair) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	p.mu.Lock()
	p.checks = append(p.checks, seenCheck{time.Duration(time.Now().UnixNano()), len(leases)})
	p.flying++
	p.most = max(p.most, p.flying)
	defer p.set(func() { p.flying-- })
	gate, slow := p.gate, p.slow
	hangs := gate != nil && (p.stuck == "" || slices.ContainsFunc(leases, func(l store.Lease) bool { return l.Name == p.stuck }))
	p.mu.Unlock()
	if hangs {
		p.hanging.Add(1)
		<-gate
		p.hanging.Add(-1)
	}
	if slow > 0 { // a channel of a timer without a wait can crash the race detector's runtime in a bubble
		select {
		case <-time.After(slow):
		case <-ctx.Done():
			return nil, &store.UnavailableError{Op: "confirm", Err: ctx.Err()}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	shown := make([]time.Time, len(leases))
	if p.refuse != nil {
		return shown, p.refuse
	}
	for i, l := range leases {
		if row := p.shows(l.Name); row.Owner == l.Owner {
			shown[i] = row.Expires
		}
	}
	return shown, nil
}

// promote makes the replica the primary, with the rows that it shows. The old primary is gone, and no replica is left
// to confirm.
func (r *pairRig) promote() {
	r.set(func() {
		next := memory.New()
		for name := range r.rows {
			row := r.shows(name)
			if left := time.Until(row.Expires).Truncate(time.Millisecond); row.Owner != "" && left > 0 {
				_, err := next.Acquire(context.Background(), store.Claim{Name: name, Owner: row.Owner, TTL: left})
				require.NoError(r.t, err)
			}
		}
		r.primary, r.mem = next, next
		r.refuse = downError(errDown)
	})
}

// checking returns the number of goroutines that check a replica.
func checking() int {
	buf := make([]byte, 1<<20)
	stacks := string(buf[:runtime.Stack(buf, true)])
	return strings.Count(stacks, ".(*pair).Confirm(") + strings.Count(stacks, "replicas.(*Follower).fire(")
}

// checked returns when the replica was checked since the rig began, and for how many leases.
func (r *pairRig) checked() []seenCheck {
	r.mu.Lock()
	defer r.mu.Unlock()
	checks := make([]seenCheck, len(r.checks))
	for i, l := range r.checks {
		checks[i] = seenCheck{l.at - time.Duration(r.start.UnixNano()), l.leases}
	}
	return checks
}
