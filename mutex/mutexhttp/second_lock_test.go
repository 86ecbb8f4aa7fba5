package mutexhttp_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
)

// attempt is a call for the lock "stock" that does not wait.
type attempt struct {
	*mutex.Client
	t      *testing.T
	ctx    context.Context
	opts   []mutex.Option
	handle mutex.Handle
}

type hourly struct{}

func (hourly) Next(t time.Time) time.Time { return t.Truncate(time.Hour).Add(time.Hour) }

func noWork(context.Context) error { return nil }

func errorOf[T any](_ T, err error) error { return err }

var waysToLock = map[string]func(attempt) error{
	"Lock":    func(a attempt) error { return errorOf(a.Lock(a.ctx, "stock", a.opts...)) },
	"TryLock": func(a attempt) error { return errorOf(a.TryLock(a.ctx, "stock", a.opts...)) },
	"Do":      func(a attempt) error { return a.Do(a.ctx, "stock", noWork, a.opts...) },
	"DoTx": func(a attempt) error {
		return a.DoTx(a.ctx, emptydb.Open(a.t).DB, "stock", func(context.Context, *sql.Tx) error { return nil }, a.opts...)
	},
	"LockAll":     func(a attempt) error { return errorOf(a.LockAll(a.ctx, []string{"cart", "stock"}, a.opts...)) },
	"Counted":     func(a attempt) error { return a.Counted("stock", 1).Do(a.ctx, noWork, a.opts...) },
	"Read":        func(a attempt) error { return a.RWLock("stock", 1).Read(a.ctx, noWork, a.opts...) },
	"Write":       func(a attempt) error { return a.RWLock("stock", 1).Write(a.ctx, noWork, a.opts...) },
	"Once":        func(a attempt) error { return errorOf(a.Once(a.ctx, "stock", time.Hour, noWork, a.opts...)) },
	"OncePerTick": func(a attempt) error { return errorOf(a.OncePerTick(a.ctx, "stock", hourly{}, noWork, a.opts...)) },
	"Adopt":       func(a attempt) error { return errorOf(a.Adopt(a.ctx, a.handle, a.opts...)) },
	"Borrow":      func(a attempt) error { return errorOf(a.Borrow(a.ctx, a.handle, a.opts...)) },
}

// lock returns the context of a lock that is held until the test ends.
func (r *rig) lock(name string) context.Context {
	g, err := r.Client.Lock(context.Background(), name)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = g.Unlock() })
	return g.Context()
}

// borrowed returns a handle whose lock is borrowed until the test ends.
func (r *rig) borrowed() mutex.Handle {
	g, err := r.Client.Lock(context.Background(), "document")
	require.NoError(r.t, err)
	h, err := r.Client.Detach(g, time.Hour)
	require.NoError(r.t, err)
	g, err = r.Client.Borrow(context.Background(), h)
	require.NoError(r.t, err)
	r.t.Cleanup(func() {
		_ = g.Unlock()
		_ = r.Client.Release(context.Background(), h)
	})
	return h
}

// invitesRetry reports whether err gets Retry-After in a request with the given context.
func invitesRetry(ctx context.Context, t *testing.T, err error) bool {
	t.Helper()
	w := httptest.NewRecorder()
	status := mutexhttp.Status(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil), err)
	assert.Contains(t, []int{http.StatusConflict, http.StatusServiceUnavailable}, status, err)
	return w.Header().Get("Retry-After") != ""
}

func TestOnlyAFirstLockInvitesARetry(t *testing.T) {
	for _, class := range []error{mutex.ErrHeld, mutex.ErrUnavailable} {
		for way, lock := range waysToLock {
			bubble(t, way+": "+class.Error(), func(t *testing.T, r *rig) {
				ctx := t.Context()
				own := r.lock("order")
				handle := r.borrowed()
				r.Hold("stock")
				r.Hold("stock/reader 1")
				outage := errors.Is(class, mutex.ErrUnavailable)
				if outage {
					defer r.Outage()()
				}

				refuse := func(ctx context.Context, opts ...mutex.Option) error {
					opts = append(opts, mutex.WithWait(0))
					return lock(attempt{Client: r.Client, t: t, ctx: ctx, opts: opts, handle: handle})
				}
				first := refuse(ctx)
				if first == nil && !outage && strings.HasPrefix(way, "Once") {
					return // A routine skip is not an error.
				}
				require.ErrorIs(t, first, class)

				assert.True(t, invitesRetry(ctx, t, first), "a first lock")
				assert.True(t, invitesRetry(ctx, t, refuse(ctx, mutex.WithParent(ctx))), "a first lock with a parent")
				assert.False(t, invitesRetry(ctx, t, refuse(own)), "under the guard")
				assert.False(t, invitesRetry(ctx, t, refuse(own, mutex.WithoutCancel())), "with only the guard's values")
				assert.False(t, invitesRetry(ctx, t, refuse(ctx, mutex.WithParent(own))), "with the guard as its parent")
				assert.False(t, invitesRetry(own, t, refuse(own)), "after r = r.WithContext(guard.Context())")
				assert.False(t, invitesRetry(own, t, first), "when only the request carries the guard")
			})
		}
	}

	bubble(t, "the release of a handle", func(t *testing.T, r *rig) {
		ctx := t.Context()
		handle := r.borrowed()
		assert.True(t, invitesRetry(ctx, t, r.Client.Release(ctx, handle)))
		assert.False(t, invitesRetry(ctx, t, r.Client.Release(r.lock("order"), handle)))
	})
}

func TestOnlyTheGuardOfAMiddlewareIsExempt(t *testing.T) {
	stack := func(r *rig, names ...string) (h http.Handler) {
		h = http.HandlerFunc(done)
		for _, name := range names { // from the innermost to the outermost
			h = mutexhttp.Middleware(r.Client, func(*http.Request) string { return name })(h)
		}
		return h
	}

	for name, names := range map[string][]string{"one": {"stock"}, "two": {"stock", "a"}, "three": {"stock", "a", "b"}} {
		bubble(t, name, func(t *testing.T, r *rig) {
			r.Hold("stock")
			h := stack(r, names...)
			refused(t, serve(h, "/"), http.StatusConflict, "1")

			underOwnGuard := func(w http.ResponseWriter, req *http.Request) { h.ServeHTTP(w, req.WithContext(r.lock("order"))) }
			refused(t, serve(http.HandlerFunc(underOwnGuard), "/"), http.StatusConflict, "")

			behindAHandler := r.locked(func(w http.ResponseWriter, req *http.Request) { h.ServeHTTP(w, req) })
			refused(t, serve(behindAHandler, "/job"), http.StatusConflict, "")
		})
	}
}

func TestASecondLockIsLoggedAsARefusal(t *testing.T) {
	bubble(t, "after Close, it is not logged as canceled work", func(t *testing.T, r *rig) {
		assert.True(t, invitesRetry(t.Context(), t, r.closedClient().Do(t.Context(), "stock", noWork)))
		assert.False(t, invitesRetry(t.Context(), t, r.closedClient().Do(r.lock("order"), "stock", noWork)))
		assert.Empty(t, r.log.String())
	})
	bubble(t, "as the result of Do, it is logged as canceled work", func(t *testing.T, r *rig) {
		err := r.Client.Do(t.Context(), "order", func(ctx context.Context) error { return r.closedClient().Do(ctx, "stock", noWork) })
		assert.False(t, invitesRetry(t.Context(), t, err))
		assert.Contains(t, r.log.String(), "level=WARN")
	})
}
