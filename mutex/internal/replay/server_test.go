package replay

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// server works on one statement at a time, in the order of their arrival. So renewals and releases queue behind
// acquisitions, and a statement that was sent is executed even if its caller has left.
type server struct {
	*world
	rows rows

	cost        time.Duration // of one call
	releaseCost time.Duration // what each Unlock costs besides, as with a trigger; other calls do not wait for it
	shares      bool          // calls that wait for the server share statements, as in the SQL stores
	roundTrip   span          // of the network
	lag         time.Duration // until the replicas show a grant
	locked      span          // for how long another session keeps the row of a request locked; nil: never

	free     time.Duration // when it has executed all statements so far
	released time.Duration // likewise for releaseCost
	mute     time.Duration // until then the network holds all answers back
	calls    int
	polls    int // the requests that say that they have waited
}

// call is one call of the store.
type call struct {
	execute  func() // at the server
	answered func() // at the client
	dropped  bool   // its context has ended; it is not sent any more
}

// stall makes the server do nothing for a while.
func (s *server) stall(d time.Duration) { s.free = max(s.free, s.at) + d }

// statement sends calls together, and calls done after their answers.
func (s *server) statement(calls []*call, done func()) {
	s.calls += len(calls)
	half := s.roundTrip() / 2
	s.after(half, func() {
		s.stall(s.cost * time.Duration(len(calls)))
		s.after(s.free-s.at, func() {
			for _, c := range calls {
				c.execute()
			}
			s.after(max(half, s.mute-s.at), func() {
				for _, c := range calls {
					c.answered()
				}
				done()
			})
		})
	})
}

func (s *server) alone(c *call) { s.statement([]*call{c}, func() {}) }

// pipe carries one kind of calls of one process. If the server shares statements, two are in flight, and further calls wait.
type pipe struct {
	waiting  []*call
	inFlight int
}

func (s *server) send(p *pipe, c *call) {
	if !s.shares {
		s.alone(c)
		return
	}
	if p.waiting = append(p.waiting, c); len(p.waiting) == 1 {
		s.after(0, func() { s.flush(p) }) // the calls of one instant go together
	}
}

func (s *server) flush(p *pipe) {
	p.waiting = slices.DeleteFunc(p.waiting, func(c *call) bool { return c.dropped })
	for p.inFlight < 2 && len(p.waiting) > 0 {
		n := min(len(p.waiting), store.MaxBatch)
		p.inFlight++
		s.statement(p.waiting[:n], func() {
			p.inFlight--
			s.flush(p)
		})
		p.waiting = p.waiting[n:]
	}
}

type rows map[string]store.Lease

func (s *server) row(name string) store.Lease {
	row, found := s.rows[name]
	if found {
		row.Left = max(row.Expires.Sub(s.now()), 0)
	}
	return row
}

// acquire returns nil for a grant.
func (s *server) acquire(c store.Claim) *store.HeldError {
	if c.Waited > 0 {
		s.polls++
	}
	place := c.Place()
	d := store.Decide(c, s.now(), s.row(c.Name), s.row(place))
	if d.Refusal == nil {
		s.rows[c.Name] = d.Row
	}
	if d.Place != nil {
		s.rows[place] = *d.Place
	} else if d.DropPlace {
		delete(s.rows, place)
	}
	return d.Refusal
}

// release deletes the row and the place of an owner.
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
