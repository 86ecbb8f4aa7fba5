package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/store"
)

// profile contains the settings of a run.
type profile struct {
	clients, workers, names int
	burst                   int     // further names, which each client locks all at once from time to time
	rate                    float64 // additional requests per second from each client; see [run.crowd]
	ttls                    []time.Duration
	duration                time.Duration
	quiet                   time.Duration                         // the average time between two faults
	work                    float64                               // the average time of a hold, in TTLs
	breaks                  time.Duration                         // the time between two breaks by an operator; zero: none
	moment                  time.Duration                         // the accepted delay until a lock becomes free
	margin                  func(ttl time.Duration) time.Duration // the client's margin
	open                    func(store.Store, history.Observer) (history.Locker, error)
}

// window is one fault of a schedule.
type window struct {
	from, to time.Duration
	fault    int
	client   int
	seed     uint64
}

// schedule returns the random faults of a run. They depend only on the seed.
func schedule(seed uint64, p profile, faults []fault) []window {
	rng := rand.New(rand.NewPCG(seed, 1))
	var all []window
	busy := map[string]time.Duration{} // when each resource is free again
	var deck []int                     // shuffled faults, so that each of them occurs
	for at := time.Duration(0); ; {
		at += time.Duration(rng.ExpFloat64() * float64(p.quiet))
		if at >= p.duration {
			return all
		}
		if len(deck) == 0 {
			deck = rng.Perm(len(faults))
		}
		w := window{from: at, fault: deck[0], client: rng.IntN(p.clients), seed: rng.Uint64()}
		f := faults[w.fault]
		w.to = at + time.Duration(float64(f.longest)*(0.02+0.98*rng.Float64()*rng.Float64())) // mostly short
		resource := cmp.Or(f.resource, fmt.Sprint(w.client))
		if busy[resource] > at {
			continue // the resource is still in use
		}
		if f.resource != "" {
			w.client = -1
		}
		deck = deck[1:]
		busy[resource] = w.to
		all = append(all, w)
	}
}

// run is the state of one run.
type run struct {
	profile
	seed     uint64
	topology topology
	rec      *history.Recorder
	start    time.Time
	clients  []*history.Client
	resource resource
}

// newClient opens the client with this index. The wrappers that record calls and inject faults would make every call use the
// store's blocking methods. So with odd seeds the client's calls are batched above those wrappers, and reach the store below
// them through its starter, as they do in production.
func (r *run) newClient(i int) (*history.Client, error) {
	st, open := r.topology.store(i), r.open
	if r.seed%2 == 1 {
		st = callpath.ViaStarter(st)
		open = func(st store.Store, o history.Observer) (history.Locker, error) {
			return r.open(callpath.Batched(st), o)
		}
	}
	return history.NewClient(r.rec, fmt.Sprintf("c%d", i), st, open)
}

// prober is the client that checks at the end whether all locks are free.
const prober = "end"

// drive runs a profile on a topology, and returns the history. All its goroutines have ended when it returns, so it can
// run in a synctest bubble.
func drive(p profile, seed uint64, topo topology) (history.History, error) {
	r := &run{profile: p, seed: seed, topology: topo, start: time.Now(), resource: &register{greatest: map[string]uint64{}}}
	r.rec = history.NewRecorder(func() time.Duration { return time.Since(r.start) }, nil)
	for i := range p.clients {
		c, err := r.newClient(i)
		if err != nil {
			return history.History{}, err
		}
		r.clients = append(r.clients, c)
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.duration)
	defer cancel()
	var all sync.WaitGroup
	for i, c := range r.clients {
		for w := range p.workers {
			rng := rand.New(rand.NewPCG(seed, uint64(100+i*100+w)))
			all.Go(func() { r.work(ctx, i, c, rng) })
		}
		all.Go(func() { r.bursts(ctx, c, rand.New(rand.NewPCG(seed, uint64(199+i*100)))) })
		all.Go(func() { r.crowd(ctx, c, rand.New(rand.NewPCG(seed, uint64(198+i*100)))) })
	}
	if topo.limits().timers > 0 { // the run is in real time
		for range 4 { // several, because a busy machine may delay the timers of only one processor
			all.Go(func() { r.rec.Pulse(ctx, "") })
		}
	}
	if p.breaks > 0 {
		all.Go(func() { r.operate(ctx, topo.inspector(), rand.New(rand.NewPCG(seed, 2))) })
	}
	r.strike()
	all.Wait()
	topo.settle()
	err := r.finish()
	if l := topo.ledger(); l != nil {
		l.close()
		err = errors.Join(err, l.audit())
	}
	topo.close()
	h := r.rec.History()
	h.Start = r.start
	return h, err
}

// strike causes the faults of the schedule.
func (r *run) strike() {
	faults := r.topology.faults()
	var all sync.WaitGroup
	for i, w := range schedule(r.seed, r.profile, faults) {
		f := faults[w.fault]
		e := history.Event{ID: i + 1, Detail: f.name}
		if w.client >= 0 {
			e.Client = fmt.Sprintf("c%d", w.client)
		}
		time.Sleep(w.from - time.Since(r.start))
		e.Kind = history.Fault
		r.rec.Add(e)
		heal := f.begin(rand.New(rand.NewPCG(w.seed, 0)), w.client)
		all.Go(func() {
			time.Sleep(w.to - time.Since(r.start))
			heal()
			e.Kind = history.Heal
			r.rec.Add(e)
		})
	}
	all.Wait()
}

// work uses locks until the run is over.
func (r *run) work(ctx context.Context, i int, c *history.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name, ttl := fmt.Sprintf("lock-%d", rng.IntN(r.names)), r.ttls[rng.IntN(len(r.ttls))]
		wait := []time.Duration{0, ttl / 2, 3 * ttl, 10 * ttl}[rng.IntN(4)]
		r.lock(ctx, i, c, rng, name, ttl, wait)
		pause(ctx, rng.N(ttl/8))
	}
}

// bursts repeatedly locks many names at once and unlocks them at once, until the run is over. That makes the store
// batch its statements.
func (r *run) bursts(ctx context.Context, c *history.Client, rng *rand.Rand) {
	for ttl := slices.Max(r.ttls); r.burst > 0 && ctx.Err() == nil; pause(ctx, rng.N(ttl)) {
		r.lockTogether(ctx, c, ttl, 0, r.resource.write)
	}
}

// lockTogether is one burst.
func (r *run) lockTogether(ctx context.Context, c *history.Client, ttl, wait time.Duration, work func(*history.Guard)) {
	var asked, all sync.WaitGroup
	asked.Add(r.burst)
	for n := range r.burst {
		all.Go(func() {
			g, err := c.Lock(ctx, fmt.Sprintf("lock-%d", r.names+n), ttl, wait)
			asked.Done()
			if err == nil {
				work(g)
				asked.Wait()
				_ = g.Unlock()
			}
		})
	}
	all.Wait()
}

// lock uses a lock once. Sometimes the caller's context is canceled during the wait or the work.
func (r *run) lock(ctx context.Context, i int, c *history.Client, rng *rand.Rand, name string, ttl, wait time.Duration) {
	if rng.IntN(10) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, rng.N(3*ttl))
		defer cancel()
	}
	if g, err := c.Lock(ctx, name, ttl, wait); err == nil {
		r.hold(g, rng, ttl)
		if r.topology != nil && r.topology.ledger() != nil {
			r.topology.ledger().use(i, g, rng, 2*ttl)
		}
		_ = g.Unlock()
	}
}

// hold works under a lock. It usually stops when the work is done or the context is canceled.
func (r *run) hold(g *history.Guard, rng *rand.Rand, ttl time.Duration) {
	left := time.Duration(rng.ExpFloat64() * r.profile.work * float64(ttl))
	for left > 0 && g.Context().Err() == nil {
		r.resource.write(g)
		step := min(left, ttl/20+rng.N(ttl/5))
		left -= step
		pause(g.Context(), step)
	}
	if g.Context().Err() == nil {
		r.resource.write(g)
	} else if rng.IntN(3) == 0 {
		// The holder has ignored its context, or was stopped. The token protects the resource.
		time.Sleep(rng.N(2 * ttl))
		r.resource.write(g)
	}
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// operate breaks a random lock from time to time.
func (r *run) operate(ctx context.Context, inspector store.Inspector, rng *rand.Rand) {
	for {
		pause(ctx, time.Duration(rng.ExpFloat64()*float64(r.breaks)))
		if ctx.Err() != nil {
			return
		}
		row, err := inspector.Get(ctx, fmt.Sprintf("lock-%d", rng.IntN(r.names)))
		if err != nil {
			continue
		}
		time.Sleep(rng.N(20 * time.Millisecond))
		e := history.Event{Kind: history.Sent, Client: "op", ID: r.rec.NextID(), Op: history.Break, Name: row.Name, Owner: row.Owner}
		r.rec.Add(e)
		broken, err := inspector.Break(context.WithoutCancel(ctx), row.Name, row.Owner)
		e.Kind, e.Class = history.Responded, history.Class(err)
		if err == nil {
			e.Row = &history.Row{Owner: broken.Owner, Expires: broken.Expires, Left: broken.Left}
		}
		r.rec.Add(e)
	}
}

// finish closes the clients.
func (r *run) finish() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	for _, c := range r.clients {
		if err := c.Close(ctx); ctx.Err() != nil {
			return fmt.Errorf("Close has failed: %w", err)
		}
	}
	return r.probe(ctx, r.topology.store(0))
}

// probe acquires each lock once.
func (r *run) probe(ctx context.Context, st store.Store) error {
	end, err := history.NewClient(r.rec, prober, st, r.open)
	if err != nil {
		return err
	}
	// All remaining rows expire within one TTL, and each lock must be free shortly after that. In real time the delay
	// is longer, because the machine may be busy.
	ttl := slices.Max(r.ttls)
	within, own := ttl+time.Second+r.moment, ttl
	if r.onServers() {
		own = max(time.Minute, 10*ttl) // the timeouts of a short lease would be too short for a busy machine
	}
	for i := range r.names + r.burst + r.crowdNames() {
		r.probeName(ctx, end, fmt.Sprintf("lock-%d", i), own, within)
	}
	// On a busy machine, the faults of a short run may spoil all of its bursts, so one more follows without faults.
	r.lockTogether(ctx, end, max(own, 10*ttl), within, func(*history.Guard) {})
	return end.Close(ctx)
}

// onServers reports whether the run uses servers, and therefore real time.
func (r *run) onServers() bool { return r.topology != nil && r.topology.limits().timers > 0 }

// maxProbes limits the waits for one name on a server that does not respond.
const maxProbes = 4

// probeName acquires one lock, and gives up if it is still held, or blocked by a transaction, after the wait. A server that has
// reported neither by then gets more time, because the machine may be busy.
func (r *run) probeName(ctx context.Context, c *history.Client, name string, ttl, wait time.Duration) {
	for range maxProbes {
		g, err := c.Lock(ctx, name, ttl, wait)
		if err == nil {
			g.Unlock()
		}

		failure, unavailable := errors.AsType[*store.UnavailableError](err)
		undecided := r.onServers() && unavailable && !failure.Busy
		if !undecided {
			return
		}
	}
}

// resource is protected by a lock. It remembers the greatest token that it has seen.
type resource interface{ write(g *history.Guard) }

// register is a resource in this process.
type register struct {
	mu       sync.Mutex
	greatest map[string]uint64
}

func (r *register) write(g *history.Guard) {
	r.mu.Lock() // also during the recording, so that the record has the order of the writes
	defer r.mu.Unlock()
	name := g.Name()
	g.Write(func(token uint64) bool {
		if token < r.greatest[name] {
			return false
		}
		r.greatest[name] = token
		return true
	})
}
