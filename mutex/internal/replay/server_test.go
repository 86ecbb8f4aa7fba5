package replay

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// A server executes one statement at a time, in order of arrival. Renewals and releases therefore queue behind
// acquisitions, and a statement that was sent is executed even if its caller has given up.
type server struct {
	*world
	rows rows

	cost        time.Duration // how long the server works on one call
	releaseCost time.Duration // the extra cost of a release, as with a trigger; only releases wait for it
	batches     bool          // waiting calls are sent as batched statements, as in the SQL stores
	roundTrip   span          // of the network
	lag         time.Duration // how long a grant takes to reach the replicas
	locked      span          // how long another session keeps the row of a request locked; may be nil

	free     time.Duration // when the server will have executed all statements received so far
	released time.Duration // the same for the work that releaseCost stands for
	mute     time.Duration // the network holds all responses back until then
	calls    int
	polls    int // the number of requests that report an earlier wait
}

// call is one call of the store.
type call struct {
	execute   func() // runs at the server
	responded func() // runs at the client
	dropped   bool   // its context was canceled, so it is no longer sent
}

// stall makes the server do nothing for a while.
func (s *server) stall(d time.Duration) { s.free = max(s.free, s.at) + d }

// statement sends calls as one statement, and calls done after their responses have arrived.
func (s *server) statement(calls []*call, extra time.Duration, done func()) {
	s.calls += len(calls)
	half := s.roundTrip() / 2
	s.after(half+extra*time.Duration(len(calls)), func() {
		s.stall(s.cost * time.Duration(len(calls)))
		s.after(s.free-s.at, func() {
			for _, c := range calls {
				c.execute()
			}
			s.after(max(half, s.mute-s.at), func() {
				for _, c := range calls {
					c.responded()
				}
				done()
			})
		})
	})
}

func (s *server) alone(c *call) { s.statement([]*call{c}, 0, func() {}) }

// A pipe carries one kind of call from one process. If calls are batched, two statements can be in flight, and further
// calls wait for the next one.
type pipe struct {
	cost     time.Duration // the extra time that a batched statement takes for each call; no other statement waits for it
	waiting  []*call
	inFlight int
}

func (s *server) send(p *pipe, c *call) {
	if !s.batches {
		s.alone(c)
		return
	}
	if p.waiting = append(p.waiting, c); len(p.waiting) == 1 {
		s.after(0, func() { s.flush(p) }) // calls of the same instant are batched
	}
}

func (s *server) flush(p *pipe) {
	p.waiting = slices.DeleteFunc(p.waiting, func(c *call) bool { return c.dropped })
	for p.inFlight < 2 && len(p.waiting) > 0 {
		n := min(len(p.waiting), store.MaxBatch)
		p.inFlight++
		s.statement(p.waiting[:n], p.cost, func() {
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

// acquire executes an Acquire. It returns nil for a grant, and otherwise the reason for the refusal.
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
