package batch

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

var errSenderPanicked = errors.New("the call that sent the batched statement has panicked")

// send sends one statement for the sender and the waiting requests, and gives each of them its outcome.
func (q *Queue[R, A]) send(ctx context.Context, sender *entry[R, A]) {
	// Under load, a statement has just woken other callers. They are about to add requests, and need only a little CPU
	// time for that, so let them run first.
	if sender.yields {
		runtime.Gosched()
	}

	var others []*entry[R, A]
	var requests []R
	var responses []A
	var senderErr error
	var othersErr error = &store.UnavailableError{Op: q.Op, Unclear: true, Err: errSenderPanicked}
	returned := false
	defer func() { // runs even if Send panics or calls runtime.Goexit
		if !returned && sender.call != nil { // a caller of Do gets the panic itself, as from any other function
			senderErr = call.Aborted(q.Op, recover())
		}
		q.retire(sender, othersErr == nil)

		var none A
		for i, e := range others {
			if othersErr == nil {
				e.done(responses[1+i], nil)
			} else {
				e.done(none, withContextError(othersErr, nil))
			}
			if e.blocked != nil {
				close(e.blocked.wake)
			}
		}

		if othersErr == nil {
			sender.done(responses[0], nil)
		} else {
			sender.done(none, senderErr)
		}
	}()

	responses, senderErr = q.Send(ctx, func() []R {
		if requests == nil {
			others, requests = q.take(sender)
		}
		return requests
	})
	othersErr = nil
	returned = true
	if senderErr != nil {
		othersErr = withoutContextError(senderErr, ctx.Err())
	}
}

// take removes the requests that go into the sender's statement. It returns their entries, and all requests of the
// statement.
func (q *Queue[R, A]) take(sender *entry[R, A]) (others []*entry[R, A], requests []R) {
	q.mu.Lock()
	defer q.mu.Unlock()

	most := min(1+q.waiting.Len(), store.MaxBatch)
	keys := make(map[string]bool, most)
	reserveKey := func(r R) (wasFree bool) {
		if q.Key == nil {
			return true
		}
		before := len(keys)
		keys[q.Key(r)] = true
		return len(keys) > before
	}

	reserveKey(sender.request)
	others = make([]*entry[R, A], 0, most-1)
	requests = make([]R, 0, most)
	requests = append(requests, sender.request)

	for next := q.waiting.Front(); next != nil && len(requests) < most; {
		e := next.Value.(*entry[R, A])
		next = next.Next()
		if e.canceled() {
			continue
		}

		wasFree := reserveKey(e.request)
		if wasFree {
			q.remove(e)
			others = append(others, e)
			requests = append(requests, e.request)
		}
	}

	sender.taken = len(requests)
	q.admit(nil)
	return others, requests
}

// retire makes room for the next sender.
func (q *Queue[R, A]) retire(sender *entry[R, A], succeeded bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if succeeded {
		q.latest = time.Since(sender.started)
		q.carried = sender.taken
	}
	q.senders = slices.DeleteFunc(q.senders, func(e *entry[R, A]) bool { return e == sender })
	q.admit(nil)
}

// withoutContextError returns a statement's error without the error of the sender's context. The other callers would
// mistake that for the cancellation of their own.
func withoutContextError(err, canceled error) error {
	unavailable, ok := errors.AsType[*store.UnavailableError](err)
	if !ok {
		return err
	}

	own := *unavailable
	if canceled != nil && errors.Is(err, canceled) {
		//nolint:errorlint // hiding it is the purpose
		own.Err = fmt.Errorf("the call that sent the batched statement: %v", own.Err)
	}
	return &own
}

// withContextError adds the error of a caller's own context to the error of a statement that another caller has sent. The
// result is a copy, because the store may change it.
func withContextError(err, canceled error) error {
	unavailable, ok := errors.AsType[*store.UnavailableError](err)
	if !ok {
		return err
	}

	own := *unavailable
	if canceled != nil {
		own.Err = fmt.Errorf("%w: %w", canceled, own.Err)
	}
	return &own
}
