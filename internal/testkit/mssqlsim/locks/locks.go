package locks

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Mode is the strength of a lock.
type Mode uint8

// The modes. Shared is compatible with Shared and Update; all other combinations conflict.
const (
	Shared Mode = iota + 1
	Update
	Exclusive
)

func (m Mode) String() string {
	switch m {
	case Shared:
		return "S"
	case Update:
		return "U"
	case Exclusive:
		return "X"
	}
	return fmt.Sprintf("mode %d", uint8(m))
}

func compatible(a, b Mode) bool {
	return a != Exclusive && b != Exclusive && (a == Shared || b == Shared)
}

// Resource is what is locked. Two resources are the same if they compare equal.
type Resource struct {
	Space string // a table, or a kind of thing
	Key   string // a row's key within it
}

// Forever is a timeout without limit.
const Forever time.Duration = -1

// Errors of a request, besides the end of its context.
var (
	ErrTimeout  = errors.New("locks: the timeout passed before the lock was granted")
	ErrDeadlock = errors.New("locks: chosen as the victim of a deadlock")
)

// Manager holds all locks of one server.
type Manager struct {
	mu     sync.Mutex
	queues map[Resource]*queue
}

// New returns a manager without locks.
func New() *Manager { return &Manager{queues: make(map[Resource]*queue)} }

// Session is a party that can wait for others. It waits for at most one lock at a time.
type Session struct {
	manager *Manager

	// guarded by manager.mu
	waiting *request
	weight  int
}

// Session returns a new party.
func (m *Manager) Session() *Session { return &Session{manager: m} }

// SetWeight sets the cost of rolling this session back. The lightest session of a deadlock is the victim. If several
// are equally light, it is the one whose request completed the deadlock.
func (s *Session) SetWeight(weight int) {
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()
	s.weight = weight
}

// Owner is a group of locks within a session that are released together.
type Owner struct {
	session *Session
	holds   map[Resource]*hold // guarded by session.manager.mu
}

// Owner returns a new group without locks.
func (s *Session) Owner() *Owner { return &Owner{session: s, holds: make(map[Resource]*hold)} }

// hold counts the locks of one owner on one resource, by mode.
type hold struct {
	owner  *Owner
	counts [Exclusive + 1]int
}

func (h *hold) mode() Mode {
	for mode := Exclusive; mode > 0; mode-- {
		if h.counts[mode] > 0 {
			return mode
		}
	}
	return 0
}

// request is a waiting request. When it leaves its queue, exactly one value is sent to result.
type request struct {
	owner    *Owner
	resource Resource
	mode     Mode
	result   chan error
}

// Lock locks the resource, and waits for it at most timeout, which may be [Forever] or 0. It returns nil, [ErrTimeout],
// [ErrDeadlock] or the cause of the context's end. Each success needs one [Owner.Unlock] with the same mode, or an
// [Owner.UnlockAll].
func (o *Owner) Lock(ctx context.Context, resource Resource, mode Mode, timeout time.Duration) error {
	m := o.session.manager
	m.mu.Lock()
	q := m.queue(resource)
	r := &request{owner: o, resource: resource, mode: mode, result: make(chan error, 1)}
	if q.grantable(r, q.waits) {
		q.grant(r)
		m.mu.Unlock()
		return nil
	}
	if timeout == 0 {
		m.mu.Unlock()
		return ErrTimeout
	}
	if o.session.waiting != nil {
		panic("locks: a session waits for one lock at a time")
	}
	q.enqueue(r)
	o.session.waiting = r
	m.breakDeadlocks(o.session)
	m.mu.Unlock()

	return m.await(ctx, r, timeout)
}

func (m *Manager) await(ctx context.Context, r *request, timeout time.Duration) error {
	var expired <-chan time.Time
	if timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		expired = timer.C
	}
	var why error
	select {
	case err := <-r.result:
		return err
	case <-expired:
		why = ErrTimeout
	case <-ctx.Done():
		why = context.Cause(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.owner.session.waiting != r {
		// The request was settled between the select and the mutex. Keep that result, or the lock would never be
		// released.
		return <-r.result
	}
	m.withdraw(r)
	return why
}

// Unlock undoes one success of Lock. It panics if the lock is not held.
func (o *Owner) Unlock(resource Resource, mode Mode) {
	m := o.session.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	h := o.holds[resource]
	if h == nil || h.counts[mode] == 0 {
		panic(fmt.Sprintf("locks: %v on %v is not held", mode, resource))
	}
	h.counts[mode]--
	if h.mode() == 0 {
		m.drop(resource, h)
	}
	m.settle(resource)
}

// UnlockAll releases all locks of the owner.
func (o *Owner) UnlockAll() {
	m := o.session.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	for resource, h := range o.holds {
		m.drop(resource, h)
		m.settle(resource)
	}
}

// Holds returns the strongest mode in which the owner holds the resource, 0 if it does not.
func (o *Owner) Holds(resource Resource) Mode {
	m := o.session.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	if h := o.holds[resource]; h != nil {
		return h.mode()
	}
	return 0
}

func (m *Manager) drop(resource Resource, h *hold) {
	delete(h.owner.holds, resource)
	m.queues[resource].remove(h)
}

// Count returns the numbers of held locks and of waiting requests. Both are 0 when all sessions have finished.
func (m *Manager) Count() (holds, waits int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, q := range m.queues {
		holds += len(q.holds)
		waits += len(q.waits)
	}
	return holds, waits
}

// Excludes reports whether the session has an exclusive lock on any resource of a space.
func (s *Session) Excludes(space string) bool {
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()
	for resource, q := range s.manager.queues {
		for _, h := range q.holds {
			if resource.Space == space && h.owner.session == s && h.mode() == Exclusive {
				return true
			}
		}
	}
	return false
}
