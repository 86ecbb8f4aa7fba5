package mutexhttp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/mutex"
)

// lastWrite is how long a client has to receive the rest of its response once the work must stop.
const lastWrite = time.Second

// stopped returns why the work must stop, or nil. A handler that has unlocked early may continue.
func (rw *response) stopped() error {
	err := rw.guard.Err()
	if err != mutex.ErrUnlocked { //nolint:errorlint // a wrapped ErrUnlocked is about an outer guard
		return err
	}
	return nil
}

// watch calls interrupt when the guard's context is canceled. stop waits for that call to return, because the writer
// must not be used after the middleware has returned.
func (rw *response) watch() (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(rw.guard.Context(), func() {
		defer close(done)
		rw.interrupt()
	})

	return func() {
		prevented := cancel()
		if !prevented {
			<-done
		}
	}
}

// interrupt unblocks a handler that is waiting for a stalled client. Canceling a context does not interrupt network
// I/O, so interrupt sets deadlines.
func (rw *response) interrupt() {
	if rw.stopped() == nil {
		return
	}

	control := http.NewResponseController(rw.ResponseWriter)

	// Set the read deadline only during a read. Once the body has been read, net/http would take the timeout for a dead
	// connection, and cancel the context of every later request on it.
	if rw.reading.Load() > 0 {
		rw.uploadCut.Store(true)
		_ = control.SetReadDeadline(time.Now())
	}
	if rw.cutsResponse(rw.stopped()) {
		_ = control.SetWriteDeadline(time.Now().Add(lastWrite))
	}
}

// cutsResponse reports whether the lock interrupts a response that has begun. If only the request's own context was
// canceled, the response is treated as it would be without the middleware, so that a download can still finish.
func (rw *response) cutsResponse(stopped error) bool {
	if stopped == nil || !rw.streaming.Load() {
		return false
	}

	// With mutex.WithoutCancel, the request's context can be done without being the reason why the work has stopped.
	byRequest := errors.Is(context.Cause(rw.request.Context()), context.Cause(rw.guard.Context()))
	return !byRequest || errors.Is(stopped, mutex.ErrLost)
}

var errPanicked = errors.New("the handler panicked or called runtime.Goexit")

// serve calls the handler. If the handler panics, the panic continues, but the name stays locked if the work may have
// taken effect. For example, a reverse proxy panics whenever it cannot forward the rest of a response, although its
// backend has done the work.
func (rw *response) serve(next http.Handler, r *http.Request) {
	var returned bool
	defer func() {
		if returned {
			return
		}

		mayHaveTakenEffect := hasContent(rw.status) || rw.committed() || errors.Is(rw.stopped(), mutex.ErrLost)
		if mayHaveTakenEffect {
			rw.failWithoutRetry(errPanicked, progress.Unknown)
		}
	}()

	next.ServeHTTP(rw, r)
	returned = true
}

// committed reports whether a transaction has committed under the lock.
func (rw *response) committed() bool { return link.Of(rw.guard).Shared().Committed.Load() }

// outcome returns the error of the work. It is called after the handler has returned, and before the guard is unlocked.
func (rw *response) outcome() error {
	stopped := rw.stopped()
	rw.aborted = rw.cutsResponse(stopped)

	lost := errors.Is(stopped, mutex.ErrLost)
	stoppedBeforeResponse := stopped != nil && rw.status == 0
	if lost || rw.aborted || stoppedBeforeResponse {
		rw.failWithoutRetry(stopped, progress.Unknown)
		return stopped
	}

	err := rw.statusError()
	if err != nil && rw.committed() { // for example, a payment committed but its receipt failed
		rw.failWithoutRetry(err, progress.Committed)
	}
	return err
}

// statusError returns the failure that the status stands for, or nil.
func (rw *response) statusError() error {
	failure := rw.failure.Load()
	serverError := rw.status >= http.StatusInternalServerError
	failed := serverError || !rw.handled

	switch {
	case failed && failure != nil:
		return *failure
	case serverError:
		return fmt.Errorf("the handler responded with status %d", rw.status)
	}
	return nil
}

// failWithoutRetry records a failure after which none of the request's locks may end its minimum hold early. A guard
// keeps only its first failure, so this takes precedence over the ordinary failure that a status or a panic causes
// later.
func (rw *response) failWithoutRetry(err error, state progress.State) {
	for ; rw != nil; rw = rw.outer {
		rw.guard.Fail(progress.Mark(err, state))
	}
}

// finish completes the response after the lock has been released. err is the result of [mutex.Guard.Do].
func (rw *response) finish(err error) {
	if rw.status == 0 && err != nil { // otherwise net/http would send a 200
		rw.replace(err)
	}

	failure := rw.failure.Load()
	lossLogged := failure != nil && errors.Is(*failure, mutex.ErrLost) // by Status

	switch {
	case rw.replaced != nil:
		setHeader(rw.Header(), rw.header) // net/http reads trailers only now, so drop those that the handler has set since
	case rw.aborted:
		rw.warn("leasehold: a response was aborted because its work was stopped", err)
		rw.abort()
	case errors.Is(err, mutex.ErrLost) && !lossLogged:
		rw.warn("leasehold: a response was sent, but its lock was lost", err)
	}
}

func (rw *response) warn(what string, err error) {
	slog.WarnContext(rw.request.Context(), what,
		"method", rw.request.Method, "path", rw.request.URL.Path, "status", rw.status, "err", err)
}

// abort breaks off the response, so that the client can see that it is incomplete.
func (rw *response) abort() {
	if rw.request.Context().Value(http.ServerContextKey) == nil {
		return // without a server, as in a test with a recorder, the panic would end the program
	}

	control := http.NewResponseController(rw.ResponseWriter)

	// Flush first, because clients automatically retry a request if the connection closes before the first byte of the
	// response. HTTP/1.0 is the exception: there, closing the connection is the normal end of a body, so a flushed
	// response would look complete.
	if rw.request.ProtoAtLeast(1, 1) {
		_ = control.SetWriteDeadline(time.Now().Add(lastWrite))
		_ = control.Flush()
	}

	_ = control.SetWriteDeadline(time.Unix(1, 0)) // in case a middleware such as gin's Recovery swallows the panic
	panic(http.ErrAbortHandler)
}

func setHeader(h, to http.Header) {
	clear(h)
	maps.Copy(h, to)
}
