package guard

import (
	"context"
	"iter"

	"github.com/aaravsoft/leasehold/internal/client/link"
)

// guardContext is the context of a guard. It adds the guard as a value, so that [Carried] can find it.
type guardContext struct {
	context.Context
	guard *Guard
}

type guardKey struct{}

func (c *guardContext) Value(key any) any {
	if key == (guardKey{}) {
		return c.guard
	}
	return c.Context.Value(key)
}

// innermostGuard returns the first guard that [Carried] would yield, or nil.
func innermostGuard(ctx context.Context) *Guard {
	g, _ := ctx.Value(guardKey{}).(*Guard)
	return g
}

// ancestors yields the guards from whose contexts ctx derives, innermost first.
func ancestors(ctx context.Context) iter.Seq[*Guard] {
	return func(yield func(*Guard) bool) {
		for g := innermostGuard(ctx); g != nil; g = innermostGuard(g.ctx.Context) {
			if !yield(g) {
				return
			}
		}
	}
}

// Carried yields the guards that ctx carries, innermost first. A context carries a guard if it is that guard's context
// or derives from it. Each guard of a LockAll also brings the later names of that LockAll with it.
func Carried(ctx context.Context) iter.Seq[*Guard] {
	return func(yield func(*Guard) bool) {
		var listed *composite // the LockAll whose later names have just been yielded
		for g := range ancestors(ctx) {
			if !yield(g) {
				return
			}

			later := g.laterNames.Load()
			if later == nil || g.composite == listed {
				continue
			}
			listed = g.composite
			for _, standIn := range *later {
				// A join that has ended must not hide the lock that it had joined, which is further out and still held.
				endedJoin := standIn.joined != nil && standIn.joined.isUnlocked()
				if !endedJoin && !yield(standIn) {
					return
				}
			}
		}
	}
}

// carries reports whether [Carried] yields g for ctx.
func carries(ctx context.Context, g *Guard) bool {
	for carried := range Carried(ctx) {
		if carried == g {
			return true
		}
	}
	return false
}

// FromContext returns the innermost guard with the given name that ctx carries, whether or not the lock is still held.
// Code deep in a call chain can use it to get the fencing token, or to check the lock with [Guard.Err].
// The name of a semaphore also finds the guard of any of its slots.
func FromContext(ctx context.Context, name string) (*Guard, bool) {
	return link.Find(Carried(ctx), name)
}

// CarryTogether implements [link.Guard]. The context of each guard of a LockAll derives from the previous one, so by itself
// it carries only the earlier names. CarryTogether adds stand-ins for the later names.
//
// The guards themselves would not do. The client refers to the earlier guards, so a reference from those to the last one
// would keep the garbage collector from noticing that the LockAll was dropped.
func (l linked) CarryTogether(later []link.Guard) {
	standIns := make([]*Guard, len(later))
	for i, part := range later {
		rest := standIns[i+1:]
		standIns[i] = part.(linked).g.standIn()
		standIns[i].laterNames.Store(&rest)
	}

	// A tracer may already be reading the contexts, so the guards get their lists only when those are complete.
	l.g.laterNames.Store(&standIns)
	for i, part := range later {
		part.(linked).g.laterNames.Store(standIns[i].laterNames.Load())
	}
}

// standIn returns a guard that is like g, except that its Do and DoTx join the lock. Otherwise they would release a name
// while the work under an earlier name, whose context is not canceled by that, still relies on it.
func (g *Guard) standIn() *Guard {
	s := newGuard(g.ctx.Context, g.control)
	s.composite = g.composite
	s.joined = g.joined
	s.isPart = true
	s.valuesFrom = g.valuesFrom
	s.carriedByCall = g.carriedByCall
	s.isolation = g.isolation
	s.running.Store(true)
	return s
}

// carriedLocks returns the locks that have to learn of a commit under the guard, including the guard's own lock.
//
// Most of them are carried by the guard's context. But with mutex.WithParent, for example, that context does not derive from
// the one that was passed to Lock or Join. The guard keeps the locks of that other context in carriedByCall.
func (g *Guard) carriedLocks() []lockRef { return locksOf(Carried(g.Context())) }

// locksOf returns the locks of the guards, and the locks in their carriedByCall fields. It lists each lock once, and leaves
// out locks that have been unlocked.
func locksOf(guards iter.Seq[*Guard]) (locks []lockRef) {
	seen := map[lockRef]bool{}
	add := func(l lockRef) {
		key := l.key()
		// Leaving out unlocked locks bounds the list when a worker takes each lock under the previous one, forever.
		if !seen[key] && !l.unlocked() {
			locks = append(locks, l)
		}
		seen[key] = true
	}

	for g := range guards {
		add(g.lockRef)
		for _, l := range g.carriedByCall {
			add(l)
		}
	}
	return locks
}
