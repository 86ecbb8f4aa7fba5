package guard

import (
	"context"
	"iter"
	"reflect"
	"slices"
)

// This file finds outer locks, which the package comment defines. The client learns of a loss late, and a cancellation does
// not recall a commit that was sent. So DoTx fences its outer locks too.

// outerGrants returns the grants of the outer locks that the guard's DoTx has to fence. The caller must check afterward
// that the guard's context is still live, because the slots of a writer are left out once it has unlocked.
func (g *Guard) outerGrants() []*Control {
	client := g.control.shared.Client
	if client == nil || client.Dialect.FencesConflict() {
		return nil
	}

	var locks []lockRef
	for _, outer := range g.outerGuards() {
		// The lock of another client may be in another database.
		sameClient := outer.control.shared.Client == client
		if sameClient && outer.key() != g.key() {
			locks = append(locks, outer.lockRef)
		}
	}
	return grantsOf(locks...)
}

// outerGuards returns the guards whose cancellation reaches the context of g, directly or through other guards.
func (g *Guard) outerGuards() (found []*Guard) {
	pending := g.directOuterGuards()
	for len(pending) > 0 {
		next := pending[0]
		pending = pending[1:]
		if !slices.Contains(found, next) {
			found = append(found, next)
			pending = append(pending, next.directOuterGuards()...)
		}
	}
	return found
}

// directOuterGuards returns the guards whose cancellation reaches the context of g without passing another guard.
func (g *Guard) directOuterGuards() (guards []*Guard) {
	if g.joined != nil {
		guards = append(guards, g.joined.source)
	}

	parent := g.parentContext()
	outer := outerGuardOf(parent)
	if outer != nil && !outer.control.isOutlivedBy(parent) {
		guards = append(guards, outer)
	}
	return guards
}

// parentContext returns a context that stands for the one that was passed to [New] or [Guard.Join].
func (g *Guard) parentContext() context.Context {
	if g.joined != nil {
		return g.joined.caller
	}
	return g.control.ctx
}

// callPath yields the outer guards inside whose work a call with ctx is made, innermost first. Each comes with the context
// through which the path has reached it.
//
// Unlike [Guard.outerGuards], it does not lead from a guard to the lock that the guard has joined. So a call with both
// mutex.WithJoin and mutex.WithoutCancel stays under its lock, but is not a part of that lock's transaction.
func callPath(ctx context.Context) iter.Seq2[*Guard, context.Context] {
	return func(yield func(*Guard, context.Context) bool) {
		for {
			g := outerGuardOf(ctx)
			if g == nil || !yield(g, ctx) {
				return
			}
			ctx = g.parentContext() //nolint:fatcontext // this walks up, and derives no context
		}
	}
}

// isOutlivedBy reports whether the grant has been unlocked, but ctx is still live. That proves that the work under ctx
// does not depend on the grant. For example, the grant may be a later name of a LockAll, or [outerGuardOf] may have
// misjudged a custom context.
func (c *Control) isOutlivedBy(ctx context.Context) bool {
	// Unlock cancels the derived contexts while it holds the mutex that context.Cause takes. So once Cause has reported the
	// cancellation, those contexts report it too.
	if !c.State().Unlocked || context.Cause(c.ctx) == nil {
		return false
	}

	// A [joinedContext] passes its caller's cancellation on with a delay, unless its Err is called. Begin with the outermost
	// guard, because one join may be the caller of another.
	for _, g := range slices.Backward(slices.Collect(Carried(ctx))) {
		_ = g.Context().Err()
	}
	return ctx.Err() == nil
}

// outerGuardOf returns the innermost guard that ctx carries, if ctx is canceled when that guard's context is. It returns nil
// if ctx carries no guard, or if [context.WithoutCancel] has cut the link.
func outerGuardOf(ctx context.Context) *Guard {
	g := innermostGuard(ctx)
	if g == nil {
		return nil
	}

	// Walk up from ctx to the guard's context. If a parent cannot be found, assume that cancellation gets through.
	for c := ctx; c != nil && c.Done() != g.Context().Done(); c = parentOf(c) {
		if c.Done() == nil {
			return nil // no cancellation passes through c
		}
	}
	return g
}

// parentOf returns the context that ctx embeds, or nil if there is none. Package context has no function for this, but
// its cancelable contexts and value contexts embed their parents, as most custom contexts do.
//
// [outerGuardOf] needs the parent to tell WithTimeout(WithoutCancel(ctx)) from WithTimeout(ctx). Treating both alike would
// either tie background work to its caller's lock, or take a nested call for background work.
func parentOf(ctx context.Context) context.Context {
	v := reflect.Indirect(reflect.ValueOf(ctx))
	if v.Kind() != reflect.Struct {
		return nil
	}

	field, ok := v.Type().FieldByName("Context")
	if !ok || !field.Anonymous {
		return nil
	}

	embedded, err := v.FieldByIndexErr(field.Index)
	if err != nil || !embedded.CanInterface() {
		return nil
	}
	parent, _ := reflect.TypeAssert[context.Context](embedded)
	return parent
}
