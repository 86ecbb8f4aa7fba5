package mutexhttp_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
	"github.com/aaravsoft/leasehold/store/memory"
)

// rig serves /NAME under the lock NAME.
type rig struct {
	*mutextest.Kit
	t   *testing.T
	log strings.Builder
}

func newRig(t *testing.T) *rig {
	r, before := &rig{t: t, Kit: mutextest.New(t, mutex.Config{})}, slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&r.log, nil)))
	t.Cleanup(func() { slog.SetDefault(before) })
	return r
}

func (r *rig) locked(h http.HandlerFunc, opts ...mutex.Option) http.Handler {
	return mutexhttp.Middleware(r.Client, func(r *http.Request) string { return r.URL.Path[1:] }, opts...)(h)
}

// closedClient returns a second client, which has been closed.
func (r *rig) closedClient() *mutex.Client {
	c := mutextest.New(r.t, mutex.Config{}).Client
	require.NoError(r.t, c.Close(context.Background()))
	return c
}

func serve(h http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	w.Header().Set("Vary", "Origin") // as an outer middleware does
	h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
	return w
}

func bubble(t *testing.T, name string, f func(t *testing.T, r *rig)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, newRig(t)) }) })
}

func done(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "done") }

// refused checks a response of Error.
func refused(t *testing.T, w *httptest.ResponseRecorder, status int, retryAfter string) {
	t.Helper()
	assert.Equal(t, status, w.Code)
	assert.Equal(t, retryAfter, w.Header().Get("Retry-After"))
	assert.Equal(t, http.StatusText(status)+"\n", w.Body.String())
	assert.Equal(t, "Origin", w.Header().Get("Vary"))
}

func TestRefusals(t *testing.T) {
	bubble(t, "short work: ten are served within the wait, and the others may come again soon", func(t *testing.T, r *rig) {
		h := r.locked(func(w http.ResponseWriter, req *http.Request) {
			_, carried := mutex.FromContext(req.Context(), "job")
			assert.True(t, carried)
			time.Sleep(105 * time.Millisecond)
		})
		responses := make([]*httptest.ResponseRecorder, 25)
		var all sync.WaitGroup
		for i := range responses {
			all.Go(func() { responses[i] = serve(h, "/job") })
			synctest.Wait()
		}
		all.Wait()
		for i, w := range responses {
			if i < 10 {
				assert.Equal(t, http.StatusOK, w.Code)
			} else {
				refused(t, w, http.StatusConflict, "1")
			}
		}
		assert.Empty(t, r.log.String())
	})
	bubble(t, "long work: as long again, but not beyond the lease", func(t *testing.T, r *rig) {
		h := r.locked(done, mutex.WithWait(0))
		r.Hold("job")
		time.Sleep(7 * time.Second)
		refused(t, serve(h, "/job"), http.StatusConflict, "7")
		time.Sleep(time.Hour)
		assert.Regexp(t, `^(19|2\d|30)$`, serve(h, "/job").Header().Get("Retry-After"))
	})
	bubble(t, "a minimum hold: until it is over", func(t *testing.T, r *rig) {
		h := r.locked(done, mutex.WithMinHold(time.Hour), mutex.WithWait(0))
		assert.Equal(t, "done", serve(h, "/job").Body.String())
		time.Sleep(time.Minute)
		refused(t, serve(h, "/job"), http.StatusConflict, "3540")
	})
	bubble(t, "an outage", func(t *testing.T, r *rig) {
		r.Outage()
		refused(t, serve(r.locked(done), "/job"), http.StatusServiceUnavailable, "1")
		assert.Contains(t, r.log.String(), "level=WARN")
	})
	bubble(t, "after Close", func(t *testing.T, r *rig) {
		require.NoError(t, r.Client.Close(t.Context()))
		refused(t, serve(r.locked(done), "/job"), http.StatusServiceUnavailable, "1")
	})
	bubble(t, "a bad name", func(t *testing.T, r *rig) {
		for _, path := range []string{"/", "/42%20", "/%00", "/%ff", "/" + strings.Repeat("x", 201)} {
			refused(t, serve(r.locked(done), path), http.StatusBadRequest, "")
		}
		assert.Empty(t, r.log.String())
	})
	bubble(t, "mistakes of the program", func(t *testing.T, r *rig) {
		for logged, h := range map[string]http.Handler{
			"nested lock": r.locked(r.locked(done).ServeHTTP),
			"WithTTL":     r.locked(done, mutex.WithTTL(1)),
			"SetDefault":  mutexhttp.Middleware(nil, func(*http.Request) string { return "job" })(http.HandlerFunc(done)),
		} {
			refused(t, serve(h, "/job"), http.StatusInternalServerError, "")
			assert.Regexp(t, "level=ERROR.*"+logged, r.log.String())
		}
	})
}

func TestRequestThatIsNotNextGetsALockThatBecameFreeInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows := memory.New()
		instance := func(h http.HandlerFunc) http.Handler {
			locks, err := mutex.New(rows, mutex.Config{})
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
			return mutexhttp.Middleware(locks, func(*http.Request) string { return "job" })(h)
		}
		slow := func(http.ResponseWriter, *http.Request) { time.Sleep(5500 * time.Millisecond) }

		var requests sync.WaitGroup
		defer requests.Wait()
		requests.Go(func() { serve(instance(slow), "/") })
		time.Sleep(5 * time.Second)
		for range 3 {
			requests.Go(func() { assert.Equal(t, http.StatusOK, serve(instance(done), "/").Code) })
			time.Sleep(time.Millisecond)
		}
	})
}

func TestError(t *testing.T) {
	for _, test := range []struct {
		err        error
		status     int
		retryAfter string
		logged     bool
	}{
		{&mutex.UnavailableError{Err: mutex.ErrOverloaded}, 503, "1", false},
		{mutex.ErrClosed, 503, "", true}, // the cause of a guard's context
		{context.Canceled, 503, "", true},
		{context.DeadlineExceeded, 503, "", true},
		{errors.Join(context.DeadlineExceeded, &mutex.UnavailableError{Op: "acquire"}), 503, "1", true},
		{errors.Join(errors.New("the work has failed"), &mutex.UnavailableError{Op: "release"}), 503, "", true},
		{errors.Join(context.DeadlineExceeded, mutex.ErrHeld), 409, "1", false},
		{&mutex.UnavailableError{Op: "commit", Unclear: true}, 503, "", true},
		{errors.New("password=S3cret"), 500, "", true},
	} {
		bubble(t, test.err.Error(), func(t *testing.T, r *rig) {
			h := http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { mutexhttp.Error(w, req, test.err) })
			refused(t, serve(h, "/"), test.status, test.retryAfter)
			assert.Equal(t, test.logged, r.log.Len() > 0)
		})
	}
}

func TestRetryAfterIsSetOnlyIfTheWorkHasNotStarted(t *testing.T) {
	nothing := func(context.Context) error { return nil }
	retryAfter := func(err error) string {
		return serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { mutexhttp.Error(w, req, err) }), "/").Header().Get("Retry-After")
	}
	for name, fail := range map[string]func(ctx context.Context, r *rig) error{
		"held": func(ctx context.Context, r *rig) error {
			r.Hold("other")
			return r.Client.Do(ctx, "other", nothing, mutex.WithWait(0))
		},
		"outage": func(ctx context.Context, r *rig) error {
			defer r.Outage()()
			return r.Client.Do(ctx, "other", nothing, mutex.WithWait(0))
		},
		"closed": func(ctx context.Context, r *rig) error {
			go func() { _ = r.Client.Close(context.Background()) }()
			synctest.Wait()
			return r.Client.Do(context.Background(), "other", nothing)
		},
		"Holder after Close": func(_ context.Context, r *rig) error {
			_, _, err := r.closedClient().Holder(context.Background(), "other")
			return err
		},
		"History after Close": func(_ context.Context, r *rig) error {
			_, err := r.closedClient().History(context.Background(), "other")
			return err
		},
	} {
		bubble(t, name+", before the work", func(t *testing.T, r *rig) { assert.Equal(t, "1", retryAfter(fail(t.Context(), r))) })
		bubble(t, name+", in the work", func(t *testing.T, r *rig) {
			err := r.Client.Do(t.Context(), "job", func(ctx context.Context) error { return errors.Join(io.EOF, fail(ctx, r)) })
			assert.Empty(t, retryAfter(err))
		})
	}
	t.Run("from a fake", func(t *testing.T) { assert.Equal(t, "1", retryAfter(errors.Join(io.EOF, mutex.ErrHeld))) })
	bubble(t, "the release of a job fails", func(t *testing.T, r *rig) {
		g, err := r.Client.Lock(t.Context(), "job", mutex.WithMinHold(time.Hour), mutex.WithHistory(0))
		require.NoError(t, err)
		defer r.Outage()()
		err = g.Unlock()
		require.ErrorIs(t, err, mutex.ErrUnavailable)
		assert.Empty(t, retryAfter(err))
	})
}

func TestMiddlewareReturnsAHandlerFunc(t *testing.T) {
	assert.IsType(t, http.HandlerFunc(nil), newRig(t).locked(done))
}

func TestLossBeforeTheResponseIsNoSuccess(t *testing.T) {
	for name, finish := range map[string]func(http.ResponseWriter){
		"nothing":     func(http.ResponseWriter) {},
		"Write":       func(w http.ResponseWriter) { done(w, nil) },
		"WriteHeader": func(w http.ResponseWriter) { w.WriteHeader(http.StatusCreated); done(w, nil) },
		"Flush":       func(w http.ResponseWriter) { w.(http.Flusher).Flush(); done(w, nil) },
		"Hijack":      func(w http.ResponseWriter) { _, _, _ = w.(http.Hijacker).Hijack() },
	} {
		bubble(t, name, func(t *testing.T, r *rig) {
			w := serve(r.locked(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Set-Cookie", "paid=1")
				r.Lose("job")
				finish(w)
			}), "/job")
			refused(t, w, http.StatusServiceUnavailable, "")
			assert.Empty(t, w.Header().Get("Set-Cookie"))
			assert.Equal(t, 1, strings.Count(r.log.String(), "level=WARN"))
		})
	}
}

func TestEndOfTheHandler(t *testing.T) {
	bubble(t, "without a server, a response that is cut short is only logged", func(t *testing.T, r *rig) {
		w := serve(r.locked(func(w http.ResponseWriter, _ *http.Request) {
			done(w, nil)
			r.Lose("job")
			done(w, nil)
		}), "/job")
		assert.Equal(t, "donedone", w.Body.String())
		assert.Contains(t, r.log.String(), "aborted")
	})
	bubble(t, "work that was stopped is no success", func(t *testing.T, r *rig) {
		h := r.locked(func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }, mutex.WithMaxHold(time.Second))
		refused(t, serve(h, "/job"), http.StatusServiceUnavailable, "")
	})
	bubble(t, "a handler may unlock early", func(t *testing.T, r *rig) {
		w := serve(r.locked(func(_ http.ResponseWriter, req *http.Request) {
			g, _ := mutex.FromContext(req.Context(), "job")
			assert.NoError(t, g.Unlock())
		}), "/job")
		assert.Equal(t, http.StatusOK, w.Code)
	})
	bubble(t, "a panic goes on, and releases the lock", func(t *testing.T, r *rig) {
		assert.PanicsWithValue(t, http.ErrAbortHandler, func() {
			serve(r.locked(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), "/job")
		})
		r.Hold("job")
	})
}

func TestOnAServer(t *testing.T) {
	r, read := newRig(t), make(chan struct{})
	server := httptest.NewServer(r.locked(func(w http.ResponseWriter, req *http.Request) {
		assert.NoError(t, http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Hour)))
		switch req.URL.Path {
		case "/flush":
			done(w, req)
			w.(http.Flusher).Flush()
			<-read
		case "/hijack":
			conn, _, err := w.(http.Hijacker).Hijack()
			if assert.NoError(t, err) {
				_, _ = io.WriteString(conn, "HTTP/1.1 418 Teapot\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
				assert.NoError(t, conn.Close())
			}
		case "/hints":
			w.WriteHeader(http.StatusEarlyHints)
			r.Lose("hints")
			done(w, req)
		}
	}))
	defer server.Close()
	defer close(read)
	for path, want := range map[string]int{"/flush": http.StatusOK, "/hijack": http.StatusTeapot, "/hints": http.StatusServiceUnavailable} {
		response, err := http.Post(server.URL+path, "", nil)
		require.NoError(t, err)
		assert.Equal(t, want, response.StatusCode, path)
		require.NoError(t, response.Body.Close())
	}
}
