package lease

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Lease acquires, renews and releases one named lease. It is safe for concurrent use: the Try methods run one at a
// time, and the other methods never block. Goroutines that share a Lease hold the lease together, so they need a mutex
// if they must also exclude each other.
type Lease struct {
	calls    *call.Calls
	clock    *clock.Clock
	claim    store.Claim  // its Owner is the one given to New, without a nonce
	exact    bool         // set by WithExactOwner
	fencer   store.Fencer // nil if the store cannot fence transactions
	dialect  dialect.Rules
	replicas *replicas.Follower  // nil if the store has no replicas
	turn     *semaphore.Weighted // held while a Try method is running
	guard    *guard.Control      // the guard from the last KeepAlive, or nil; protected by turn

	mu      sync.Mutex         // protects the fields below; never held during a call to the store
	tracker *ownership.Tracker // the current owner ID, and what it may have written
	held    bool               // the lease was granted, and the caller has not been told of a loss
	loss    error              // why the lease was lost; nil if it was not
	trust   clock.Trust
	grant   store.Lease // the most recent grant
	expires time.Time
}

// Option configures a [Lease]. Pass options to [New].
type Option func(*Lease)

// WithMetadata stores a note in the row, for people who look at the lease. The note can have up to 1,024 UTF-16 code
// units.
func WithMetadata(note string) Option {
	note = strings.Clone(note)
	return func(l *Lease) { l.claim.Metadata = note }
}

// WithExactOwner stores the owner in the row as it is, without a nonce, as the .NET package does. The owner can then
// have up to 128 UTF-16 code units. A process that restarts with the same owner gets its old row back immediately.
//
// The risk is that the store cannot tell two users of the same owner apart. Two processes, or two Leases in one
// process, would renew each other's row, both believe that they hold the lease, and release it under each other's work.
// The host name and process ID are not unique enough, because they are often the same in all containers. In addition, a
// release that has timed out can be applied after this Lease has acquired the lease again, and then deletes the new
// row. If the store has replicas, always use the same TTL for an owner, because a lagging replica that shows a longer
// lease from an earlier hold would count as a confirmation.
//
// Do not use this option to continue a lease in another process, because TryAcquire also succeeds if somebody else has
// held the lease in between. Use Client.Detach in package mutex for that.
func WithExactOwner() Option { return func(l *Lease) { l.exact = true } }

// New returns a Lease that is not yet acquired. It does not use the store.
//
// owner identifies the caller to people, in at most 111 UTF-16 code units. The TTL can be from 1 ms to 35 days, and is
// rounded up to whole milliseconds. It should be at least six round trips to the database plus the margin. If the
// arguments are invalid, the error has the class [store.ErrInvalid] and lists all their problems.
func New(st store.Store, name, owner string, ttl time.Duration, opts ...Option) (*Lease, error) {
	return newLease(clock.System(), st, name, owner, ttl, opts...)
}

func newLease(clk *clock.Clock, st store.Store, name, owner string, ttl time.Duration, opts ...Option) (*Lease, error) {
	if part := ttl % time.Millisecond; part > 0 {
		ttl += time.Millisecond - part
	}

	// Some web frameworks reuse the memory of their strings.
	name = strings.Clone(name)
	owner = strings.Clone(owner)

	l := &Lease{clock: clk, claim: store.Claim{Name: name, Owner: owner, TTL: ttl}, turn: semaphore.NewWeighted(1)}
	for _, opt := range opts {
		opt(l)
	}

	err := l.claim.Validate()
	if !l.exact {
		valid := l.claim
		valid.Owner = "checked below"
		err = errors.Join(valid.Validate(), store.ValidateInstance(owner))
	}
	if st == nil {
		err = errors.Join(fmt.Errorf("%w store: it must not be nil", store.ErrInvalid), err)
	}
	if err != nil {
		return nil, err
	}

	l.calls = call.New(st)
	l.replicas = replicas.New(st, clk)
	l.fencer, _ = store.As[store.Fencer](st)
	l.dialect = dialect.Of(st)
	l.tracker = l.newTracker()
	return l, nil
}

// newTracker returns the state of a new owner ID.
func (l *Lease) newTracker() *ownership.Tracker {
	claim := l.claim
	if !l.exact {
		claim.Owner = store.NewOwner(l.claim.Owner)
	}

	t := ownership.New(l.calls, l.clock, claim, l.timeout())
	if !l.exact { // With an exact owner, a late grant's row looks the same as that of a later hold.
		t.Late = func() { _ = t.CleanUp(context.Background(), l.timeout()) } // If this fails, the row expires.
	}
	return t
}

// Name returns the lease's name.
func (l *Lease) Name() string { return l.claim.Name }

// Owner returns the current owner ID, as it is stored in the row. It changes when TryAcquire is called after a refusal,
// a loss or a release.
func (l *Lease) Owner() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracker.Claim().Owner
}

// Token returns the fencing token of the most recent grant, or zero before the first one. The token is greater than
// that of every earlier grant of this name, to any owner. Renewals do not change it.
//
// Tokens come from a counter in the database, which can go back after a restore, an import or a forced failover.
func (l *Lease) Token() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grant.Token
}

// ExpiresAt returns when the row expires by the database's clock, as of the last successful TryAcquire or TryRenew. It
// returns the zero time before the first grant. Use it only for display, because the local clock may differ. To decide
// how long you can keep working, use [Lease.Remaining].
func (l *Lease) ExpiresAt() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.expires
}

// Remaining returns what is left of the trust window, which is how long you can rely on the lease without renewing it.
// Once it has returned zero, it keeps doing so until TryAcquire acquires the lease again.
func (l *Lease) Remaining() time.Duration {
	now := l.clock.Now()
	l.noticeExpiry(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.held || l.loss != nil {
		return 0
	}
	return max(l.trust.Left(now), 0)
}

// trustWindow returns how long the lease can be trusted after a successful request was sent.
func (l *Lease) trustWindow() time.Duration { return l.claim.TTL - limits.DefaultMargin(l.claim.TTL) }

// timeout returns the timeout of a call to the store. It is less than a third of the TTL, so that no statement waits in
// the database for longer than the row lives.
func (l *Lease) timeout() time.Duration { return limits.Call(l.trustWindow()) }
