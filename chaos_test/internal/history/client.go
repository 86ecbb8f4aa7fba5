package history

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Locker is a client that takes locks. It is either that of package mutex, or one with a deliberate flaw.
type Locker interface {
	Lock(ctx context.Context, name string, ttl, wait time.Duration) (Held, error)
	Close(ctx context.Context) error
}

// Held is a guard of a Locker.
type Held interface {
	Context() context.Context
	Owner() string
	Token() uint64
	Err() error
	Fence(ctx context.Context, tx any) error
	Unlock() error
}

// Client records what happens to the locks of one client.
type Client struct {
	rec   *Recorder
	name  string
	watch *watch
	inner Locker
}

// Observer receives events that the client reports itself.
type Observer struct {
	Risk, Safe func(name, owner string) // called after each renewal that fails or succeeds
	Lost       func(name, owner, reason string)
}

// NewClient returns a client that records everything it does. It calls open to create the real client, and passes it a
// store that wraps st and records each statement.
func NewClient(rec *Recorder, name string, st store.Store, open func(store.Store, Observer) (Locker, error)) (*Client, error) {
	w := &watch{rec: rec, client: name, guards: map[string]*watched{}}
	c := &Client{rec: rec, name: name, watch: w}
	inner, err := open(&Store{inner: st, rec: rec, client: name, watch: w}, Observer{Risk: w.risk, Safe: w.safe, Lost: w.lost})
	c.inner = inner
	return c, err
}

// Mutex opens a [mutex.Client].
func Mutex(cfg mutex.Config) func(store.Store, Observer) (Locker, error) {
	return func(st store.Store, o Observer) (Locker, error) {
		cfg := cfg // clients are opened in parallel
		cfg.Hooks.AtRisk = func(ev mutex.Event) { o.Risk(ev.Name, ev.Owner) }
		cfg.Hooks.Renewed = func(ev mutex.Event) { o.Safe(ev.Name, ev.Owner) }
		cfg.Hooks.Lost = func(ev mutex.Event) { o.Lost(ev.Name, ev.Owner, ev.Reason.String()) }
		c, err := mutex.New(st, cfg)
		return locker{c}, err
	}
}

type locker struct{ client *mutex.Client }

func (l locker) Lock(ctx context.Context, name string, ttl, wait time.Duration) (Held, error) {
	g, err := l.client.Lock(ctx, name, mutex.WithTTL(ttl), mutex.WithWait(wait))
	if err != nil {
		return nil, err
	}
	return g, nil
}

func (l locker) Close(ctx context.Context) error { return l.client.Close(ctx) }

// Lock calls the client's Lock and records it.
func (c *Client) Lock(ctx context.Context, name string, ttl, wait time.Duration) (*Guard, error) {
	e := Event{Kind: Call, Client: c.name, ID: c.rec.NextID(), Name: name, TTL: ttl}
	c.rec.Add(e)
	held, err := c.inner.Lock(ctx, name, ttl, wait)
	if err != nil {
		e.Kind, e.Class, e.Detail = Refused, Class(err), err.Error()
		c.rec.Add(e)
		return nil, err
	}
	e.Owner, e.Token = held.Owner(), held.Token()
	g := &Guard{held: held, rec: c.rec, event: e}
	g.record(Grant, nil) // before its end can be recorded
	c.watch.add(held.Context(), e)
	return g, nil
}

// Close closes the client.
func (c *Client) Close(ctx context.Context) error { return c.inner.Close(ctx) }

// Guard records the life of a guard.
type Guard struct {
	held  Held
	rec   *Recorder
	event Event
}

// Context returns the guard's context.
func (g *Guard) Context() context.Context { return g.held.Context() }

// Name returns the name that is locked.
func (g *Guard) Name() string { return g.event.Name }

// Fence lets tx commit only while the lock is held.
func (g *Guard) Fence(ctx context.Context, tx any) error { return g.held.Fence(ctx, tx) }

// Token returns the guard's token.
func (g *Guard) Token() uint64 { return g.held.Token() }

// Unlock calls the guard's Unlock and records it.
func (g *Guard) Unlock() error {
	g.record(Unlock, nil)
	err := g.held.Unlock()
	g.record(Unlocked, err)
	return err
}

// Write records a write to the protected resource. accept says whether the resource accepted it.
func (g *Guard) Write(accept func(token uint64) bool) {
	e := g.event
	e.Kind = Write
	if !accept(g.Token()) {
		e.Class = Stale
	}
	g.rec.Add(e)
}

func (g *Guard) record(k Kind, err error) {
	e := g.event
	e.Kind, e.Class = k, Class(err)
	if errors.Is(err, mutex.ErrUnlocked) {
		e.Class = ""
	}
	g.rec.Add(e)
}

// watch follows the guards of one client, which it finds by their owner IDs.
type watch struct {
	rec    *Recorder
	client string

	mu     sync.Mutex
	guards map[string]*watched
}

type watched struct {
	event Event
	ctx   context.Context
	ended sync.Once
	risky bool
}

func (w *watch) add(ctx context.Context, e Event) {
	g := &watched{event: e, ctx: ctx}
	w.mu.Lock()
	w.guards[e.Owner] = g
	w.mu.Unlock()
	context.AfterFunc(ctx, func() { w.end(g) })
}

func (w *watch) end(g *watched) {
	g.ended.Do(func() {
		e := g.event
		e.Kind = End
		e.Detail = context.Cause(g.ctx).Error()
		w.rec.Add(e)
	})
}

// look records that a guard's context was canceled, if it was. It is called before a Release is sent, because the
// guard's AfterFunc may run only after that, and the history would then show the next holder too early.
func (w *watch) look(owner string) {
	if g := w.find(owner); g != nil && g.ctx.Err() != nil {
		w.end(g)
	}
}

func (w *watch) find(owner string) *watched {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.guards[owner]
}

func (w *watch) risk(_, owner string) { w.turn(owner, Risk) }
func (w *watch) safe(_, owner string) { w.turn(owner, Safe) }

// turn records when a guard becomes at risk or safe.
func (w *watch) turn(owner string, k Kind) {
	g := w.find(owner)
	if g == nil {
		return
	}
	w.mu.Lock()
	changed := g.risky != (k == Risk)
	g.risky = k == Risk
	w.mu.Unlock()
	if changed {
		e := g.event
		e.Kind = k
		w.rec.Add(e)
	}
}

func (w *watch) lost(_, owner, reason string) {
	if g := w.find(owner); g != nil {
		e := g.event
		e.Kind, e.Detail = Lost, reason
		w.rec.Add(e)
	}
}
