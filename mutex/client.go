package mutex

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/aaravsoft/leasehold/heartbeat"
	"github.com/aaravsoft/leasehold/internal/call"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/jobs"
	"github.com/aaravsoft/leasehold/internal/link"
	"github.com/aaravsoft/leasehold/internal/replicas"
	"github.com/aaravsoft/leasehold/internal/tenure"
	"github.com/aaravsoft/leasehold/mutex/internal/loss"
	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// Client acquires locks in one store. A service needs only one client for all its locks. It is safe for concurrent use.
// While it holds no lock and no caller waits, it has no goroutine and no timer, unless a release has failed or a
// run of a job is still to be recorded.
type Client struct {
	cfg      Config
	store    store.Store // as given to New
	clk      *clock.Clock
	breaker  *breaker.Store // nil: none
	calls    *call.Calls
	probes   *call.Calls // for Health: not limited by the breaker or by other calls
	renewer  *heartbeat.Renewer
	cleaner  *tenure.Cleaner
	places   bool               // the store keeps places in line
	passes   bool               // the store can pass a name from one owner to the next
	finishes bool               // the store can keep a name closed after Unlock
	fencer   store.Fencer       // nil: the store is none
	surveyor store.Surveyor     // likewise
	replicas *replicas.Follower // for grants; nil: the store has none
	recorder *jobs.Recorder     // nil: the store cannot read its rows
	operator *jobs.Operator     // likewise
	tasks    tasks
	events   *events

	dialect      link.Dialect // of the store
	warnNestedTx func()       // logs once

	operations atomic.Int64 // calls of Pause and Resume
	renewedAt  atomic.Int64 // when the last renewal succeeded, in Unix nanoseconds; zero: none has

	finished   atomic.Bool        // Close has stopped waiting
	closing    <-chan struct{}    // closed by cancelOpen
	cancelOpen context.CancelFunc // tells the cleaner that Close has begun

	mu       sync.Mutex // never held across a call to the store, a callback or a wait
	closed   bool
	queues   map[string]*nameQueue // names that are held or waited for
	sets     map[string]*setQueue  // likewise, by their line
	held     map[string]*heldLock  // live and draining, by owner
	failed   []error               // losses since Close began
	changed  chan struct{}         // closed and replaced when a hold ends or a caller leaves; nil while Close does not wait for it
	listener releaseListener
	watch    storeWatch
	beat     queue.Beat
	gate     admission

	roundedUp sync.Map // the names of the settings that warnIfRoundedUp has logged
}

// New returns a client for a store. An error has the class [ErrInvalid] and lists all problems of cfg.
func New(st store.Store, cfg Config) (*Client, error) {
	return newClient(st, cfg, clock.Read)
}

func newClient(st store.Store, cfg Config, read func() clock.Instant) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if st == nil {
		err = errors.Join(err, fmt.Errorf("%w store: it is nil", store.ErrInvalid))
	}
	if err != nil {
		return nil, fmt.Errorf("mutex: %w", err)
	}
	c := &Client{
		cfg: cfg, store: st, clk: clock.New(read), probes: call.NewProbes(st), events: newEvents(cfg),
		queues: map[string]*nameQueue{}, held: map[string]*heldLock{}, listener: releaseListener{queues: map[waitQueue]struct{}{}},
		sets: map[string]*setQueue{},
	}
	open, cancel := context.WithCancel(context.Background())
	c.closing = open.Done()
	c.cancelOpen, c.cleaner = cancel, tenure.NewCleaner(open, func(repair func()) {
		if !c.finished.Load() {
			c.tasks.start(repair)
		}
	})
	if r, ok := st.(loss.Reporter); ok {
		r.ReportLosses(c.lose)
	}
	if st, err = c.protect(st); err != nil {
		return nil, fmt.Errorf("mutex: %w", err)
	}
	if q, ok := store.As[store.Queuer](st); ok {
		c.places = q.Queues()
	}
	if p, ok := st.(store.Passer); ok {
		c.passes = p.Passes(st)
	}
	_, c.finishes = store.As[store.Finisher](st)
	c.listener.store, _ = store.As[store.Notifier](st)
	c.fencer, _ = store.As[store.Fencer](st)
	c.dialect, c.warnNestedTx = link.DialectOf(st), sync.OnceFunc(c.logNestedTx)
	c.surveyor, _ = store.As[store.Surveyor](st)
	c.calls = call.New(st)
	c.renewer = heartbeat.New(st)
	c.replicas = replicas.New(st, c.clk)
	c.keepHistory(open)
	if a, ok := store.As[store.Adviser](st); ok && a.Advice() != "" {
		c.events.warn("the store could be set up better", "advice", a.Advice())
	}
	c.warnIfRoundedUp("Renew", cfg.Renew, minRenew)
	c.warnIfRoundedUp("Drain", cfg.Drain, minDuration)
	c.warnIfRoundedUp("ConfirmTimeout", cfg.ConfirmTimeout, minDuration)
	c.warnIfRoundedUp("Breaker.OpenFor", cfg.Breaker.OpenFor, minDuration)
	return c, nil
}

// protect returns the store with a breaker around it, unless it has one already or cfg disables it.
func (c *Client) protect(st store.Store) (store.Store, error) {
	if b, ok := store.As[*breaker.Store](st); ok {
		c.breaker = b
		return st, nil
	}
	if c.cfg.NoBreaker {
		return st, nil
	}
	cfg := c.cfg.Breaker
	cfg.OnChange = c.events.breakerChanged
	b, err := breaker.New(st, cfg)
	c.breaker = b
	return b, err
}

// Logger returns the logger of the client's [Config], or one that discards everything. It is for packages that build on
// the client.
func (c *Client) Logger() *slog.Logger {
	if c.cfg.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return c.cfg.Logger
}

// Store returns the client's store, for example for dashboard.ForStore. [store.As] finds its abilities.
func (c *Client) Store() store.Store { return c.store }

// Done returns a channel that is closed when Close begins.
func (c *Client) Done() <-chan struct{} { return c.closing }

// signalChange wakes Close when a hold has ended or a caller has left. Called with mu held.
func (c *Client) signalChange() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// tasks counts the client's goroutines: those that ask for a name, release, and clean up. Unlike a sync.WaitGroup, new
// ones may start during wait, and ctx ends wait early.
type tasks struct {
	mu   sync.Mutex
	n    int
	idle chan struct{} // closed and replaced when n falls to zero; nil while no caller waits
}

// start runs f on a new goroutine.
func (t *tasks) start(f func()) {
	t.add()
	go func() {
		defer t.done()
		call.GrowStack()
		f()
	}()
}

func (t *tasks) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n++
}

func (t *tasks) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.n--; t.n == 0 && t.idle != nil {
		close(t.idle)
		t.idle = nil
	}
}

// wait waits until no task is running. If ctx ends first, it returns the cause.
func (t *tasks) wait(ctx context.Context) error {
	t.mu.Lock()
	if t.n == 0 {
		t.mu.Unlock()
		return nil
	}
	if t.idle == nil {
		t.idle = make(chan struct{})
	}
	idle := t.idle
	t.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
