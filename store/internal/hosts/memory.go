package hosts

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// memory is what a store knows about the primary that has its locks.
type memory struct {
	// primary is the last one that was able to commit. A primary without its standbys does not count, because it may be a
	// standby that was promoted by mistake.
	primary Node
	host    int       // where the store found it
	waiting time.Time // when the waiting period began; zero if it is not running
}

// remember records that the store uses a node.
func (m *memory) remember(host int, n Node) {
	if n.mayCommit() {
		*m = memory{primary: n, host: host}
	}
}

// isFamiliar reports whether a node continues the remembered primary's history, as far as the store can tell.
func (m *memory) isFamiliar(n Node) bool {
	behind := n.Timeline != 0 && n.Timeline < m.primary.Timeline
	return !n.IsForeign(m.primary) && !behind
}

// beginWaiting starts the waiting period, unless it is running.
func (m *memory) beginWaiting() { m.waiting = cmp.Or(m.waiting, time.Now()) }

// isWaiting reports whether the waiting period has begun and is not over.
func (m *memory) isWaiting() bool { return !m.waiting.IsZero() && m.waitLeft() > 0 }

// waitLeft returns the rest of the waiting period.
func (m *memory) waitLeft() time.Duration {
	return max(0, limits.WaitingPeriod()-time.Since(cmp.Or(m.waiting, time.Now())))
}

// errWaiting says why the store does not use a node yet, and for how long.
func (m *memory) errWaiting(n Node) error {
	why := fmt.Errorf("the server is on timeline %d, but this process has already used timeline %d",
		n.Timeline, m.primary.Timeline)
	if n.IsForeign(m.primary) {
		why = fmt.Errorf("the server belongs to system %s, but this process has been using system %s",
			n.System, m.primary.System)
	}

	return &servererr.AdviceError{
		Err: cmp.Or(n.Refusal, why),
		Remedy: fmt.Sprintf("if it remains the only primary, this process follows it in %v; stop it if it is the wrong server",
			m.waitLeft().Round(time.Second)),
	}
}

// Single checks the connections of a store whose connection string has one host. That host may be a proxy or a DNS name
// that leads to different servers over time. The zero value is ready to use.
type Single struct {
	mu     sync.Mutex
	memory memory
}

// Admit applies [situation.mayFollow] to a new connection. It also waits before it accepts a node that has left its
// cluster. A node that the store has never seen in a cluster may have been retired long ago, so it is accepted at once.
//
// Another system is not rejected for good, because an upgrade by logical replication looks exactly like that.
func (s *Single) Admit(n Node) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	m := &s.memory
	wentBack := n.Role == Primary && !m.isFamiliar(n) && !n.IsForeign(m.primary)
	leftCluster := n.Role == Outsider && m.primary.Quorum == NeedsQuorum
	if wentBack || leftCluster {
		m.beginWaiting()
		if m.waitLeft() > 0 {
			return m.errWaiting(n)
		}
	}

	m.remember(0, n)
	return nil
}
