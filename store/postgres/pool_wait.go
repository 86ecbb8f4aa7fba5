package postgres

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// waiters manages the calls that have found no idle connection.
//
// The driver's pool would open a connection for each of them, and a new connection costs the server far more than a
// statement. This type lets one call connect at a time, and each call takes the first connection that becomes free. An
// attempt stops counting after slowLogin, because it may be waiting for a dead node, whereas the next one may reach a live
// node.
type waiters[Conn any] struct {
	login   func() (Conn, error) // may return an idle connection; must return when the pool is closed
	release func(Conn)           // makes a connection idle

	renewals waitList[Conn]
	releases waitList[Conn]
	reads    waitList[Conn]
	others   waitList[Conn]

	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// waitList is where the calls of one kind wait.
type waitList[Conn any] struct {
	logins *semaphore.Weighted
	calls  chan func(Conn) // unbuffered; a waiting call offers the function that hands it a connection
}

func newWaiters[Conn any](login func() (Conn, error), release func(Conn)) *waiters[Conn] {
	one := semaphore.NewWeighted(1)
	return &waiters[Conn]{
		login:   login,
		release: release,
		// Renewals are few, and must not wait behind logins that hang.
		renewals: waitList[Conn]{semaphore.NewWeighted(poolSize), make(chan func(Conn))},
		releases: waitList[Conn]{one, make(chan func(Conn))},
		reads:    waitList[Conn]{one, make(chan func(Conn))},
		others:   waitList[Conn]{one, make(chan func(Conn))},
	}
}

// wait returns a connection that another call has freed, or the result of its own connection attempt, whichever comes
// first. If its own connection arrives later, another call gets it.
func (w *waiters[Conn]) wait(ctx context.Context, list waitList[Conn]) (Conn, error) {
	type result struct {
		conn Conn
		err  error
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	own := make(chan result)
	started := w.start(func() {
		if err := list.logins.Acquire(ctx, 1); err != nil {
			return
		}

		done := sync.OnceFunc(func() { list.logins.Release(1) })
		defer done()

		slow := time.AfterFunc(slowLogin, done)
		defer slow.Stop()

		conn, err := w.login()
		select {
		case own <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				w.give(conn)
			}
		}
	})

	var none Conn
	if !started {
		return none, errClosed
	}

	freed := make(chan Conn, 1)
	hand := func(conn Conn) {
		cancel() // before the login that has opened conn ends, or this call would start the next one for nobody
		freed <- conn
	}

	select {
	case list.calls <- hand:
		return <-freed, nil
	case r := <-own:
		return r.conn, r.err
	case <-ctx.Done():
		return none, fmt.Errorf("%w while waiting for a connection", ctx.Err())
	}
}

// give hands a connection to a waiting call, or makes it idle. Renewals come first, then releases.
func (w *waiters[Conn]) give(conn Conn) {
	for _, calls := range []chan func(Conn){w.renewals.calls, w.releases.calls} {
		select {
		case hand := <-calls:
			hand(conn)
			return
		default:
		}
	}

	select { // it chooses at random, so a long queue of reads does not starve acquisitions
	case hand := <-w.others.calls:
		hand(conn)
	case hand := <-w.reads.calls:
		hand(conn)
	default:
		w.release(conn)
	}
}

// start runs f on a goroutine that close waits for. It returns false after close.
func (w *waiters[Conn]) start(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.running.Go(f)
	}
	return !w.closed
}

// close waits for the connection attempts that are running.
func (w *waiters[Conn]) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}
