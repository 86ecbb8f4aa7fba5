package link

import "iter"

// named is a *guard.Guard, which this package cannot import.
type named interface {
	comparable
	Name() string
	reveal() Guard
}

// Find returns the guard that a name stands for. The guards must be ordered from the innermost to the outermost.
//
// The name of a semaphore stands for any of its slots. It is also the name of the first slot, and that slot is preferred
// unless it has been unlocked.
func Find[G named](guards iter.Seq[G], name string) (_ G, found bool) {
	var none G
	exact := first(guards, func(g G) bool { return g.Name() == name })
	if exact != none && !Of(exact).Unlocked() {
		return exact, true
	}

	slot := first(guards, func(g G) bool { return name != "" && Of(g).Shared().Semaphore == name })
	if slot != none {
		return slot, true
	}
	return exact, exact != none
}

// first returns the first guard that matches, or nil.
func first[G named](guards iter.Seq[G], matches func(G) bool) (none G) {
	for g := range guards {
		if matches(g) {
			return g
		}
	}
	return none
}
