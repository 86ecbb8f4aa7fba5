package integrations_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/examples/integrations"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// setup returns a router that is meant to run work under the lock of the account in /accounts/ID.
type setup func(locks *mutex.Client, work func(context.Context)) http.Handler

// checkRoute is the test in README.md.
func checkRoute(t testing.TB, newRouter setup) {
	kit := mutextest.New(t, mutex.Config{})
	stopped := false
	router := newRouter(kit.Client, func(ctx context.Context) { // your routes, with a fake for the work
		kit.Lose("account/42") // fails the test unless the lock is held
		stopped = ctx.Err() != nil
	})
	request := httptest.NewRequest(http.MethodPost, "/accounts/04%32", nil) // 042, percent-encoded
	response := httptest.NewRecorder()
	router.ServeHTTP(response, request)
	if !stopped {
		t.Errorf("status %d: the work did not run, or losing the lock did not cancel it", response.Code)
	}
}

func TestReadmePrintsTheRouteCheck(t *testing.T) {
	source, err := os.ReadFile("route_check_test.go")
	require.NoError(t, err)
	page, err := os.ReadFile("README.md")
	require.NoError(t, err)

	body := regexp.MustCompile(`(?s)\nfunc checkRoute.*?(\n.*?\n)}`).FindStringSubmatch(string(source))[1]
	assert.Contains(t, string(page), "```go"+strings.ReplaceAll(body, "\n\t", "\n")+"```")
}

func TestRouteCheckAcceptsTheAdapters(t *testing.T) {
	for name, router := range routers {
		t.Run(name, func(t *testing.T) {
			checkRoute(t, func(locks *mutex.Client, work func(context.Context)) http.Handler {
				return router(perAccount(locks), func(_ http.ResponseWriter, r *http.Request) int {
					work(r.Context())
					return 0
				})
			})
		})
	}
}

// plainRouters pass each request to serve, together with its decoded ID.
var plainRouters = map[string]func(serve func(r *http.Request, id string)) http.Handler{
	"ServeMux": func(serve func(*http.Request, string)) http.Handler {
		return muxRoute(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { serve(r, r.PathValue("id")) }))
	},
	"gin": func(serve func(*http.Request, string)) http.Handler {
		return ginRoute(func(c *gin.Context) { serve(c.Request, c.Param("id")) })
	},
	"chi": func(serve func(*http.Request, string)) http.Handler {
		router := chi.NewRouter()
		router.Post("/accounts/{id}", func(_ http.ResponseWriter, r *http.Request) {
			serve(r, integrations.DecodeParam(r, chi.URLParam(r, "id")))
		})
		return router
	},
	"echo 4": func(serve func(*http.Request, string)) http.Handler {
		router := echo.New()
		router.POST("/accounts/:id", func(c echo.Context) error {
			serve(c.Request(), integrations.DecodeParam(c.Request(), c.Param("id")))
			return nil
		})
		return router
	},
	"echo 5": func(serve func(*http.Request, string)) http.Handler {
		router := echo5.New()
		router.POST("/accounts/:id", func(c *echo5.Context) error {
			serve(c.Request(), integrations.DecodeParam(c.Request(), c.Param("id")))
			return nil
		})
		return router
	},
}

func TestRouteCheckAcceptsALockInTheHandler(t *testing.T) {
	for name, router := range plainRouters {
		t.Run(name, func(t *testing.T) {
			checkRoute(t, func(locks *mutex.Client, work func(context.Context)) http.Handler {
				return router(func(r *http.Request, id string) {
					guard, err := locks.Lock(r.Context(), accountLock(id))
					require.NoError(t, err)
					defer guard.Unlock()
					work(guard.Context())
				})
			})
		})
	}
}

func TestRouteCheckAcceptsTheMiddlewareOnAServeMux(t *testing.T) {
	checkRoute(t, func(locks *mutex.Client, work func(context.Context)) http.Handler {
		return muxRoute(perAccount(locks)(handlerOf(work)))
	})
}

func TestRouteCheckAcceptsGinsContextWithFallback(t *testing.T) {
	checkRoute(t, func(locks *mutex.Client, work func(context.Context)) http.Handler {
		router := ginRoute(integrations.AdaptGin(perAccount(locks)), func(c *gin.Context) { work(c) })
		router.ContextWithFallback = true
		return router
	})
}

var wrongSetups = map[string]setup{
	"no lock": func(_ *mutex.Client, work func(context.Context)) http.Handler {
		return muxRoute(handlerOf(work))
	},
	"an ID that is not parsed": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		lock := mutexhttp.Middleware(locks, func(r *http.Request) string { return "account/" + r.PathValue("id") })
		return muxRoute(lock(handlerOf(work)))
	},
	"the middleware around the router": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		return perAccount(locks)(muxRoute(handlerOf(work)))
	},
	"the handler after the middleware, as in Fiber's adapter": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		return muxRoute(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			passed := make(chan context.Context, 1)
			perAccount(locks)(handlerOf(func(ctx context.Context) { passed <- ctx })).ServeHTTP(w, r)
			work(<-passed)
		}))
	},
	"chi without the adapter": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		router := chi.NewRouter()
		router.With(perAccount(locks)).Post("/accounts/{id}", handlerOf(work))
		return router
	},
	"echo 4 without the adapter": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		router := echo.New()
		router.POST("/accounts/:id", echo.WrapHandler(handlerOf(work)), echo.WrapMiddleware(perAccount(locks)))
		return router
	},
	"echo 5 without the adapter": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		router := echo5.New()
		router.POST("/accounts/:id", echo5.WrapHandler(handlerOf(work)), echo5.WrapMiddleware(perAccount(locks)))
		return router
	},
	"gin's own context": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		return ginRoute(integrations.AdaptGin(perAccount(locks)), func(c *gin.Context) { work(c) })
	},
	"the adapter inside a generated route": func(locks *mutex.Client, work func(context.Context)) http.Handler {
		return ginRoute(generated(integrations.AdaptGin(perAccount(locks)), gin.WrapH(handlerOf(work))))
	},
}

func TestRouteCheckRejectsWrongSetups(t *testing.T) {
	for name, newRouter := range wrongSetups {
		t.Run(name, func(t *testing.T) {
			check := &failureRecorder{TB: t}
			checkRoute(check, newRouter)
			assert.True(t, check.failed)
		})
	}
}

// failureRecorder notes an error instead of failing the test.
type failureRecorder struct {
	testing.TB
	failed bool
}

func (r *failureRecorder) Errorf(string, ...any) { r.failed = true }

func handlerOf(work func(context.Context)) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) { work(r.Context()) }
}

func muxRoute(handler http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{id}", handler)
	return mux
}
