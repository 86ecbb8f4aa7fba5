package outcomes

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

const (
	ttl      = time.Second
	hold     = 2 * ttl      // the job's minimum hold
	interval = 3 * ttl      // between its ticks
	act      = 2 * interval // a run has two acts, with the failover between them
	readers  = 2

	// patience is for calls that meet no fault. It only tells "soon" from "never".
	patience = 2 * time.Minute
)

// table is a store with all the optional interfaces that the run needs.
type table interface {
	store.Store
	store.Inspector
	store.Finisher
	store.Fencer
	store.Surveyor
	store.Confirmer
}

// site is a database with the leases and a ledger.
type site struct {
	table     table
	connector driver.Connector
	ledger    func() (entries []int64, _ error)

	refusal, doubt error // the server's errors for a commit that it has rolled back, and for one that may be applied

	failOver func() // cuts the replication, and promotes the replica a while later; nil: there is none
	exact    bool   // time is fake, so no timer or goroutine is ever late
}

// prove makes sure that the site works. On a broken site no call would succeed, so the test would pass without checking
// anything.
func (s site) prove(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	locks, err := mutex.New(s.table, mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(ctx)
	require.NoError(t, locks.Do(ctx, "proof", func(context.Context) error { return nil }))
}

// run is one seed on one site.
type run struct {
	site
	seed   uint64
	prefix string // of its names
	began  time.Time
	over   chan struct{} // closed when no more calls should begin

	faults  float64 // the share of statements that have a fault
	job     job
	db      *sql.DB
	web     *web
	workers []*process
	admin   *process // makes the operator's calls

	background sync.WaitGroup // work that outlives the call that started it

	readings []reading // only the monitor writes them

	mu         sync.Mutex // guards the rest, until the run is over
	calls      []*call    // in the order in which they have returned
	statements []*statement
	flying     int  // statements that have not ended
	judging    bool // statements is final, although a closed client may still send a cleanup
	looks      []look
	failover   span // zero if there was none
	tested     tally
	lies       []lie
}

// runs gives distinct lock names to runs that share a server.
var runs atomic.Int64

func newRun(seed uint64, s site) *run {
	r := &run{site: s, seed: seed, prefix: fmt.Sprint(runs.Add(1), "/"), began: time.Now(), over: make(chan struct{}), tested: tally{}}
	r.db = sql.OpenDB(faultyConnector{s})
	return r
}

// batches reports whether the run uses a starter and batched statements, as a client does with the stores of this
// module. The other runs call the store's blocking methods. Bit 0 of the seed is not used, because it selects the failover.
func (r *run) batches() bool { return r.seed&2 != 0 }

// play generates the service from the seed, runs it, and makes the comparisons.
func (r *run) play(t *testing.T) {
	d := newDice(r.seed)
	r.faults, r.job = oneOf(d, 0, 0.03, 0.1, 0.25), r.drawJob(d)
	r.web = newWeb()
	for i := range 3 {
		r.workers = append(r.workers, r.newProcess(fmt.Sprint("worker", i), d.fork()))
	}
	r.admin = r.newProcess("admin", d.fork())

	var actors sync.WaitGroup
	start := func(share float64, actor func(dice)) {
		if own := d.fork(); d.chance(share) {
			actors.Go(func() { actor(own) })
		}
	}
	ways := r.drawWays(d)
	for i, p := range r.workers {
		// With a scheduled writer, only the first worker reads. Readers in the writer's own process would end its stalls early.
		if i == 0 || r.job.what != byWrite.what {
			start(1, func(d dice) { r.serve(d, p, ways) })
		}
		start(1, func(d dice) { r.tick(d, p) })
		start(0.4, func(d dice) { r.restart(d, p) })
	}
	switch r.job.what {
	case byOnce.what:
		start(0.5, func(d dice) { r.holdJobName(d, r.workers[0]) })
	case byWrite.what:
		start(1, func(d dice) { r.crowd(d, r.workers[0]) })
	}
	start(0.6, r.pauseAndResume)
	start(0.3, func(d dice) { r.restart(d, r.admin) })
	start(0.5, r.breakLocks)
	start(0.5, r.monitor)

	time.Sleep(act)
	if r.failOver != nil {
		began := time.Now()
		r.failOver()
		r.mu.Lock()
		r.failover = span{began, time.Now()}
		r.mu.Unlock()
	}
	time.Sleep(act)
	close(r.over)
	for _, p := range append(r.workers, r.admin) {
		start(1, func(d dice) { r.close(d, p.stop()) })
	}
	actors.Wait()
	r.background.Wait()
	r.web.close()
	r.settle()
	r.mu.Lock()
	r.judging = true
	r.mu.Unlock()
	assert.NoError(t, r.db.Close())
	assert.NoError(t, r.judge(), "seed %d: the database does not say what has happened", r.seed)
}

// sleep waits for d, and reports whether the run is still going on.
func (r *run) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-r.over:
		return false
	}
}

// settle waits for the statements that are late.
func (r *run) settle() {
	for ; ; time.Sleep(ttl / 10) {
		r.mu.Lock()
		flying := r.flying
		r.mu.Unlock()
		if flying == 0 {
			return
		}
	}
}

// process is a program that is restarted from time to time.
type process struct {
	name string

	mu      sync.Mutex
	dice    dice
	client  *client
	starts  int
	stopped bool
}

// client is a process between two restarts.
type client struct {
	*mutex.Client
	instance string
	link     *link
}

func (r *run) newProcess(name string, d dice) *process {
	p := &process{name: name, dice: d}
	r.replace(p)
	return p
}

// replace gives a process a new client. It returns the old one, or nil if the process was stopped.
func (r *run) replace(p *process) (old *client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return nil
	}
	p.starts++
	c := &client{instance: fmt.Sprint(p.name, ".", p.starts)}
	c.link = &link{run: r, client: c, table: r.table, dice: p.dice.fork()}
	var st store.Store = c.link
	if r.batches() {
		st, c.link.table = callpath.Batched(st), callpath.ViaStarter(r.table)
	}
	var err error
	if c.Client, err = mutex.New(st, mutex.Config{TTL: ttl, Instance: c.instance}); err != nil {
		panic(err)
	}
	old, p.client = p.client, c
	return old
}

func (p *process) current() *client {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.client
}

// stop returns the last client of a process.
func (p *process) stop() *client {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	return p.client
}

// restart closes the clients of a process, mostly during a tick.
func (r *run) restart(d dice, p *process) {
	for r.sleep(r.untilTick() + d.N(hold)) {
		if old := r.replace(p); old != nil {
			r.close(d, old)
		}
	}
}

func (r *run) close(d dice, by *client) {
	ctx, cancel := context.WithTimeout(context.Background(), oneOf(d, ttl/20, ttl, 5*ttl))
	defer cancel()
	if d.chance(0.2) {
		by.link.refuseRecords()
	}
	c := r.newCall(d, by, "Close", "")
	c.returns(by.Close(ctx))
}

// dice is a source of random numbers that derives from the seed. Each goroutine has its own, so that its draws do not
// depend on scheduling.
type dice struct{ *rand.Rand }

func newDice(seed uint64) dice { return dice{rand.New(rand.NewPCG(seed, 0))} }

func (d dice) fork() dice { return newDice(d.Uint64()) }

func (d dice) chance(p float64) bool { return d.Float64() < p }

func oneOf[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }
