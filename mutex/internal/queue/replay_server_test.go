//go:build !race

package queue_test

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// A server has unlimited capacity. It executes a call that was sent even if its caller has given up.
type server struct {
	*world
	rows rows

	roundTrip   span          // of the network
	releaseCost time.Duration // the extra cost of a release, as with a trigger; only releases wait for it

	released time.Duration // when the work that releaseCost stands for will be done
	calls    int
}

// call is one call of the store.
type call struct {
	execute   func() // runs at the server
	responded func() // runs at the client
	dropped   bool   // its caller no longer waits for the response
}

// send executes a call after half of a round trip, and delivers its response after the other half.
func (s *server) send(c *call) {
	s.calls++
	half := s.roundTrip() / 2
	s.after(half, func() {
		c.execute()
		s.after(half, c.responded)
	})
}

type rows map[string]store.Lease

func (s *server) row(name string) store.Lease {
	row, found := s.rows[name]
	if found {
		row.Left = max(row.Expires.Sub(s.now()), 0)
	}
	return row
}

// acquire executes an Acquire. It returns nil for a grant, and otherwise the reason for the refusal.
func (s *server) acquire(c store.Claim) *store.HeldError {
	nextWaiter := c.Place()
	d := store.Decide(c, s.now(), s.row(c.Name), s.row(nextWaiter))
	if d.Refusal == nil {
		s.rows[c.Name] = d.Row
	}
	if d.Place != nil {
		s.rows[nextWaiter] = *d.Place
	} else if d.DropPlace {
		delete(s.rows, nextWaiter)
	}
	return d.Refusal
}

// release deletes an owner's lock row and next-waiter row.
func (s *server) release(c store.Claim) {
	for _, name := range [...]string{c.Name, c.Place()} {
		if s.rows[name].Owner == c.Owner {
			delete(s.rows, name)
		}
	}
}

func (s *server) survey(names []string) (found store.Survey) {
	var live []store.Lease
	for _, name := range names {
		if row := s.row(name); row.Left > 0 {
			live = append(live, row)
		} else if s.row(store.Place(name)).Left == 0 {
			found.Free = append(found.Free, name)
		}
	}
	if len(live) > 0 {
		found.Latest = slices.MaxFunc(live, func(a, b store.Lease) int { return a.Acquired.Compare(b.Acquired) })
		found.Left = slices.MinFunc(live, func(a, b store.Lease) int { return a.Expires.Compare(b.Expires) }).Left
	}
	return found
}
