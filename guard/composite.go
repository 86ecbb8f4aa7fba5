package guard

import (
	"context"
	"sync"
)

// composite is one lock that consists of several parts: the names of a LockAll, or the name and the reader slots of a
// write lock. Each part has a guard. When one part is lost, the contexts of all parts are canceled. The other parts are
// still held, so they protect the work while it stops. A call of Fence or Fail on any part applies to all parts.
//
// A part can also have joined an outer lock, as in a LockAll with mutex.WithJoin. The composite is then lost when that
// outer lock is lost or unlocked. The reverse does not hold: the outer lock neither ends nor fails with the composite.
type composite struct {
	dependents dependents
	pools      busyPools // of the DoTx calls of all parts

	mu       sync.Mutex
	own      []*Control                // the parts that have their own grant
	joins    []*joined                 // the parts that have joined an outer lock
	cancels  []context.CancelCauseFunc // for the contexts of all parts
	lost     *LostError                // the first loss of a part
	failed   bool                      // Fail was called
	fencedTx txID                      // the last transaction in which a fence covered all rows
	fencedBy *Control                  // the part whose Fence method did that

	valuesFrom context.Context // see [Guard]; that of the last part
}

// tie adds the guard part to g's [composite], a lock that consists of several guards and is lost if any of them is
// lost.
//
// The first call must be g.tie(g), which creates the composite. Later calls may run concurrently. The context of part
// must derive from the context of g, and neither guard may have been returned to the application yet.
func (g *Guard) tie(part *Guard) {
	c := part.control
	j := part.joined // nil if the part has its own grant

	all := g.composite
	if part == g {
		all = &composite{}
	}
	part.composite = all
	part.isPart = true

	all.mu.Lock()
	if j == nil {
		all.own = append(all.own, c)
		all.cancels = append(all.cancels, c.end)
		c.composite.Store(all)
	} else {
		all.joins = append(all.joins, j)
		all.cancels = append(all.cancels, j.end)
	}

	hasNewValues := part == g || j != nil && j.addsValues
	if hasNewValues {
		all.valuesFrom = part.valuesFrom
	} else {
		part.valuesFrom = all.valuesFrom
	}
	all.mu.Unlock()

	// A part that has joined an outer lock depends on that lock, so the composite must be told when the outer lock
	// ends.
	if j != nil {
		c.dependents.add(j, all)
		if outerComposite := j.lock.composite; outerComposite != nil {
			outerComposite.dependents.add(j, all)
			if loss := outerComposite.loss(); loss != nil {
				all.lose(loss) // the outer lock was already lost
			}
		}
	}

	// The part's lock may have been lost before the composite was registered above. c.check passes such a loss on.
	c.check()
}

// parts returns the parts that [Guard.tie] has added so far. The caller must not modify the slices.
func (all *composite) parts() (own []*Control, joins []*joined) {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.own, all.joins
}

// lose records the first loss, and cancels the contexts of all parts. It holds mu throughout, so that no part can report
// the loss while its context is still live.
func (all *composite) lose(loss *LostError) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.lost != nil {
		return
	}

	all.lost = loss
	err := error(loss)
	for _, c := range all.own {
		c.shared.PartLoss.Store(&err) // package mutex reads this when the part is released
	}

	all.dependents.lose(loss)
	for _, cancel := range all.cancels {
		cancel(loss)
	}
}

// loss returns the first loss of a part, or nil. The receiver may be nil.
func (all *composite) loss() *LostError {
	if all == nil {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.lost
}

// fail records the first failure of the work in all parts that have their own grant.
func (all *composite) fail(err error) {
	all.mu.Lock()
	own := all.own
	first := !all.failed
	all.failed = true
	all.mu.Unlock()

	if first {
		for _, c := range own {
			c.fail(err)
		}
	}
}

// grantsToFence returns the grants whose rows a fence in tx has to check. For a write lock they include every reader
// slot. A reader holds only the row of its slot, so the row of the lock's name would not show that a reader has had the
// lock.
func (g *Guard) grantsToFence(tx txID) []*Control {
	if g.composite == nil || g.composite.fencedByOther(tx, g.control) {
		return []*Control{g.control}
	}
	return grantsOf(g.lockRef)
}

// fencedByOther reports whether a part other than c has just fenced all rows in tx. A program may call Fence on each guard
// of a LockAll. Without this check, that would take a million statements for a thousand names.
func (all *composite) fencedByOther(tx txID, c *Control) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.fencedTx == tx && all.fencedBy != c
}

// noteFenced records that the part c has fenced all rows in tx.
func (all *composite) noteFenced(tx txID, c *Control) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.fencedTx = tx
	all.fencedBy = c
}

// dependents are the composite locks with a part that has joined a given outer lock. The outer lock tells them when it
// ends, before it cancels its own context and before its row is released.
//
// The mutexes of an outer lock are always taken before those of its dependents, so they cannot deadlock.
type dependents struct {
	mu     sync.Mutex
	byPart map[*joined]*composite
}

func (d *dependents) add(part *joined, dependent *composite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byPart == nil {
		d.byPart = map[*joined]*composite{}
	}
	d.byPart[part] = dependent
}

func (d *dependents) remove(part *joined) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byPart, part)
}

func (d *dependents) exist() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.byPart) > 0
}

// lose passes the loss on to all dependents.
func (d *dependents) lose(loss *LostError) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dependent := range d.byPart {
		dependent.lose(loss)
	}
}
