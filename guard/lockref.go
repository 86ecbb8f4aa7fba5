package guard

// lockRef identifies the lock that a guard stands for. It does not refer to the Guard, so a list of locks does not keep
// the garbage collector from finding a guard that was dropped without Unlock.
type lockRef struct {
	control   *Control
	composite *composite // nil if the lock is a single grant
}

// key is equal for all guards of one lock.
func (l lockRef) key() lockRef {
	if l.composite != nil {
		l.control = nil // all parts of a composite count as one lock
	}
	return l
}

// unlocked reports whether all grants of the lock have been unlocked.
func (l lockRef) unlocked() bool {
	if !l.control.State().Unlocked {
		return false
	}

	if l.composite != nil {
		own, _ := l.composite.parts()
		for _, c := range own {
			if !c.State().Unlocked {
				return false
			}
		}
	}
	return true
}

// grantsOf returns the grants that make up the locks, each once.
//
// A part of a [composite] lock that its holder has unlocked early is left out, because the work no longer relies on it. An
// outer lock that a part has joined is different: it stays in the list even if the outer call has unlocked it, so that a
// fence fails on its missing row.
func grantsOf(locks ...lockRef) (grants []*Control) {
	listed := map[*Control]bool{}
	expanded := map[*composite]bool{}
	addGrant := func(c *Control) {
		if !listed[c] {
			listed[c] = true
			grants = append(grants, c)
		}
	}

	var addLock func(lockRef)
	addLock = func(l lockRef) {
		if l.composite != nil && !expanded[l.composite] {
			expanded[l.composite] = true
			own, joins := l.composite.parts()
			for _, j := range joins {
				if !j.isUnlocked() {
					addLock(j.lock)
				}
			}
			for _, c := range own {
				if !c.State().Unlocked {
					addGrant(c)
				}
			}
		}
		addGrant(l.control)
	}

	for _, l := range locks {
		addLock(l)
	}
	return grants
}
