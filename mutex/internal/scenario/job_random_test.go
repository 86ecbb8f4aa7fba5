package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

const randomInterval = 20 * time.Minute

// A mishap is what happens to a process at one of its requests.
type mishap int

const (
	noMishap mishap = iota
	crashes         // no further request is sent, and nobody learns what the process returns
	freezes         // the requests are held up for a while, whatever their contexts say
	losesDatabase
	numMishaps
)

// unluckyStore is the store as one process sees it.
type unluckyStore struct {
	*memory.Store
	mishap  mishap
	applied bool // the mishap comes after the database has applied the request
	lasts   time.Duration

	mu    sync.Mutex
	left  int       // the number of requests until the mishap
	until time.Time // when the mishap ends; zero until it has begun
}

func (s *unluckyStore) crashed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mishap == crashes && !s.until.IsZero()
}

// crash brings the mishap forward to now.
func (s *unluckyStore) crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Now()
}

// step is called before and after each request. It returns an error if the request or its response does not get through.
func (s *unluckyStore) step(applied bool) error {
	time.Sleep(time.Millisecond) // lets the requests of different processes interleave

	s.mu.Lock()
	if applied == s.applied {
		s.left--
		if s.left == 0 {
			s.until = time.Now().Add(s.lasts)
		}
	}
	rest := time.Until(s.until)
	s.mu.Unlock()

	switch {
	case s.crashed(), s.mishap == losesDatabase && rest > 0:
		return &store.UnavailableError{Op: "test", Unclear: applied, Err: errDown}
	case s.mishap == freezes:
		time.Sleep(rest)
	}
	return nil
}

func throughMishap[T any](s *unluckyStore, request func(context.Context) (T, error)) (none T, _ error) {
	if err := s.step(false); err != nil {
		return none, err
	}
	response, err := request(context.Background())
	if err := s.step(true); err != nil {
		return none, err
	}
	return response, err
}

func (s *unluckyStore) Acquire(_ context.Context, c store.Claim) (store.Lease, error) {
	return throughMishap(s, func(ctx context.Context) (store.Lease, error) { return s.Store.Acquire(ctx, c) })
}

func (s *unluckyStore) Renew(_ context.Context, c []store.Claim) ([]store.Result, error) {
	return throughMishap(s, func(ctx context.Context) ([]store.Result, error) { return s.Store.Renew(ctx, c) })
}

func (s *unluckyStore) Release(_ context.Context, c []store.Claim) ([]store.Result, error) {
	return throughMishap(s, func(ctx context.Context) ([]store.Result, error) { return s.Store.Release(ctx, c) })
}

func (s *unluckyStore) Finish(_ context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	return throughMishap(s, func(ctx context.Context) (store.Lease, error) { return s.Store.Finish(ctx, c, hold) })
}

func (s *unluckyStore) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	if err := s.step(false); err != nil {
		return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, err) }
	}
	return s.Store.List(ctx, prefix)
}

// tickLedger counts, independently of the locks, what has happened to each tick.
type tickLedger struct {
	mu      sync.Mutex
	runs    map[time.Time]int
	errors  map[time.Time]int // the errors that living processes have returned
	healthy map[time.Time]int // the starts of processes without a mishap

	repetitions map[time.Time]int // the runs that a caller has asked for; they do not count as runs
	successes   map[time.Time]int // of runs and repetitions

	working []context.Context // the contexts of all runs and repetitions so far
}

func newTickLedger() *tickLedger {
	return &tickLedger{
		runs:        map[time.Time]int{},
		errors:      map[time.Time]int{},
		healthy:     map[time.Time]int{},
		repetitions: map[time.Time]int{},
		successes:   map[time.Time]int{},
	}
}

func (l *tickLedger) count(in map[time.Time]int, tick time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return in[tick]
}

// succeededSince reports whether the work has succeeded for the tick, or for a later one.
func (l *tickLedger) succeededSince(tick time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for succeeded := range l.successes {
		if !succeeded.Before(tick) {
			return true
		}
	}
	return false
}

func (l *tickLedger) add(to map[time.Time]int, tick time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to[tick]++
}

// begin checks that no other work is still allowed to run.
func (l *tickLedger) begin(ctx context.Context, t *testing.T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, other := range l.working {
		assert.True(t, other.Err() != nil || ctx.Err() != nil, "two runs overlap")
	}
	l.working = append(l.working, ctx)
}

// randomProcess starts the job once or twice for one tick.
type randomProcess struct {
	store  *unluckyStore
	tick   time.Time
	starts []time.Duration // relative to the tick
	works  time.Duration
	result error // what the work returns

	repeats bool   // its starts have WithRepeat
	option  Option // its starts have this option, which may be nil

	checkStart func(time.Time) // is called with the tick when a start, but not a repetition, begins to work
}

func newRandomProcess(random *rand.Rand, mem *memory.Store, tick time.Time) randomProcess {
	pick := func(choices ...time.Duration) time.Duration { return choices[random.IntN(len(choices))] }

	p := randomProcess{tick: tick, works: pick(0, time.Second, 40*time.Second)}
	for range 1 + random.IntN(2) {
		late := pick(-random.N(time.Minute), 0, random.N(20*time.Millisecond), random.N(time.Minute), random.N(randomInterval-3*time.Minute))
		p.starts = append(p.starts, late)
	}
	p.store = &unluckyStore{
		Store:   mem,
		mishap:  mishap(random.IntN(int(numMishaps))),
		applied: random.IntN(2) == 0,
		lasts:   pick(time.Millisecond, 2*time.Second, 15*time.Second, time.Minute, 6*time.Minute, 3*randomInterval),
		left:    1 + random.IntN(9),
	}
	if random.IntN(3) == 0 {
		p.result = errExport
	}
	return p
}

// newRandomRepetition returns a process that repeats the tick while that is the latest one, or up to two ticks later.
func newRandomRepetition(random *rand.Rand, mem *memory.Store, tick time.Time) randomProcess {
	p := newRandomProcess(random, mem, tick)
	p.repeats = true

	later := time.Duration(random.IntN(3)) * randomInterval
	for i, late := range p.starts {
		p.starts[i] = later + max(late, 0)
	}
	return p
}

func (p randomProcess) run(t *testing.T, ledger *tickLedger) {
	c, err := New(p.store, Config{})
	if !assert.NoError(t, err) {
		return
	}

	var starts sync.WaitGroup
	for _, late := range p.starts {
		starts.Go(func() {
			time.Sleep(time.Until(p.tick.Add(late)))
			if p.repeats {
				p.repeat(t, c, ledger)
			} else {
				p.start(t, c, ledger)
			}
		})
	}
	starts.Wait()
	_ = c.Close(t.Context()) // reports what a mishap has left behind
}

func (p randomProcess) start(t *testing.T, c *Client, ledger *tickLedger) {
	if p.store.mishap == noMishap {
		ledger.add(ledger.healthy, p.tick)
	}

	_, err := c.OncePerTick(t.Context(), "job", multiplesOf(randomInterval), func(ctx context.Context) error {
		p.checkStart(p.tick)
		return p.work(ctx, t, ledger, ledger.runs)
	}, p.option)
	p.noteError(ledger, err)
}

// noteError counts an error of the lock, unless nobody learns of it.
func (p randomProcess) noteError(ledger *tickLedger, err error) {
	if err != nil && !errors.Is(err, errExport) && !p.store.crashed() {
		ledger.add(ledger.errors, p.tick)
	}
}

func (p randomProcess) repeat(t *testing.T, c *Client, ledger *tickLedger) {
	ran, err := c.OncePerTick(t.Context(), "job", multiplesOf(randomInterval), func(ctx context.Context) error {
		return p.work(ctx, t, ledger, ledger.repetitions)
	}, WithRepeat(p.tick), p.option)
	assert.True(t, ran || err != nil, "a repetition is skipped in silence")
	p.noteError(ledger, err)
}

// work is the job. It counts its beginning in began.
func (p randomProcess) work(ctx context.Context, t *testing.T, ledger *tickLedger, began map[time.Time]int) error {
	tick, _ := TickFromContext(ctx)
	assert.Equal(t, p.tick, tick)
	assert.False(t, time.Now().Before(tick), "the work has begun early")
	ledger.begin(ctx, t)
	if !p.store.crashed() {
		ledger.add(began, tick)
	}

	err := works(p.works, p.result)(ctx)
	if err == nil && ctx.Err() == nil && !p.store.crashed() {
		ledger.add(ledger.successes, tick)
	}
	return err
}

// monitorRandomTicks checks the verdict of MissedTick every seven minutes, until the given time.
func monitorRandomTicks(t *testing.T, c *Client, ledger *tickLedger, until time.Time, total *randomOutcome) {
	for time.Now().Before(until) {
		time.Sleep(7 * time.Minute)
		tick, missed, err := c.MissedTick(t.Context(), "job", multiplesOf(randomInterval), time.Minute)
		assert.NoError(t, err)
		if missed {
			total.missed++
			continue
		}
		total.covered++
		assert.True(t, ledger.succeededSince(tick), "the tick of %v has not succeeded", tick)
	}
}

// TestRandomStartsRunEachTickOnce lets processes start late, early and twice, and crash, freeze or lose the database at any
// request. No tick may run twice unless a caller has asked for a repetition, and no tick with a healthy start may be lost
// without an error. MissedTick may never report a success that has not happened.
func TestRandomStartsRunEachTickOnce(t *testing.T) {
	var total randomOutcome
	for seed := range pace.ExhaustiveOrQuick[uint64](500, 15) {
		bubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) { runRandomTicks(t, seed, &total) })
	}
	t.Logf("%+v", total)
	assert.Greater(t, total.ran, 4*total.lost)
	assert.Positive(t, total.errors, "the mishaps have had no effect")
	assert.Positive(t, total.repeated)
	assert.Positive(t, total.missed)
	assert.Positive(t, total.covered)
}

// randomOutcome counts the ticks that had a healthy start, the errors of all starts, the repetitions, and the verdicts of
// MissedTick.
type randomOutcome struct{ ran, lost, errors, repeated, missed, covered int }

func runRandomTicks(t *testing.T, seed uint64, total *randomOutcome) {
	random := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	ledger := newTickLedger()

	var ticks []time.Time
	var processes sync.WaitGroup
	for n := range 6 {
		tick := r.start.UTC().Add(time.Duration(n+1) * randomInterval)
		ticks = append(ticks, tick)
		for range 2 + random.IntN(3) {
			p := newRandomProcess(random, r.mem, tick)
			p.checkStart = func(tick time.Time) {
				assert.Zero(t, ledger.count(ledger.repetitions, tick), "a start runs a tick that has been repeated")
			}
			processes.Go(func() { p.run(t, ledger) })
		}
		if random.IntN(3) == 0 {
			p := newRandomRepetition(random, r.mem, tick)
			processes.Go(func() { p.run(t, ledger) })
		}
	}

	monitor := r.healthy(Config{})
	processes.Go(func() { monitorRandomTicks(t, monitor, ledger, r.start.Add(9*randomInterval), total) })

	// If a process dies just after it has taken a tick, the starts within one TTL cannot know that. A later start must
	// report the crash. It must not find the tick free, because then a start would have skipped it without a reason.
	witness := r.healthy(Config{})
	for _, tick := range ticks {
		time.Sleep(time.Until(tick.Add(randomInterval - 90*time.Second)))
		ledger.mu.Lock()
		unexplained := ledger.healthy[tick] > 0 && ledger.runs[tick]+ledger.repetitions[tick] == 0 && ledger.errors[tick] == 0
		ledger.mu.Unlock()
		if unexplained {
			ran, err := witness.OncePerTick(t.Context(), "job", multiplesOf(randomInterval), works(0, nil))
			assert.False(t, ran, "the tick of %v was skipped in silence", tick)
			assert.ErrorContains(t, err, "probably crashed", "the tick of %v", tick)
		}
	}

	processes.Wait()
	time.Sleep(4 * randomInterval) // the requests of frozen processes are applied
	for _, tick := range ticks {
		require.LessOrEqual(t, ledger.runs[tick], 1, "the runs of the tick of %v", tick)
		total.errors += ledger.errors[tick]
		total.repeated += ledger.repetitions[tick]
		if ledger.healthy[tick] > 0 {
			ran := min(ledger.runs[tick]+ledger.repetitions[tick], 1)
			total.ran += ran
			total.lost += 1 - ran
		}
	}
}
