package faultmatrix

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// link is the network between the client under test and its store. It hands each request to [trial.carry].
type link struct{ c *trial }

// request is one call of the store.
type request struct {
	op      string
	claims  []store.Claim
	deliver func() // executes the request, and keeps the response for the client
	replay  func() // executes the request without the client's knowledge
}

// route decides what happens to a request. If it returns an error, the client gets that instead of a response.
type route func(*request) error

func healthy(r *request) error {
	r.deliver()
	return nil
}

var errNetwork = errors.New("the network is broken")

func refuse(r *request) error { return &store.UnavailableError{Op: r.op, Err: errNetwork} }

func drop(r *request) error { return &store.UnavailableError{Op: r.op, Unclear: true, Err: errNetwork} }

// send makes one call. Like some drivers, it ignores a cancellation once the request has been sent.
func send[T any](ctx context.Context, c *trial, op string, claims []store.Claim, call func(context.Context) (T, error)) (response T, err error) {
	if ctx.Err() != nil {
		return response, &store.UnavailableError{Op: op, Err: ctx.Err()}
	}
	ctx = context.WithoutCancel(ctx)
	r := &request{op: op, claims: claims}
	r.deliver = func() {
		c.db.elapse(latency)
		response, err = call(ctx)
		c.note("%s %v is executed: %v", op, claims, err)
		c.db.elapse(latency)
	}
	r.replay = func() {
		_, err := call(ctx)
		c.note("%s %v is executed late: %v", op, claims, err)
	}
	if err := c.carry(r); err != nil {
		c.note("%s %v fails: %v", op, claims, err)
		return *new(T), err
	}
	return response, err
}

// latency is the time for each direction. A round trip takes longer than a canceled call waits for its response.
const latency = 20 * time.Millisecond

func (l link) Acquire(ctx context.Context, claim store.Claim) (store.Lease, error) {
	if claim.Name == unreachable {
		return store.Lease{}, refuse(&request{op: "acquire"})
	}
	if !claim.Record {
		l.c.locked(func() { l.c.claimed[claim.Name] = true })
	}
	return send(ctx, l.c, "acquire", []store.Claim{claim}, func(ctx context.Context) (store.Lease, error) {
		if l.c.misrouted.Load() { // The commit fails, so the store moves to the real primary.
			l.c.misrouted.Store(false)
			return store.Lease{}, drop(&request{op: "acquire"})
		}
		return callpath.ViaStarter(l.c.db.table).Acquire(ctx, claim)
	})
}

func (l link) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(ctx, l.c, "renew", claims, func(ctx context.Context) ([]store.Result, error) {
		if l.c.misrouted.Load() {
			return memory.New().Renew(ctx, claims)
		}
		return l.c.db.Renew(ctx, claims)
	})
}

func (l link) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(ctx, l.c, "release", claims, func(ctx context.Context) ([]store.Result, error) {
		return callpath.ViaStarter(l.c.db.table).Release(ctx, claims)
	})
}

func (l link) Finish(ctx context.Context, claim store.Claim, hold time.Duration) (store.Lease, error) {
	return send(ctx, l.c, "finish", []store.Claim{claim}, func(ctx context.Context) (store.Lease, error) { return l.c.db.Finish(ctx, claim, hold) })
}

func (l link) Get(ctx context.Context, name string) (store.Lease, error) {
	return send(ctx, l.c, "get", nil, func(ctx context.Context) (store.Lease, error) {
		if l.c.misrouted.Load() {
			return store.Lease{}, store.ErrNotFound
		}
		return l.reader().Get(ctx, name)
	})
}

func (l link) Survey(ctx context.Context, names []string) (store.Survey, error) {
	return send(ctx, l.c, "survey", nil, func(ctx context.Context) (store.Survey, error) { return l.reader().Survey(ctx, names) })
}

func (l link) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	return send(ctx, l.c, "confirm", nil, func(ctx context.Context) ([]time.Time, error) {
		return l.c.db.table.(store.Confirmer).Confirm(ctx, leases)
	})
}

func (l link) Replicas() int {
	if confirmer, ok := l.c.db.table.(store.Confirmer); ok {
		return confirmer.Replicas()
	}
	return 0
}

// List and Break are not steps, because no way to hold a lock depends on them.
func (l link) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return l.reader().List(ctx, prefix)
}

func (l link) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	return l.c.db.Break(ctx, name, owner)
}

func (l link) Passes(st store.Store) bool { return st == l }

func (l link) Unwrap() store.Store { return l.c.db.table }

// reader returns the node that serves reads.
func (l link) reader() table {
	if l.c.stale.Load() {
		return l.c.db.secondary
	}
	return l.c.db.table
}
