package replicas

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Target is a held lock. Its methods must not block.
type Target interface {
	// Claim identifies the row to look for, and Remaining returns what is left of the trust window. Both may be called
	// with the follower's mutex held.
	Claim() store.Claim
	Remaining() time.Duration

	// Confirmed reports that the replicas show the renewal that was sent at sent.
	Confirmed(sent clock.Instant)

	// Failed reports that the replicas are late to show a renewal, or do not respond. It is called at most once for
	// each renewal.
	Failed(err error)
}

// Lock follows the renewals of one held lock.
type Lock struct {
	follower *Follower
	target   Target
	renew    time.Duration
	trust    time.Duration
	group    *group

	// Guarded by Follower.mu.
	unconfirmed unconfirmedRenewals
	reported    bool // a failure has been reported since the last renewal
	stopped     bool
}

// group holds locks with similar renewal intervals, which are checked together. It is guarded by Follower.mu.
//
// A group has at most one check in flight, because a second check would only add load to replicas that are already
// slow. Groups do not wait for each other, or a check that hangs for seconds could make a lock with a short TTL run
// out. A group needs no goroutine between checks, and no timer while all its renewals are confirmed.
type group struct {
	behind map[*Lock]struct{} // locks with unconfirmed renewals
	timer  *time.Timer        // nil before the first check
	next   time.Time          // when the timer fires, or zero if it is stopped
	ended  time.Time          // when the last check ended
	cancel context.CancelFunc // cancels the check in flight; nil if there is none
}

// Follow starts to follow a held lock. renew is its renewal interval, and trust is the length of its trust window.
func (f *Follower) Follow(t Target, renew, trust time.Duration) *Lock {
	f.mu.Lock()
	defer f.mu.Unlock()

	slot := bits.Len64(uint64(renew))
	g := f.groups[slot]
	if g == nil {
		g = &group{behind: map[*Lock]struct{}{}}
		f.groups[slot] = g
	}
	return &Lock{follower: f, target: t, renew: renew, trust: trust, group: g}
}

// gather is the delay between a renewal and its first check. The results of a batch of renewals arrive at nearly the
// same time, and the delay lets them share a check. It costs little, because replicas rarely show a renewal sooner.
const gather = 20 * time.Millisecond

// Renewed records a renewal that the primary has acknowledged. It extends the trust window only when the replicas show
// it.
func (l *Lock) Renewed(sent clock.Instant, expires time.Time) {
	f := l.follower
	now := f.clk.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || l.stopped {
		return
	}

	l.unconfirmed.add(renewal{sent, expires}, now, l.trust)
	l.reported = false
	l.group.behind[l] = struct{}{}
	f.schedule(l.group, gather)
}

// Stop ends the checks of a lock. It also cancels the check in flight if that has no other locks, because Unlock must
// not wait for it. Stop may be called more than once.
func (l *Lock) Stop() {
	l.follower.mu.Lock()
	defer l.follower.mu.Unlock()
	l.unconfirmed = nil
	l.stopped = true
	delete(l.group.behind, l)
	if len(l.group.behind) == 0 {
		l.group.stop()
	}
}

// Close cancels all checks and waits for them. That is quick, because package call does not wait for a store that
// ignores the cancellation. Close does nothing on a nil Follower.
func (f *Follower) Close() {
	if f == nil {
		return
	}
	f.mu.Lock()
	f.closed = true
	for _, g := range f.groups {
		g.stop()
	}
	f.mu.Unlock()
	f.running.Wait()
}

// stop stops the timer and cancels the check in flight. Called with mu held.
func (g *group) stop() {
	if !g.next.IsZero() {
		g.timer.Stop()
		g.next = time.Time{}
	}
	if g.cancel != nil {
		g.cancel()
	}
}

// schedule sets the timer for the next check, unless an earlier check is already scheduled. If a check is in flight,
// that check schedules the next one when it ends. schedule is called with mu held.
func (f *Follower) schedule(g *group, wait time.Duration) {
	if g.cancel != nil {
		return
	}

	now := time.Now()
	wait = max(wait, g.ended.Add(minPause).Sub(now))
	at := now.Add(wait)
	if !g.next.IsZero() && !at.Before(g.next) {
		return
	}

	g.next = at
	if g.timer == nil {
		g.timer = time.AfterFunc(wait, func() { f.fire(g) })
		return
	}
	g.timer.Reset(wait)
}

// fire runs a check on the timer's goroutine. It may be called after the timer was stopped or reset, so it first makes
// sure that a check is due.
func (f *Follower) fire(g *group) {
	f.mu.Lock()
	if f.closed || g.cancel != nil || g.next.IsZero() || time.Now().Before(g.next) {
		f.mu.Unlock()
		return
	}

	g.next = time.Time{}
	list := f.urgent(g)
	if len(list) == 0 {
		f.mu.Unlock()
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	f.running.Add(1) // closed is not set yet, so Close will wait for this
	f.mu.Unlock()
	defer f.running.Done()
	defer cancel()

	for some := range slices.Chunk(list, store.MaxBatch) {
		f.check(ctx, some)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	g.cancel = nil
	g.ended = time.Now()
	pause := f.pause(g)
	if !f.closed && len(g.behind) > 0 {
		f.schedule(g, pause)
	}
}

// candidate is a lock to check.
type candidate struct {
	lock  *Lock
	lease store.Lease // Left is what remains of the trust window
}

// urgent returns the locks to check, beginning with those whose trust window ends first. It drops the locks whose
// window has ended, because their guards' own timers end them. It is called with mu held.
func (f *Follower) urgent(g *group) []candidate {
	list := make([]candidate, 0, len(g.behind))
	for l := range g.behind {
		left := l.target.Remaining()
		if left <= 0 {
			l.unconfirmed = nil
			delete(g.behind, l)
			continue
		}

		claim := l.target.Claim()
		lease := store.Lease{
			Name:    claim.Name,
			Owner:   claim.Owner,
			Expires: l.unconfirmed.newest().expires,
			Left:    left,
		}
		list = append(list, candidate{l, lease})
	}

	slices.SortFunc(list, func(a, b candidate) int { return cmp.Compare(a.lease.Left, b.lease.Left) })
	return list
}

// check asks the replicas once, and reports the results to the locks. As for a renewal, its timeout is a third of the
// shortest remaining trust window.
func (f *Follower) check(ctx context.Context, list []candidate) {
	leases := make([]store.Lease, len(list))
	for i, s := range list {
		leases[i] = s.lease
	}
	left := list[0].lock.target.Remaining()
	shown, err := f.renewals.Confirm(ctx, max(left/3, limits.MinCall), leases)

	confirmed := make([]renewal, len(list))
	late := make([]time.Duration, len(list))
	now := f.clk.Now()
	f.mu.Lock()
	for i, s := range list {
		l := s.lock
		confirmed[i] = l.unconfirmed.confirm(shown[i])
		if confirmed[i] != (renewal{}) {
			l.reported = false // the lock is no longer at risk
		}
		if len(l.unconfirmed) == 0 { // also if the lock was stopped
			delete(l.group.behind, l)
			continue
		}

		// Replicas are always a little behind. That counts as a failure only when the next renewal is due.
		since := now.Since(l.unconfirmed[0].sent)
		atRisk := err != nil || since >= l.renew
		if atRisk && !l.reported {
			l.reported = true
			late[i] = since
		}
	}
	f.mu.Unlock()

	for i, s := range list { // confirmations come first, because they count only until the trust window ends
		if confirmed[i] != (renewal{}) {
			s.lock.target.Confirmed(confirmed[i].sent)
		}
	}
	for i, s := range list {
		if late[i] > 0 {
			s.lock.target.Failed(notConfirmed(late[i], cmp.Or(err, errBehind)))
		}
	}
}

// pause returns the backoff before the next check. It is short enough that no lock's trust window ends before that
// check. It is called with mu held.
func (f *Follower) pause(g *group) time.Duration {
	now := f.clk.Now()
	pause := maxPause
	for l := range g.behind {
		left := l.target.Remaining()
		pause = min(pause, pauseAfter(now.Since(l.unconfirmed.newest().sent)), max(left/4, minPause))
	}
	return pause
}
