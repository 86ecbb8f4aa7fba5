package mutex

import (
	"context"
	"errors"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/client/link"
)

// This file detects callers that would wait for a lock that they hold themselves (the respect-the-caller rule in
// ARCHITECTURE.md).
//
// For a single name, the check is simple: if the store reports a holder whose guard is in the caller's context, the
// caller gets ErrNested. For a set, holding one name while waiting for another is legitimate. It becomes a deadlock
// only when every name is held by a waiting caller. For example, if both holders of a semaphore with two slots wait for
// a second slot, neither will ever get one.

// nesting tracks those callers of a [waitList] whose contexts carry guards, in order to find callers that wait for a
// lock that they hold themselves. Client.mu guards all fields.
type nesting struct {
	fresh   map[*waiter]struct{} // not yet moved to carried, because most callers get their lock without a refusal
	carried map[string]*carriers // by the guard's owner ID
	unsure  bool                 // a holder's background work has waited; the holder may be waiting for that work
	warned  bool
}

// hasOuterLock reports whether ctx carries a guard, and is canceled when that guard's context is. If so, the guard's
// holder must be waiting for the call that uses ctx, because an Unlock would cancel that call. If
// [context.WithoutCancel] has cut the link, the call may instead be background work that the holder does not wait for.
func hasOuterLock(ctx context.Context) bool {
	if ctx == nil {
		return false
	}

	for innermost := range guard.Carried(ctx) {
		return link.Of(innermost).IsOuter(ctx)
	}
	return false
}

// carriers are the waiting callers whose contexts carry the same guard.
type carriers struct {
	guard   *Guard
	waiters map[*waiter]struct{}
}

// add starts tracking a caller that carries a guard.
func (n *nesting) add(w *waiter) {
	if n.fresh == nil {
		n.fresh = map[*waiter]struct{}{}
		n.carried = map[string]*carriers{}
	}
	n.fresh[w] = struct{}{}
}

// remove stops tracking a caller, and forgets each guard that no other waiting caller carries.
func (n *nesting) remove(w *waiter) {
	delete(n.fresh, w)
	for _, g := range w.carried {
		if c := n.carried[g.Owner()]; c != nil {
			delete(c.waiters, w)
			if len(c.waiters) == 0 {
				delete(n.carried, g.Owner())
			}
		}
	}
}

// index moves the callers from n.fresh to n.carried. set is nil if they wait for a single name.
//
// For a set, only the guards of that set's names count. A caller that holds only some of the names is left out in two
// cases, because it need not cause a deadlock. If its wait is limited, it gives up by itself. If it is background work,
// the holder may unlock without waiting for it.
func (n *nesting) index(set *Set) {
	for w := range n.fresh {
		delete(n.fresh, w)
		limitedWait := !w.Until.IsZero()
		if set != nil && limitedWait && !set.coveredBy(w.carried) {
			continue
		}

		for _, g := range w.carried {
			if set != nil && !set.has(g.Name()) {
				continue
			}
			if set != nil && w.background && !set.coveredBy(w.carried) {
				n.unsure = true // lets [waitList.warnNested] warn of a possible deadlock
				break
			}

			if n.carried[g.Owner()] == nil {
				n.carried[g.Owner()] = &carriers{guard: g, waiters: map[*waiter]struct{}{}}
			}
			n.carried[g.Owner()].waiters[w] = struct{}{}
		}
	}
}

// covers reports whether the waiting callers together hold all names of the set.
//
// It also counts the guards of other clients, because those may share this client's table. Only a read could tell, and
// that read would delay callers for whom a name is free.
func (n *nesting) covers(set *Set) bool {
	if len(n.carried) < len(set.names) {
		return false
	}

	guards := make([]*Guard, 0, len(n.carried))
	for _, c := range n.carried {
		guards = append(guards, c.guard)
	}
	return set.coveredBy(guards)
}

// refuseNested returns ErrNested to the callers that would wait for themselves, because their contexts carry the guard
// of the last known holder. That guard may come from another client, but the unique owner ID proves that it is the same
// lock. For a set, the callers fail only if waiting callers hold all the other names too.
func (l *waitList) refuseNested() {
	n := &l.nesting
	if len(n.fresh) == 0 && len(n.carried) == 0 {
		return
	}
	held, ok := errors.AsType[*HeldError](l.queue.why())
	if !ok {
		return
	}

	n.index(l.set)
	nested := n.carried[held.Lease.Owner]
	holderWaits := nested != nil && link.Of(nested.guard).HoldsRow()
	if !holderWaits {
		return
	}
	if l.set != nil && !n.covers(l.set) {
		return // another name of the set may still become free
	}

	for w := range nested.waiters {
		l.refuse(ErrNested, &w.Caller)
	}
}

// warnNested logs once that the holder of one name in a set is waiting for another. That may be a deadlock, but a
// client cannot see whether the holders in other processes are waiting too.
func (l *waitList) warnNested() {
	holderMayWait := len(l.nesting.carried) > 0 || l.nesting.unsure
	if l.set != nil && holderMayWait && !l.nesting.warned {
		l.nesting.warned = true
		l.client.events.warn("a nested Lock waits for a set in which it holds a name; "+
			"if all holders do so, they wait forever", "name", l.name)
	}
}
