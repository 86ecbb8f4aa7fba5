package queue

import (
	"math/rand/v2"
	"time"
)

// node is a tree of callers in order of arrival, and nil is the empty tree. Each node stores a summary of its subtree,
// so a query such as "who is the first caller with a second left?" takes logarithmic time. The tree is a treap, which
// means that pseudo-random priorities keep it balanced.
type node struct {
	caller   *Caller
	left     *node
	right    *node
	priority uint64
	sum      summary
}

// summary aggregates a group of callers. A time field is zero if no caller in the group has such a time.
type summary struct {
	callers int
	inGrace int // the number of callers in their grace period
	served  int // the number of callers that have a bid in flight

	endless bool      // at least one caller has no Ends
	ends    time.Time // the latest Ends
	until   time.Time // the earliest Until that has not passed

	patient   bool      // at least one caller has no Deadline
	deadline  time.Time // the latest Deadline
	soonest   time.Time // the earliest Deadline
	graceEnds time.Time // the earliest end of a grace period that has begun
}

// lastDeadline returns the Deadline of the most patient caller.
func (s *summary) lastDeadline() time.Time {
	if s.patient {
		return time.Time{}
	}
	return s.deadline
}

func (c *Caller) summary() summary {
	deadline := c.Deadline()
	s := summary{
		callers:  1,
		endless:  c.Ends.IsZero(),
		ends:     c.Ends,
		until:    c.Until,
		patient:  deadline.IsZero(),
		deadline: deadline,
		soonest:  deadline,
	}

	if c.inGrace {
		s.inGrace = 1
		s.until = time.Time{}
		s.graceEnds = c.graceEnds()
	}
	if c.bid != nil {
		s.served = 1
	}
	return s
}

func (s summary) plus(t summary) summary {
	return summary{
		callers:   s.callers + t.callers,
		inGrace:   s.inGrace + t.inGrace,
		served:    s.served + t.served,
		endless:   s.endless || t.endless,
		ends:      later(s.ends, t.ends),
		until:     firstDue(s.until, t.until),
		patient:   s.patient || t.patient,
		deadline:  later(s.deadline, t.deadline),
		soonest:   firstDue(s.soonest, t.soonest),
		graceEnds: firstDue(s.graceEnds, t.graceEnds),
	}
}

// nobody is the summary of the empty tree.
var nobody summary

// summary returns the summary of the tree, which must not be modified.
func (n *node) summary() *summary {
	if n == nil {
		return &nobody
	}
	return &n.sum
}

// search adds up the callers from the front until enough returns true. It returns the caller at which that happened, or
// nil, and the summary of the callers in front of it. For example, "s.callers > 2" finds the third caller. enough must
// be monotonic: once it is true, adding more callers must not make it false.
func (n *node) search(enough func(summary) bool) (_ *Caller, front summary) {
	switch {
	case n == nil:
		return nil, summary{}
	case !enough(n.sum):
		return nil, n.sum
	case n.sum.callers == 1:
		return n.caller, summary{}
	}

	for {
		left := front.plus(*n.left.summary())
		if n.left != nil && enough(left) {
			n = n.left
			continue
		}
		front = left.plus(n.caller.summary())
		if enough(front) {
			return n.caller, left
		}
		n = n.right
	}
}

// with appends c to the tree, using leaf as its node, and returns the new root.
func (n *node) with(c *Caller, leaf *node) *node {
	*leaf = node{caller: c, priority: rand.NewPCG(c.number, 0).Uint64(), sum: c.summary()}
	return concat(n, leaf)
}

// without returns the tree without c, who must be in it.
func (n *node) without(c *Caller) *node {
	switch {
	case c.number < n.caller.number:
		n.left = n.left.without(c)
	case c.number > n.caller.number:
		n.right = n.right.without(c)
	default:
		rest := concat(n.left, n.right)
		*n = node{} // a caller that has left must not keep others in memory
		return rest
	}
	return n.summarize()
}

// changed corrects the summaries after a change of c, who must be in the tree.
func (n *node) changed(c *Caller) {
	switch {
	case c.number < n.caller.number:
		n.left.changed(c)
	case c.number > n.caller.number:
		n.right.changed(c)
	}
	n.summarize()
}

func concat(front, back *node) *node {
	switch {
	case front == nil:
		return back
	case back == nil:
		return front
	case front.priority > back.priority:
		front.right = concat(front.right, back)
		return front.summarize()
	}

	back.left = concat(front, back.left)
	return back.summarize()
}

func (n *node) summarize() *node {
	n.sum = n.left.summary().plus(n.caller.summary()).plus(*n.right.summary())
	return n
}
