package mutexhttp

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/aaravsoft/leasehold/mutex"
)

// response is the ResponseWriter that the handler gets. It checks the lock when the response begins, and tracks how
// much of the response has been written.
//
// The library felixge/httpsnoop cannot replace it, because it provides Flush only if the outer writer has that method.
// Otherwise [http.ResponseController] would unwrap the writer, and begin the response without checking the lock.
type response struct {
	http.ResponseWriter
	request *http.Request
	guard   *mutex.Guard
	header  http.Header // the header before the handler ran, or the one that replace has sent
	outer   *response   // the response of an enclosing Middleware, or nil
	handled bool        // application code has seen the request, rather than only another Middleware

	// Only the goroutine that writes the response uses these fields.
	status   int // zero until the response begins
	written  int64
	replaced error // why the client gets an error instead of the handler's response, or nil
	aborted  bool

	streaming atomic.Bool           // a successful response began under a live guard, and more of its body may follow
	reading   atomic.Int32          // the number of calls to the request body that are in progress
	uploadCut atomic.Bool           // one of those calls has failed because the work must stop
	failure   atomic.Pointer[error] // the last error that was passed to [Status]
}

// begin is called before each write. The first call decides whether the handler's response is sent or replaced with an
// error. begin returns an error if the handler must not write.
func (rw *response) begin(status int) error {
	if rw.status != 0 {
		return rw.replaced
	}

	rw.status = status
	rw.closeIfCut()

	stopped := rw.stopped()
	switch {
	case stopped == nil:
		hasBody := hasContent(status) && rw.request.Method != http.MethodHead
		rw.streaming.Store(hasBody && !rw.complete())
	case rw.uploadCut.Load() && status >= http.StatusBadRequest && status <= http.StatusInternalServerError:
		// The handler has mistaken the failed read for a bad request or a bug. A higher status, such as 504, shows that
		// it has recognized the real cause, so such a response is kept.
		rw.replace(stopped)
	case errors.Is(stopped, mutex.ErrLost) && status != http.StatusServiceUnavailable:
		// A handler that sends its own 503 has noticed the loss, and its body may say more than ours.
		rw.replace(stopped)
	}

	return rw.replaced
}

func hasContent(status int) bool {
	return status >= http.StatusOK && status < http.StatusMultipleChoices && status != http.StatusNoContent
}

// complete reports whether the body has reached its Content-Length.
func (rw *response) complete() bool {
	length := rw.Header().Get("Content-Length")
	return length != "" && length == strconv.FormatInt(rw.written, 10)
}

// replace sends an error instead of the handler's response.
func (rw *response) replace(why error) {
	setHeader(rw.Header(), rw.header) // drop the handler's headers, such as a cookie or a Location for its success
	rw.closeIfCut()

	rw.replaced = why
	rw.status = Status(rw.ResponseWriter, rw.request, why)
	http.Error(rw.ResponseWriter, http.StatusText(rw.status), rw.status)
	rw.header = rw.Header().Clone()
}

// closeIfCut keeps net/http from waiting for the rest of a stalled request body before it sends the response.
func (rw *response) closeIfCut() {
	if rw.uploadCut.Load() && rw.request.ProtoMajor == 1 {
		rw.Header().Set("Connection", "close")
	}
}

func (rw *response) WriteHeader(status int) {
	if rw.replaced != nil {
		return
	}

	informational := status < http.StatusOK && status != http.StatusSwitchingProtocols // the real status follows
	if !informational {
		if err := rw.begin(status); err != nil {
			return
		}
	}

	rw.ResponseWriter.WriteHeader(status)
}

func (rw *response) Write(p []byte) (int, error) {
	if err := rw.begin(http.StatusOK); err != nil {
		return 0, err
	}
	n, err := rw.ResponseWriter.Write(p)
	rw.count(int64(n))
	return n, err
}

func (rw *response) count(n int64) {
	rw.written += n
	if rw.complete() {
		rw.streaming.Store(false)
	}
}

// WriteString implements [io.StringWriter].
func (rw *response) WriteString(s string) (int, error) { return rw.Write([]byte(s)) }

// sniffLen is how many bytes [http.DetectContentType] reads.
const sniffLen = 512

// ReadFrom implements [io.ReaderFrom], so that files are still sent with sendfile.
func (rw *response) ReadFrom(src io.Reader) (int64, error) {
	// The response begins only if src has a byte.
	writeOnly := struct{ io.Writer }{rw} // hides ReadFrom, which io.Copy would call again
	first, err := io.Copy(writeOnly, io.LimitReader(src, sniffLen))
	if err != nil || first < sniffLen {
		return first, err
	}
	rest, err := io.Copy(rw.ResponseWriter, src)
	rw.count(rest)
	return first + rest, err
}

// Flush implements [http.Flusher].
func (rw *response) Flush() { _ = rw.FlushError() }

// FlushError is the variant of Flush that [http.ResponseController] calls.
func (rw *response) FlushError() error {
	return rw.try(http.StatusOK, http.NewResponseController(rw.ResponseWriter).Flush)
}

// Hijack implements [http.Hijacker].
func (rw *response) Hijack() (conn net.Conn, buf *bufio.ReadWriter, err error) {
	err = rw.try(http.StatusSwitchingProtocols, func() error {
		conn, buf, err = http.NewResponseController(rw.ResponseWriter).Hijack()
		if err == nil {
			rw.streaming.Store(false) // the connection is the handler's now
		}
		return err
	})
	return conn, buf, err
}

// try begins the response by calling f. If the underlying writer does not support f, the response has not begun after
// all. For example, HTTP/2 cannot hijack, and [http.TimeoutHandler] cannot flush.
func (rw *response) try(status int, f func() error) error {
	first := rw.status == 0
	if err := rw.begin(status); err != nil {
		return err
	}

	err := f()
	if first && errors.Is(err, http.ErrNotSupported) {
		rw.status = 0
		rw.streaming.Store(false)
	}
	return err
}

// Push implements [http.Pusher].
func (rw *response) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := rw.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated in net/http, but gin's Context.Stream calls it.
func (rw *response) CloseNotify() <-chan bool {
	if notifier, ok := rw.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// Unwrap lets [http.ResponseController] reach the other methods of the underlying writer.
func (rw *response) Unwrap() http.ResponseWriter { return rw.ResponseWriter }
