package sqlpool

import (
	"maps"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

const (
	// maxLeases bounds the memory that is used for leases that are never released.
	maxLeases = 1000

	// withSpare is the number of sessions of a pool that has a spare one for renewals.
	withSpare = 2
)

// leases has the expiry of each lease for which a pool keeps a session, by owner ID.
type leases map[string]time.Time

func (l leases) add(c store.Claim) {
	l[strings.Clone(c.Owner)] = time.Now().Add(c.TTL)
	if len(l) > maxLeases {
		for owner := range l { // any lease will do, because its next renewal adds it again
			delete(l, owner)
			break
		}
	}
}

// anyLive forgets the expired leases, and reports whether any are left.
func (l leases) anyLive() bool {
	now := time.Now()
	maps.DeleteFunc(l, func(_ string, end time.Time) bool { return end.Before(now) })
	return len(l) > 0
}

// hasHolder reports whether this process will renew or release a claim's row. A job's record, a pause and a detached lock
// can last for weeks, but the process that writes them does not come back to them.
func hasHolder(c store.Claim) bool {
	kind := handle.KindOf(c.Owner)
	attached := kind == handle.Plain || kind == handle.Borrowed
	return attached && !strings.HasPrefix(c.Name, store.Records)
}

func (o *ownSessions) held(c store.Claim) {
	if c.TTL <= o.maxIdle || !hasHolder(c) { // the renewals of a shorter lease keep a session in use
		return
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.long.add(c)
}

func (o *ownSessions) released(c store.Claim) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.long, c.Owner)
	delete(o.renewed, c.Owner)
}

func (o *ownSessions) renewing(c store.Claim) {
	if !hasHolder(c) {
		return
	}
	o.held(c)

	o.mu.Lock()
	defer o.mu.Unlock()
	o.renewed.add(c)
}

func (o *ownSessions) spare(c store.Claim) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if _, held := o.renewed[c.Owner]; !held {
		return
	}

	refused := o.growth.failure != nil && time.Since(o.growth.ended) < retryReplacement
	backingOff := c.TTL >= shortLease && time.Now().Before(o.growth.backoffEnd)
	lacksSpare := o.count < min(withSpare, o.size) && len(o.growth.logins) == 0
	if lacksSpare && !refused && !backingOff {
		o.open(nil)
	}
}
