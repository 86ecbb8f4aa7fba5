package outcomes

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/mutex"
)

// way is one way to call the library. call returns the library's result.
type way struct {
	what string
	call func(ctx context.Context, c *call) error
}

var (
	byDo = way{"Do", func(ctx context.Context, c *call) error { return c.client.Do(ctx, c.name, c.do, c.opts...) }}

	byOnce = way{"Once", func(ctx context.Context, c *call) error {
		ran, err := c.client.Once(ctx, c.name, hold, c.do, c.opts...)
		c.run.expect(onceSaysRan, ran == c.ran(), c, nil)
		return err
	}}

	byDoTx = way{"DoTx", func(ctx context.Context, c *call) error {
		ctx = c.newTransaction(ctx)
		if c.ownParent {
			c.opts = append(c.opts, mutex.WithParent(context.WithValue(context.Background(), transactionKey{}, c.tx)))
		}
		c.tx.err = c.client.DoTx(ctx, c.run.db, c.name, func(ctx context.Context, tx *sql.Tx) error {
			return c.under(ctx, func(ctx context.Context) error { return c.book(ctx, tx) })
		}, c.opts...)
		return c.tx.err
	}}

	bySet = way{"Counted", func(ctx context.Context, c *call) error {
		g, err := c.client.Counted(c.name, 2).Lock(ctx, c.opts...)
		if err != nil {
			return err
		}
		return g.Do(c.do)
	}}

	byLockAll = way{"LockAll", func(ctx context.Context, c *call) error {
		all, err := c.client.LockAll(ctx, []string{c.name, c.name + " (2)"}, c.opts...)
		if err != nil {
			return err
		}
		err = c.do(all.Context())
		oneOf(c.dice, all...).Fail(err)
		if unlock := all.Unlock(); errors.Is(unlock, mutex.ErrLost) {
			return unlock
		}
		return err
	}}

	byRead = way{"Read", func(ctx context.Context, c *call) error {
		return c.client.RWLock(c.name, readers).Read(ctx, c.do, c.opts...)
	}}

	byWrite = way{"Write", func(ctx context.Context, c *call) error {
		c.names = slots(c.name)
		return c.client.RWLock(c.name, readers).Write(ctx, c.do, c.opts...)
	}}

	byRequest = way{"request", func(ctx context.Context, c *call) error { return c.run.web.request(ctx, c) }}
)

// accounts are two plain names. A Counted or a LockAll of the first one has both.
func (r *run) accounts() []string { return []string{r.prefix + "account", r.prefix + "account (2)"} }

// catalog is the name of the RWLock.
func (r *run) catalog() string { return r.prefix + "catalog" }

func slots(name string) (all []string) {
	for i := range readers {
		all = append(all, fmt.Sprint(name, "/reader ", i+1))
	}
	return all
}

// drawWays returns a few ways for one seed. If a seed used all of them, any two would conflict too rarely to expose
// bugs.
func (r *run) drawWays(d dice) []way {
	if r.job.name == r.catalog() {
		return []way{byRead} // the job is the only writer
	}
	return oneOf(d, []way{byRead, byWrite}, []way{byDo, byDoTx, byRequest}, []way{byLockAll, bySet, byDoTx, byRequest})
}

// serve makes the calls of one worker.
func (r *run) serve(d dice, p *process, ways []way) {
	for r.sleep(d.N(ttl)) {
		w, name := oneOf(d, ways...), oneOf(d, r.accounts()...)
		switch w.what {
		case byRead.what, byWrite.what:
			name = r.catalog()
		case bySet.what, byLockAll.what:
			name = r.accounts()[0]
		}
		c := r.newCall(d, p.current(), w.what, name)
		c.opts = append(c.opts, mutex.WithWait(oneOf(d, 0, ttl/4, ttl)))
		c.make(w)
	}
}

// make calls the library. Sometimes the work has too little time.
func (c *call) make(w way) {
	limit := patience
	switch c.dice.IntN(10) {
	case 0:
		limit = c.dice.N(ttl)
	case 1:
		c.opts = append(c.opts, mutex.WithMaxHold(time.Millisecond+c.dice.N(ttl/2)))
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	switch {
	case !c.dice.chance(0.1):
	case w.what == byDoTx.what:
		c.ownParent = true
	default:
		c.opts = append(c.opts, mutex.WithParent(context.WithoutCancel(ctx)))
	}
	c.returns(w.call(ctx, c))
}

// under runs work, and records what it does under its lock.
func (c *call) under(ctx context.Context, work func(context.Context) error) error {
	c.ctx, c.work.from = ctx, time.Now()
	for g := range guard.Carried(ctx) {
		if c.outer != nil && g.Name() != c.name {
			break
		}
		if c.names = append(c.names, g.Name()); c.guard == nil || g.Name() == c.name {
			c.guard = g
		}
	}
	defer context.AfterFunc(ctx, func() { c.ended.Store(new(time.Now())) })()
	c.complete = true
	c.failure = work(ctx)
	c.complete = c.complete && c.failure == nil
	c.cause, c.work.to = context.Cause(ctx), time.Now()
	return c.failure
}

// anyGuard returns one of the guards that the work has. Each stands for its whole lock.
func (c *call) anyGuard() *mutex.Guard { return oneOf(c.dice, slices.Collect(guard.Carried(c.ctx))...) }

// do is the function that the library calls.
func (c *call) do(ctx context.Context) error { return c.under(ctx, c.draw) }

// draw does one of the things that programs do under a lock.
func (c *call) draw(ctx context.Context) error {
	plans := []func(context.Context) error{c.toil, c.toil, c.joinDo, c.joinDoTx, c.joinDoTx, c.joinAll, c.fence}
	if c.request != nil { // only the middleware promises not to run work again that has failed after a commit
		plans = append(plans, c.failAfterCommit)
	}
	if c.tick > 0 {
		plans = append(plans, c.nestDoTx, c.nestDoTx, c.loseUnnoticed)
		if c.run.exact && c.run.faults == 0 { // otherwise its statement could come after the run, and pause the job
			plans = append(plans, c.pauseItself)
		}
	}
	return oneOf(c.dice, plans...)(ctx)
}

var errWork = errors.New("the work has failed")

// toil takes some time, and may fail.
func (c *call) toil(ctx context.Context) error {
	d := c.dice
	if d.chance(0.15) { // as if its process were frozen: it renews nothing, and does not see its context end
		c.plan += "frozen"
		frozen := ttl + d.N(ttl)
		c.client.link.suffer(refused, frozen)
		time.Sleep(frozen)
		return nil
	}
	c.plan += "toil"
	takes := d.N(oneOf(d, ttl/10, ttl/2, ttl))
	if c.tick > 0 && d.chance(0.1) {
		takes += interval // into the next tick
	}
	select {
	case <-time.After(takes):
		return oneOf(d, nil, nil, nil, errWork)
	case <-ctx.Done():
		c.complete = false
		return oneOf(d, nil, ctx.Err()) // many programs return nil when they are told to stop
	}
}

func (c *call) book(ctx context.Context, tx *sql.Tx) error {
	if err := c.tx.book(ctx, tx); err != nil {
		return err
	}
	return c.toil(ctx)
}

// joinDo works in a nested call, perhaps after some work of its own.
func (c *call) joinDo(ctx context.Context) error {
	if c.dice.chance(0.3) {
		if err := c.toil(ctx); err != nil {
			return err
		}
		c.plan += ", then "
	}
	c.plan += "joined Do: "
	cause := context.Cause(ctx)
	err := c.client.Do(ctx, c.anyGuard().Name(), func(inner context.Context) error {
		defer func() { cause = context.Cause(ctx) }()
		return c.toil(inner)
	}, mutex.WithJoin(), mutex.WithWait(0))
	if errors.Is(cause, mutex.ErrLost) {
		c.run.expect(lossIsReported, errors.Is(err, mutex.ErrLost), c, nil)
	}
	return err
}

// joinDoTx adds a ledger entry in a nested call.
func (c *call) joinDoTx(ctx context.Context) error {
	c.plan += "joined DoTx: "
	ctx = c.newTransaction(ctx)
	c.tx.err = c.client.DoTx(ctx, c.run.db, c.anyGuard().Name(), c.book, mutex.WithJoin(), mutex.WithWait(0))
	return c.passOn(c.tx.err)
}

// failAfterCommit commits a ledger entry, and then fails, as when the receipt cannot be sent.
func (c *call) failAfterCommit(ctx context.Context) error {
	err := c.joinDoTx(ctx)
	c.plan += ", then a failure"
	return errors.Join(err, errWork)
}

// joinAll adds a ledger entry under a LockAll that joins the call's lock. The LockAll's own name comes first and is
// never lost, so only the joined name can stop the transaction. Sometimes the call returns, and so unlocks, while the
// transaction is still open.
func (c *call) joinAll(ctx context.Context) error {
	c.plan += "joining LockAll: "
	ctx = c.newTransaction(ctx)
	all, err := c.client.LockAll(ctx, []string{c.run.prefix + "a/" + c.id, c.anyGuard().Name()},
		mutex.WithJoin(), mutex.WithWait(0), mutex.WithTTL(10*ttl), mutex.WithParent(context.WithoutCancel(ctx)))
	if c.tx.err = err; err != nil {
		return c.passOn(err)
	}
	transact := func(fn func(context.Context, *sql.Tx) error) {
		defer all.Unlock()
		c.tx.err = all[0].DoTx(c.run.db, fn)
	}
	if c.dice.chance(0.5) {
		transact(c.book)
		return c.passOn(c.tx.err)
	}
	c.plan += "in the background"
	takes := c.dice.N(ttl)
	c.run.background.Go(func() {
		transact(func(ctx context.Context, tx *sql.Tx) error {
			time.Sleep(takes)
			return c.tx.book(ctx, tx)
		})
	})
	return nil
}

// loseUnnoticed succeeds just after an operator has broken one of its rows, so that only the release can find the loss.
func (c *call) loseUnnoticed(context.Context) error {
	c.plan += "broken at its end"
	c.run.breakLock(oneOf(c.dice, c.names...))
	return nil
}

// nestDoTx adds a ledger entry under a second lock.
func (c *call) nestDoTx(ctx context.Context) error {
	inner := c.run.newCall(c.dice, c.client, byDoTx.what, c.run.accounts()[0])
	inner.outer, inner.opts = c, append(inner.opts, mutex.WithWait(ttl/4))
	inner.ownParent = c.dice.chance(0.5)
	c.plan, c.inner = "DoTx as "+inner.id, inner
	inner.returns(byDoTx.call(ctx, inner))
	if inner.ownParent && inner.err != nil {
		return errWork // so that neither the context nor the error tells the job about the commit
	}
	return c.passOn(inner.err)
}

// passOn returns the error in one of the ways in which programs do: as it is, wrapped, joined, or only as text.
func (c *call) passOn(err error) error {
	if err == nil {
		return nil
	}
	return oneOf(c.dice, err, fmt.Errorf("booking: %w", err), errors.Join(errWork, err), errors.New(err.Error()))
}

// fence adds a ledger entry in a transaction of its own, which only Fence can stop.
func (c *call) fence(ctx context.Context) error {
	c.plan += "Fence: "
	endless := c.newTransaction(context.WithoutCancel(ctx))
	c.tx.own = true
	tx, err := c.run.db.BeginTx(endless, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := errors.Join(c.tx.book(endless, tx), c.toil(ctx)); err != nil || !c.complete {
		return err
	}
	if err := c.anyGuard().Fence(endless, tx); err != nil {
		return err
	}
	_ = tx.Commit() // it may have committed, so the work must not ask for a second run
	return nil
}

const pausesItself = "Pause"

// pauseItself calls Pause, which would wait for the end of this very run.
func (c *call) pauseItself(ctx context.Context) error {
	c.plan = pausesItself
	return c.client.Pause(ctx, c.name, hold, "by the job")
}
