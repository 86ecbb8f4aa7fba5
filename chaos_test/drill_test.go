package chaos

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	timeouts "github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

var drillsFlag = flag.Int("chaos.drills", 0, "how many drills to run on each cluster, from -chaos.seed on (default: a few chosen seeds)")

// drillTarget is a cluster of three real servers, as the processes of a drill see it.
type drillTarget interface {
	// open returns a store whose connection string lists the nodes in the given order.
	open(order []int) (closingStore, error)

	// splitBrain reports whether two parts of the cluster commit independently. A store may then refuse to grant locks.
	splitBrain() bool
}

// operator runs a cluster during one drill. It leaves out the operations after which no client could keep a second holder out,
// such as stopping the true primary while a stray one commits. docs/design.md lists those.
type operator interface {
	drillTarget

	// operations returns what can be done to the cluster in its present state.
	operations() []operation

	// repair returns the cluster to three healthy nodes.
	repair()

	// checkReplication requires that a new commit reaches every node of a healthy cluster.
	checkReplication()
}

// operation is something that an operator does to a cluster, on purpose or by mistake. run returns when the cluster has settled.
type operation struct {
	name   string
	weight int // how likely it is to be drawn, relative to the other possible operations
	run    func()

	// blindsNewProcesses is set if a stray primary is the only one that can be reached for a while. A process that has used the
	// true primary can tell them apart, but a new process cannot, so the drill starts none meanwhile.
	blindsNewProcesses bool

	// replacesHistory is set if the primary ends up on another system or an earlier timeline. That may discard commits or
	// set the tokens back, so locks are only renewed meanwhile.
	replacesHistory bool

	// needsWaiting is set if running processes follow only after the waiting period, which the drill then shortens.
	needsWaiting bool
}

// newOperator returns the operator for one drill on a healthy cluster.
type newOperator func(t *testing.T, rng *rand.Rand) operator

// TestDrills does routine operations and common mistakes to clusters, in an order that a seed determines. Some processes
// hold locks all the time, and new processes keep starting and trying to take those locks.
//
// A drill fails if a lock has a second holder, if a fencing token does not grow, or if a lock with a long TTL is lost. It
// also fails if any process cannot get a free lock after an operation, except while two parts of the cluster commit
// independently.
//
// Drills leave out the sequences in which no client could know that it has reached the wrong server, which
// docs/design.md lists. No operation loses a grant.
func TestDrills(t *testing.T) {
	for _, c := range []struct {
		name  string
		start func(*testing.T) newOperator
		steps int
		seeds []uint64 // without -chaos.drills; together they draw each of the cluster's mistakes, upgrades and restores
	}{
		{"PostgreSQL", startPostgresDrills, 5, []uint64{101, 103, 111, 112, 119}},
		{"Galera", startGaleraDrills, 4, []uint64{3, 6}},
		{"group", startGroupDrills, 4, []uint64{102, 103}},
	} {
		t.Run(c.name, func(t *testing.T) {
			operate := c.start(t)
			for _, seed := range drillSeeds(c.seeds) {
				healthy := true
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
					healthy = false
					rng := rand.New(rand.NewPCG(seed, 0))
					again := fmt.Sprintf("LEASEHOLD_CLUSTER_TESTS=1 go test ./chaos_test -v -run TestDrills/%s -chaos.seed %d -chaos.drills 1", c.name, seed)
					o := operate(t, rng)
					d := startDrill(t, o, seed, again)
					for range c.steps {
						d.perform(drawOperation(rng, o.operations()))
					}
					d.perform(operation{name: "the cluster is repaired", run: o.repair})
					o.checkReplication()
					healthy = true
					d.finish()
				})
				require.True(t, healthy, "the drill has left the cluster in an unknown state, so the remaining seeds cannot run")
			}
		})
	}
}

// drillSeeds returns the seeds that the flags ask for, or else the usual ones.
func drillSeeds(usual []uint64) []uint64 {
	if *drillsFlag == 0 {
		return usual
	}
	var seeds []uint64
	for i := range uint64(*drillsFlag) {
		seeds = append(seeds, *seedFlag+i)
	}
	return seeds
}

func drawOperation(rng *rand.Rand, possible []operation) operation {
	var lots []operation
	for _, o := range possible {
		lots = append(lots, slices.Repeat([]operation{o}, o.weight)...)
	}
	return lots[rng.IntN(len(lots))]
}

const (
	// keptTTL is the TTL of the locks that stay held until a drill ends. No outage and no busy machine can use it up, so such a
	// lock must never be lost, and any other grant of its name is a second holder.
	keptTTL = time.Hour

	// attemptTimeout ends an attempt that does not have to succeed.
	attemptTimeout = 3 * time.Second
)

// drill is the processes that use a cluster during one sequence of operations. Each process is a store and a client of its own.
type drill struct {
	t       *testing.T
	cluster drillTarget
	seed    uint64
	began   time.Time
	rng     *rand.Rand // for the test's goroutine
	rec     *history.Recorder

	running []*drillProcess // one for each node, which is the first in its connection string
	idle    []*drillProcess // each has used the cluster at the start, and then sleeps until a later step wakes it

	stop       context.CancelFunc
	background sync.WaitGroup
	turns      sync.RWMutex // read-locked while a process competes for the contended lock
	arrivals   sync.Mutex   // held while a new process runs in the background, or to keep new processes from starting

	stepBegan atomic.Pointer[time.Time] // when the current operation began

	mu   sync.Mutex
	kept []keptLock // in the order in which they were granted
}

type keptLock struct {
	*history.Guard
	holder *drillProcess
}

// drillProcess stands for one instance of a service.
type drillProcess struct {
	*history.Client
	name  string
	store closingStore
}

type closingStore interface {
	store.Store
	io.Closer
}

// startDrill starts the processes. When the test ends, it checks their history. again is the command that repeats the drill.
func startDrill(t *testing.T, c drillTarget, seed uint64, again string) *drill {
	began := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	d := &drill{
		t: t, cluster: c, seed: seed, began: began, rng: rand.New(rand.NewPCG(seed, 1)), stop: stop,
		rec: history.NewRecorder(func() time.Duration { return time.Since(began) }, nil),
	}
	d.stepBegan.Store(&began)
	t.Cleanup(func() { // also after a failed operation, which a second holder may have caused
		d.background.Wait()
		h := d.rec.History()
		found := append(check.Overlaps(h, 0, check.Stalls(h)...), check.TokensGrow(h)...)
		report(t, again, h, found[:min(len(found), 3)]) // a process on the wrong node causes dozens
		for _, p := range slices.Concat(d.running, d.idle) {
			p.exit()
		}
		if t.Failed() {
			t.Log("to repeat this drill:", again)
		}
	})
	d.background.Go(func() { d.rec.Pulse(ctx, "") })
	for node := range 3 {
		d.running = append(d.running, d.start("running", hostOrder(d.rng, node)))
		d.idle = append(d.idle, d.start("idle", hostOrder(d.rng, node)))
	}
	d.together(d.idle, d.takeFreeLock)
	d.together(d.running, d.keepFreeLock)
	for _, p := range d.running {
		d.background.Go(func() { d.compete(ctx, p) })
	}
	d.background.Go(func() { d.keepArriving(ctx) })
	return d
}

// hostOrder returns the three nodes in a random order that begins with first.
func hostOrder(rng *rand.Rand, first int) []int {
	step := 1 + rng.IntN(2)
	return []int{first, (first + step) % 3, (first + 2*step) % 3}
}

// start starts a process. Its name shows the order of its hosts.
func (d *drill) start(kind string, order []int) *drillProcess {
	name := fmt.Sprintf("%s%d:%d%d%d", kind, d.rec.NextID(), order[0], order[1], order[2])
	st, err := d.cluster.open(order)
	if err != nil {
		panic(err) // opening does not connect, so the drill's own connection string is wrong
	}
	cfg := mutex.Config{Instance: name, TTL: keptTTL, Renew: 2 * time.Second}
	client, err := history.NewClient(d.rec, name, st, history.Mutex(cfg))
	if err != nil {
		panic(err)
	}
	return &drillProcess{Client: client, name: name, store: st}
}

// perform runs one operation, and then checks that the processes get free locks and no held ones.
func (d *drill) perform(o operation) {
	began := time.Now()
	d.stepBegan.Store(&began)
	d.t.Logf("%.1f s: %s", began.Sub(d.began).Seconds(), o.name)
	event := history.Event{Kind: history.Fault, ID: d.rec.NextID(), Detail: o.name}
	d.rec.Add(event)
	func() {
		if o.blindsNewProcesses {
			d.arrivals.Lock()
			defer d.arrivals.Unlock()
		}
		if o.replacesHistory {
			d.turns.Lock()
			defer d.turns.Unlock()
		}
		o.run()
	}()
	if o.needsWaiting {
		defer timeouts.ShortenWaitingPeriod(2 * attemptTimeout)()
	}
	event.Kind = history.Heal
	d.rec.Add(event)
	settled := time.Now()

	// The running processes go first, because a stray node cannot know of the locks that they take now.
	d.together(d.running, d.keepFreeLock)
	resumed := time.Since(settled)
	var visitors []*drillProcess
	for node := range 3 {
		visitors = append(visitors, d.start("new", hostOrder(d.rng, node)))
	}
	if d.cluster.splitBrain() || o.replacesHistory || d.rng.IntN(4) == 0 {
		visitors, d.idle = append(visitors, d.idle...), nil
	}
	d.together(slices.Concat(visitors, d.running), d.tryHeldLock)
	d.together(visitors, func(p *drillProcess) {
		d.takeFreeLock(p)
		p.exit()
	})
	d.t.Logf("    took %.1f s; the running processes had new locks %.1f s later, and the checks took %.1f s",
		settled.Sub(began).Seconds(), resumed.Seconds(), time.Since(settled).Seconds())
}

// finish checks that the idle processes can still lock, and that the running ones have kept their locks. It releases those.
func (d *drill) finish() {
	d.together(d.idle, d.takeFreeLock)
	d.stop()
	d.background.Wait()
	for _, g := range d.kept {
		if lost := context.Cause(g.Context()); lost != nil {
			d.t.Error(lost)
		}
		_ = g.Unlock()
	}
}

func (d *drill) together(processes []*drillProcess, do func(*drillProcess)) {
	var all sync.WaitGroup
	for _, p := range processes {
		all.Go(func() { do(p) })
	}
	all.Wait()
}

// lockFreeName takes a lock that nobody else wants. That must succeed, except during a split brain, when the result may be nil.
func (d *drill) lockFreeName(p *drillProcess) *history.Guard {
	wait := never
	if d.cluster.splitBrain() {
		wait = attemptTimeout
	}
	// The timeout is passed as the wait, because a deadline of the context would end the guard too.
	g, err := p.Lock(context.Background(), fmt.Sprintf("%d/%s/%d", d.seed, p.name, d.rec.NextID()), keptTTL, wait)
	if !d.cluster.splitBrain() {
		assert.NoError(d.t, err, "%s gets no lock", p.name)
	}
	return g
}

func (d *drill) takeFreeLock(p *drillProcess) {
	if g := d.lockFreeName(p); g != nil {
		_ = g.Unlock()
	}
}

func (d *drill) keepFreeLock(p *drillProcess) {
	if g := d.lockFreeName(p); g != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.kept = append(d.kept, keptLock{g, p})
	}
}

// tryHeldLock makes one attempt at the newest lock that another process keeps, which must not succeed.
func (d *drill) tryHeldLock(p *drillProcess) {
	d.mu.Lock()
	var held keptLock
	for _, k := range d.kept {
		if k.holder != p {
			held = k
		}
	}
	d.mu.Unlock()
	if held.Guard == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	if g, err := p.Lock(ctx, held.Name(), keptTTL, 0); err == nil {
		d.t.Errorf("second holder: %s got %q, which %s keeps", p.name, held.Name(), held.holder.name)
		_ = g.Unlock()
	}
}

// keepArriving starts one short-lived process after another, so that some of them start in the middle of an operation.
func (d *drill) keepArriving(ctx context.Context) {
	rng := rand.New(rand.NewPCG(d.seed, 2))
	for ; ctx.Err() == nil; d.pause(ctx, 400*time.Millisecond) {
		d.arrivals.Lock()
		p := d.start("new", hostOrder(rng, rng.IntN(3)))
		d.tryHeldLock(p)
		p.exit()
		d.arrivals.Unlock()
	}
}

// compete takes turns at one lock with the other running processes. Its TTL is short, so outages end with takeovers.
func (d *drill) compete(ctx context.Context, p *drillProcess) {
	for ; ctx.Err() == nil; d.pause(ctx, 200*time.Millisecond) {
		d.turns.RLock()
		if g, err := p.Lock(ctx, fmt.Sprint(d.seed, "/contended"), contendedTTL, 0); err == nil {
			pause(g.Context(), 200*time.Millisecond)
			_ = g.Unlock()
		}
		d.turns.RUnlock()
	}
}

// pause lasts longer the longer the current operation has taken. Under a steady load, a node that rejoins on a busy machine would
// take minutes to catch up.
func (d *drill) pause(ctx context.Context, least time.Duration) {
	pause(ctx, least+time.Since(*d.stepBegan.Load())/5)
}

// exit closes the process's client and store. Like a real process, it does not wait long for a database that does not respond.
func (p *drillProcess) exit() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = p.Close(ctx)
	_ = p.store.Close()
}
