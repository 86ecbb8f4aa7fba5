package mssql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/share"
)

const (
	// slots is the number of statements of one operation at which further callers wait, and then share one.
	slots = 2

	// slotPatience is how long they wait at least for statements that may hang, before one more is sent.
	slotPatience = 50 * time.Millisecond

	// sharedWait selects a lock timeout of 50 ms. Shared statements skip locked rows, but Babelfish ignores that hint.
	sharedWait = time.Second

	// parts is the number of groups in which the callers of a failed statement ask again.
	parts = 8

	// maxAwaiting limits the statements of one operation that may wait long for a locked row. Releases and finishes together
	// leave sessions of their priority to the queues.
	maxAwaiting = poolSize/3/2 - slots
)

// operation is a kind of call whose callers share a statement and a commit when many come at once. A is the answer to
// one claim.
type operation[A any] struct {
	pool *pool
	call call // without its statement

	one  func(store.Claim) exchange[A]
	many func(*batches, []store.Claim) exchange[A]

	queue    *share.Queue[store.Claim, reply[A]]
	awaiting *semaphore.Weighted // see maxAwaiting
	callers  atomic.Int64
}

// reply is what a caller gets from the queue.
type reply[A any] struct {
	answer  *A                                  // nil: ask again
	next    *share.Queue[store.Claim, reply[A]] // where to ask again; nil: alone
	unclear bool                                // the statement has failed, perhaps after its commit
}

// exchange is a statement for some claims, with the code that reads its answer.
type exchange[A any] struct {
	text *text
	ttl  time.Duration // selects the lock timeout
	args []any

	// scan reads one row into the answers, which are in the order of the claims. The answer to a single claim begins as
	// the zero A. In a shared statement each begins as nil, and stays so if the statement does not decide that claim.
	scan func(rows *sql.Rows, answers []*A) error

	// check, if not nil, may correct the answers when all rows are read.
	check func(answers []*A)

	// repeated, if not nil, reports whether the answer to a single claim looks as if it had been applied before.
	repeated func(A) bool
}

// newOperation returns an operation. one makes the statement for a single claim, and many the shared one. shared counts
// the claims that were sent together.
func newOperation[A any](
	p *pool, c call, shared *atomic.Int64, one func(store.Claim) exchange[A], many func(*batches, []store.Claim) exchange[A],
) *operation[A] {
	o := &operation[A]{pool: p, call: c, one: one, many: many, awaiting: semaphore.NewWeighted(maxAwaiting)}
	o.queue = o.newQueue(shared)
	return o
}

func (o *operation[A]) newQueue(shared *atomic.Int64) *share.Queue[store.Claim, reply[A]] {
	return &share.Queue[store.Claim, reply[A]]{
		Op: o.call.op, Send: o.send, Slots: slots, Patience: slotPatience, Shared: shared,
		// Many collations ignore case. Names that are equal in other ways fail their statement, until they are apart.
		Key: func(c store.Claim) string { return strings.ToLower(c.Name) },
	}
}

// do returns the answer to a claim.
func (o *operation[A]) do(ctx context.Context, c store.Claim) (none A, _ error) {
	lone := o.callers.Add(1) == 1
	defer o.callers.Add(-1)
	// Sharing needs the collation of the names. A program that takes one lock should not wait for that round trip.
	if lone && o.pool.batches.Load() == nil || !o.pool.fitsJSON(c) {
		return o.alone(ctx, o.one(c))
	}
	r, err := o.queue.Do(ctx, c)
	if err != nil {
		return none, err
	}
	if r.answer != nil {
		return *r.answer, nil
	}
	answer, err := o.askAgain(ctx, c, r)
	return answer, unclear(err)
}

// askAgain returns the answer to a claim that its first statement has not decided.
func (o *operation[A]) askAgain(ctx context.Context, c store.Claim, r reply[A]) (none A, err error) {
	e, mayBeApplied := o.one(c), r.unclear
	for r.next != nil {
		if r, err = r.next.Do(ctx, c); err != nil {
			return none, err
		}
		mayBeApplied = mayBeApplied || r.unclear
	}
	if r.answer == nil {
		answer, err := o.awaitRow(ctx, e)
		if err != nil {
			return none, err
		}
		r.answer = &answer
	}
	if mayBeApplied && e.repeated != nil && e.repeated(*r.answer) {
		return none, &store.UnavailableError{Op: o.call.op, Unclear: true, Busy: true, Err: errLocked}
	}
	return *r.answer, nil
}

// awaitRow sends the statement of a claim whose row is probably locked.
func (o *operation[A]) awaitRow(ctx context.Context, e exchange[A]) (none A, _ error) {
	if o.awaiting.Acquire(ctx, 1) != nil {
		return none, o.pool.fault(ctx, o.call.op, false, errCrowded(ctx))
	}
	defer o.awaiting.Release(1)
	return o.alone(ctx, e)
}

// alone sends the statement of a single claim, past the queue.
func (o *operation[A]) alone(ctx context.Context, e exchange[A]) (none A, _ error) {
	answers, err := o.run(ctx, func() (exchange[A], int) { return e, 1 })
	if err != nil {
		return none, err
	}
	return *answers[0], nil
}

// send implements [share.Queue.Send].
func (o *operation[A]) send(ctx context.Context, take func() []store.Claim) ([]reply[A], error) {
	var answers []*A
	var hurried bool // a single claim has got a shorter lock timeout than its own
	texts, err := o.pool.texts(ctx, o.call.priority)
	if err == nil {
		answers, err = o.run(ctx, func() (exchange[A], int) {
			claims := take()
			if len(claims) > 1 {
				return o.many(texts, claims), len(claims)
			}
			e := o.one(claims[0])
			// Only a caller who has found no others waits long in a slot. So locked rows never fill all of them.
			if hurried = o.callers.Load() > 1 && e.ttl > sharedWait; hurried {
				e.ttl = sharedWait
			}
			return e, 1
		})
	}
	switch {
	case err == nil:
		replies := make([]reply[A], len(answers))
		for i, answer := range answers {
			replies[i].answer = answer
		}
		return replies, nil
	case hurried && timedOut(err):
		return []reply[A]{{unclear: true}}, nil
	case len(answers) > 1 && mayBeOneClaim(err):
		return o.split(len(answers), err), nil
	case ctx.Err() == nil:
		take() // if a login has failed, the waiting callers get its error, and do not try one each
	}
	return nil, err
}

// split returns the replies to the n callers of a failed statement. They ask again in smaller groups, each with a queue
// of its own. So a few statements find the claim that is at fault, and no other group waits for it.
func (o *operation[A]) split(n int, err error) []reply[A] {
	replies := make([]reply[A], n)
	mayBeApplied := meaningOf(err).Kind != servererr.Configuration
	for i := range replies {
		if i < parts {
			replies[i] = reply[A]{next: o.newQueue(new(atomic.Int64)), unclear: mayBeApplied} // they are counted already
		} else {
			replies[i] = replies[i%parts]
		}
	}
	return replies
}

// run takes a session, and only then asks for the statement, so that callers who have come meanwhile go with it.
func (o *operation[A]) run(ctx context.Context, prepare func() (e exchange[A], claims int)) (answers []*A, err error) {
	var e exchange[A]
	c := o.call
	c.compose = func() (string, []any, int) {
		var claims int
		e, claims = prepare()
		answers = make([]*A, claims)
		return e.text.within(e.ttl), e.args, claims
	}
	begin := func() {
		if clear(answers); len(answers) == 1 {
			answers[0] = new(A)
		}
	}
	err = o.pool.query(ctx, c, begin, func(rows *sql.Rows) error { return e.scan(rows, answers) })
	if err == nil && e.check != nil {
		e.check(answers)
	}
	return answers, err
}

// mayBeOneClaim reports whether a shared statement has failed for a reason that need not concern all of
// its claims: a locked row, a lost race for a name, a text that a trigger refuses, the statement's hints, or an unknown
// error.
func mayBeOneClaim(err error) bool {
	reported, kind := all(err), meaningOf(err).Kind
	return reported.has(duplicates) || reported.has(hints) || kind == servererr.Contention || kind == servererr.Configuration || unknown(err)
}

// unclear marks the error of a call's second statement: even if that was not sent, the first one may have been applied.
func unclear(err error) error {
	if unavailable, ok := errors.AsType[*store.UnavailableError](err); ok {
		unavailable.Unclear = true
	}
	return err
}

// checkOrdinal makes sure that a row of an answer is about one of the claims.
func checkOrdinal(i, claims int) error {
	if i < 0 || i >= claims {
		return fmt.Errorf("an answer to claim %d of %d", i, claims)
	}
	return nil
}
