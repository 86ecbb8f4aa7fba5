package hosts

import (
	"context"
	"errors"
	"time"
)

// Route ties a store's connections to one host, from the scan that chooses the host until the store leaves it. All
// methods except Admit do nothing on a nil Route, which suits a connection string with one host.
type Route struct {
	Host int // the index in [Config.Names]

	list    *List
	ctx     context.Context // canceled when the store leaves the host; the cause says why
	end     context.CancelCauseFunc
	overdue int // the number of overdue calls; guarded by list.mu
}

func newRoute(l *List, host int) *Route {
	r := &Route{Host: host, list: l}
	r.ctx, r.end = context.WithCancelCause(context.Background())
	return r
}

var errChanged = errors.New("the server has restarted or changed its role since the store compared it with the other hosts")

// Admit returns an error if a new connection has not found the server that the scan chose. A restart counts as a change,
// because another host may have been promoted while this one was down.
func (r *Route) Admit(n Node) error {
	l := r.list
	l.mu.Lock()
	defer l.mu.Unlock()
	if r != l.route {
		return r.Left()
	}
	if n.Refusal != nil {
		l.doubted = true
		return n.Refusal
	}

	restarted := 0 < n.Uptime && n.Uptime < time.Since(l.scanned)
	if restarted || !isEquivalent(n, l.inUse, len(l.config.Names)) {
		l.doubted = true
		return errChanged
	}
	return nil
}

// isEquivalent reports whether a scan would treat two nodes alike. The replicas behind a load balancer are all equivalent.
func isEquivalent(a, b Node, hosts int) bool {
	sameHistory := a.System == b.System && a.Timeline == b.Timeline
	sameStanding := a.Role == b.Role && a.HasMajority(hosts) == b.HasMajority(hosts)
	interchangeable := a.Role == Replica || a.Server == b.Server || a.SharesLocks(b, hosts)
	return sameHistory && sameStanding && interchangeable
}

// OnLeave is like [context.AfterFunc], but the function runs when the store leaves the host. A store uses it to close
// its connections to the host.
func (r *Route) OnLeave(f func()) (stop func() bool) {
	if r == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(r.ctx, f)
}

// Watch reports that a call or a connection attempt is waiting for the host, until done is called. While it is overdue, the
// List looks for a host that commits. done must be called exactly once.
func (r *Route) Watch() (done func()) {
	if r == nil {
		return func() {}
	}
	l := r.list
	l.mu.Lock()
	defer l.mu.Unlock()
	if r == l.route && l.scanIsDue() {
		l.startScan()
	}

	count := func(calls int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		r.overdue += calls
		if r == l.route && r.overdue > 0 {
			l.startScan()
		}
	}

	timer := time.AfterFunc(overdueAfter, func() { count(1) })
	return func() {
		if !timer.Stop() {
			count(-1)
		}
	}
}

// AwaitVerdict waits until a scan has decided whether to leave the host. It is for a watched call that has failed in a way
// that may be the host's fault, so that the call can still be retried elsewhere. It returns at once if no call is overdue.
func (r *Route) AwaitVerdict(ctx context.Context) {
	if r == nil {
		return
	}
	l := r.list
	l.mu.Lock()
	defer l.mu.Unlock()
	if r == l.route && r.overdue > 0 {
		_, _ = l.awaitScan(ctx) // the caller gets the result from Left
	}
}

// Left returns why the store has left the host, or nil.
func (r *Route) Left() error {
	if r == nil {
		return nil
	}
	return context.Cause(r.ctx)
}

// Explain replaces the error of a call if the store has left the host. The driver would only report that the store has
// closed the connection.
func (r *Route) Explain(err error) error {
	if why := r.Left(); err != nil && why != nil {
		return why
	}
	return err
}
