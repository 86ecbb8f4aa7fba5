package mutexhttp

import (
	"context"
	"io"
	"math"
	"net/http"
	"reflect"
	"sync/atomic"

	"github.com/aaravsoft/leasehold/mutex"
)

type responseKey struct{}

// responseOf returns the response of the innermost middleware that the request has passed through, or nil.
func responseOf(r *http.Request) *response {
	rw, _ := r.Context().Value(responseKey{}).(*response)
	return rw
}

// limitedBody is the type of the bodies that [http.MaxBytesReader] returns.
var limitedBody = reflect.TypeOf(http.MaxBytesReader(nil, nil, 0))

// innerRequest returns the handler's copy of the request. ctx is the guard's context.
func (rw *response) innerRequest(ctx context.Context) *http.Request {
	if ctx.Value(responseKey{}) != rw { // mutex.WithParent has replaced the request's context
		ctx = requestValues{ctx, context.WithoutCancel(rw.request.Context())}
	}

	r := rw.request.WithContext(ctx)

	// A body that can seek is already in memory or in a file, so no client can stall it.
	_, buffered := r.Body.(io.Seeker)
	hasBody := r.Body != nil && r.Body != http.NoBody
	if hasBody && !buffered {
		r.Body = &upload{ReadCloser: r.Body, response: rw}
	}
	if reflect.TypeOf(rw.request.Body) == limitedBody { // ParseForm limits a body of any other type to 10 MB
		r.Body = http.MaxBytesReader(nil, r.Body, math.MaxInt64)
	}

	return r
}

// requestValues is a guard's context that looks up values in the request's context first.
type requestValues struct {
	context.Context
	request context.Context
}

func (c requestValues) Value(key any) any {
	value := c.request.Value(key)
	_, outerLock := value.(*mutex.Guard)
	if value == nil || outerLock { // an outer lock would hide this one
		return c.Context.Value(key)
	}
	return value
}

// removeUploads deletes the temporary files of a multipart form. net/http does that only for the original request, not
// for the handler's copy.
func removeUploads(inner, outer *http.Request) {
	if inner.MultipartForm != nil && inner.MultipartForm != outer.MultipartForm {
		_ = inner.MultipartForm.RemoveAll()
	}
}

// upload is the body of a request. Once the work must stop, reads fail, unless the handler has already read the whole body.
// A call that is blocked at that moment is ended by [response.interrupt].
type upload struct {
	io.ReadCloser
	response *response

	finished atomic.Bool // the handler has read the whole body, so no call can block anymore
	received int64       // the number of bytes that the handler has read
}

func (u *upload) Read(p []byte) (int, error) {
	if u.finished.Load() {
		return u.ReadCloser.Read(p)
	}

	u.response.reading.Add(1) // before the check, so that either the check fails or interrupt sees this call
	defer u.response.reading.Add(-1)

	if err := u.response.stopped(); err != nil {
		u.response.uploadCut.Store(true)
		return 0, err
	}

	n, err := u.ReadCloser.Read(p)
	u.received += int64(n)

	reachedLength := n > 0 && u.received == u.response.request.ContentLength // a decoder may stop before EOF
	u.finished.Store(err == io.EOF || reachedLength)
	return n, err
}

// Close can block too, because net/http reads the rest of the body.
func (u *upload) Close() error {
	if u.finished.Load() {
		return u.ReadCloser.Close()
	}
	u.response.reading.Add(1)
	defer u.response.reading.Add(-1)
	if u.response.stopped() != nil {
		return nil // net/http closes the body after the handler has returned
	}
	return u.ReadCloser.Close()
}
