package outcomes

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/memnet"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
)

// request is what the client of a handler has seen, and what the handler has done.
type request struct {
	status     int // zero: there was no response
	retryAfter string
	body       string

	streams bool // the handler begins its response before the work
	chosen  int  // the status that it has chosen itself, or zero
	aborts  bool

	// The middleware aborts no stream that begins after the end of its context, or that the request's own deadline ends.
	unguarded bool

	logged atomic.Bool
}

const firstHalf, secondHalf = "first half, ", "second half"

// web is a real HTTP server on a network in memory. Only that shows whether a response ends cleanly.
type web struct {
	server   http.Server
	client   http.Client
	url      string
	handlers sync.Map // by path
	serving  sync.WaitGroup
}

func newWeb() *web {
	var network memnet.Network
	listener := network.Listen()
	w := &web{url: "http://" + listener.Addr().String()}
	w.client.Transport = &http.Transport{DialContext: network.DialContext, DisableKeepAlives: true}
	w.server.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		handler, _ := w.handlers.LoadAndDelete(r.URL.Path)
		handler.(http.HandlerFunc)(rw, r)
	})
	w.serving.Go(func() { _ = w.server.Serve(listener) })
	return w
}

func (w *web) close() {
	_ = w.server.Close()
	w.serving.Wait()
}

type requestKey struct{}

// request runs the call's work behind the middleware. The error is that of a broken response.
func (w *web) request(ctx context.Context, c *call) error {
	q, served := &request{streams: c.dice.chance(0.3)}, make(chan struct{})
	c.request = q
	locked := mutexhttp.Middleware(c.client.Client, func(*http.Request) string { return c.name }, c.opts...)(http.HandlerFunc(c.handle))
	w.handlers.Store("/"+c.id, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		defer close(served)
		deadline, _ := ctx.Deadline()
		limited, cancel := context.WithDeadline(context.WithValue(r.Context(), requestKey{}, q), deadline)
		defer cancel()
		locked.ServeHTTP(rw, r.WithContext(limited))
		q.unguarded = q.unguarded || limited.Err() != nil
	}))
	response, err := w.client.Post(w.url+"/"+c.id, "", nil)
	<-served
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	q.status, q.retryAfter, q.body = response.StatusCode, response.Header.Get("Retry-After"), string(body)
	return err
}

// handle is the handler. If it is told to stop, it may return without writing a response.
func (c *call) handle(w http.ResponseWriter, r *http.Request) {
	q := c.request
	_ = c.under(r.Context(), func(ctx context.Context) error {
		if q.streams {
			_, _ = io.WriteString(w, firstHalf)
			_ = http.NewResponseController(w).Flush()
			q.unguarded = c.guard.Err() != nil
		}
		err := c.draw(ctx)
		switch {
		case err == nil && c.complete:
			if q.chosen = http.StatusOK; !q.streams {
				_, _ = io.WriteString(w, firstHalf)
			}
			_, _ = io.WriteString(w, secondHalf)
		case err == nil, ctx.Err() != nil && c.dice.chance(0.5):
		case q.streams:
			q.aborts = true
		case errors.Is(err, errWork), errors.Is(err, mutex.ErrHeld): // Error would send 409
			q.chosen = http.StatusInternalServerError
			w.WriteHeader(q.chosen)
		default:
			mutexhttp.Error(w, r, err)
		}
		return err
	})
	if q.aborts {
		panic(http.ErrAbortHandler) // the only way to fail after the response has begun
	}
}

// requestLog notes which requests have a warning in the default log.
type requestLog struct{}

func (requestLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (l requestLog) WithAttrs([]slog.Attr) slog.Handler             { return l }
func (l requestLog) WithGroup(string) slog.Handler                  { return l }

func (requestLog) Handle(ctx context.Context, _ slog.Record) error {
	if q, ok := ctx.Value(requestKey{}).(*request); ok {
		q.logged.Store(true)
	}
	return nil
}
