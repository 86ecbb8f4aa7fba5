// Package hosts moves a store away from a host that has stopped committing, if its address names several.
//
// A host that refuses logins is simply skipped. But a frozen one accepts connections, and a primary without its standbys
// even accepts logins. Each call would wait there until its time limit. So when a call is overdue, the other hosts are
// asked for a commit. If one of them commits and this one does not, the store leaves it: it closes all connections to
// it, which ends their calls with an unclear outcome, and logs in to the other host first.
//
// No lock is safe because of this package. The servers decide which of them may commit.
package hosts

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/limits"
)

// patience is when a call is overdue, how long its host may then be silent in a probe, and the time between two probes of
// a host. Together that is at most 1.5 s from a failover to the next login.
const patience = 500 * time.Millisecond

// Dial opens a connection.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Probe logs in to a host by its number in the address, and commits a change that leaves nothing behind. It must use dial,
// and return when ctx ends.
type Probe func(ctx context.Context, host int, dial Dial) error

// List is the hosts of an address.
type List struct {
	names []string
	dial  Dial
	probe Probe

	turn chan struct{} // full while a call searches, so the probes do not grow with the overdue calls
	due  []time.Time   // when each host may be probed again; guarded by turn

	mu     sync.Mutex
	visits []*Visit // one for each host, in the order in which to try them
}

// New returns a List in the order of the names.
func New(names []string, dial Dial, probe Probe) *List {
	l := &List{names: names, dial: dial, probe: probe, turn: make(chan struct{}, 1), due: make([]time.Time, len(names))}
	for host := range names {
		l.visits = append(l.visits, l.newVisit(host))
	}
	return l
}

// Visits returns the hosts for one login, in the order in which to try them.
func (l *List) Visits() []*Visit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.visits)
}

// Visit is the use of a host, until the store leaves it. The methods of a nil Visit do nothing, which suits an address with
// one host.
type Visit struct {
	Host int // its number in the address, from 0

	list *List
	ctx  context.Context // ends when the store leaves the host; the cause says why
	end  context.CancelCauseFunc
}

func (l *List) newVisit(host int) *Visit {
	v := &Visit{Host: host, list: l}
	v.ctx, v.end = context.WithCancelCause(context.Background())
	return v
}

// OnLeave is [context.AfterFunc] for the end of the visit. It is how a store ends its logins and connections.
func (v *Visit) OnLeave(f func()) (stop func() bool) {
	if v == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(v.ctx, f)
}

// Watch says that a call or a login waits for the host, until answered is called. That must happen exactly once.
func (v *Visit) Watch() (answered func()) {
	if v == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(v.ctx)
	searched := make(chan struct{})
	overdue := time.AfterFunc(patience, func() {
		defer close(searched)
		v.search(ctx)
	})
	return func() {
		cancel()
		if !overdue.Stop() {
			<-searched
		}
	}
}

// Left says why the store has left the host, or returns nil.
func (v *Visit) Left() error {
	if v == nil {
		return nil
	}
	return context.Cause(v.ctx)
}

// Explain adds that to the error of a call.
func (v *Visit) Explain(err error) error {
	if err != nil && v.Left() != nil {
		return fmt.Errorf("%w: %w", v.Left(), err)
	}
	return err
}

// search leaves the host as soon as another one commits and it does not. ctx ends with the overdue call.
func (v *Visit) search(ctx context.Context) {
	l := v.list
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return
	}
	// The other hosts come first. So a primary that is only overloaded gets no further logins, as long as they are standbys.
	for other := l.another(ctx, v.Host); ctx.Err() == nil; other = l.another(ctx, v.Host) {
		// The call may be waiting for a locked row, or the whole cluster may have stood still until now.
		if !l.commits(ctx, v.Host, patience) && ctx.Err() == nil {
			l.leave(v, other) // that ends ctx
		}
	}
}

// another probes all hosts but one, again and again, and returns the first that commits. If ctx ends first, it returns -1.
func (l *List) another(ctx context.Context, except int) int {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fit := make(chan int, len(l.names))
	for host := range l.names {
		probes.Go(func() {
			for host != except && ctx.Err() == nil {
				if l.commits(ctx, host, limits.Silence) {
					fit <- host
					return
				}
			}
		})
	}
	select {
	case host := <-fit:
		return host
	case <-ctx.Done():
		return -1
	}
}

// commits probes a host as soon as that is due, and reports whether it has committed. Only its silence is limited, because
// a probe takes up to ten round trips, and the host may be far away.
func (l *List) commits(ctx context.Context, host int, silence time.Duration) bool {
	select {
	case <-time.After(time.Until(l.due[host])):
	case <-ctx.Done():
		return false
	}
	l.due[host] = time.Now().Add(patience)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(silence, cancel)
	defer limit.Stop()
	return l.probe(ctx, host, func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.dial(ctx, network, address)
		return socket{conn, func() { limit.Reset(silence) }}, err
	}) == nil
}

// socket reports each wait for the host.
type socket struct {
	net.Conn
	waits func()
}

func (s socket) Read(b []byte) (int, error) {
	s.waits()
	return s.Conn.Read(b)
}

// leave ends a visit. From now on its host is the last one to try, and better the first.
func (l *List) leave(v *Visit, better int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.visits[slices.IndexFunc(l.visits, func(o *Visit) bool { return o.Host == better })]
	between := slices.DeleteFunc(l.visits, func(o *Visit) bool { return o == v || o == first })
	l.visits = slices.Concat([]*Visit{first}, between, []*Visit{l.newVisit(v.Host)})
	v.end(fmt.Errorf("%s does not commit, so the store has moved to %s", l.names[v.Host], l.names[better]))
}
