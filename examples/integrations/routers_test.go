package integrations_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/labstack/echo/v4"
	echomiddleware "github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	echo5middleware "github.com/labstack/echo/v5/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/examples/integrations"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// endpoint writes a response, or returns a status that the router's own way of failing is to send.
type endpoint func(http.ResponseWriter, *http.Request) (failure int)

// routers serve /accounts/ID under a lock, each with its usual recovery from panics.
var routers = map[string]func(lock func(http.Handler) http.Handler, serve endpoint) http.Handler{
	"gin": func(lock func(http.Handler) http.Handler, serve endpoint) http.Handler {
		gin.SetMode(gin.TestMode)
		router := gin.New()
		router.Use(gin.RecoveryWithWriter(nil))
		router.Use(func(c *gin.Context) { c.Writer = struct{ gin.ResponseWriter }{c.Writer} }) // as for compression; it hides Unwrap
		router.POST("/accounts/:id", integrations.AdaptGin(lock), func(c *gin.Context) {
			if failure := serve(c.Writer, c.Request); failure != 0 {
				c.Status(failure)
			}
		})
		return router
	},
	"echo": func(lock func(http.Handler) http.Handler, serve endpoint) http.Handler {
		router := echo.New()
		router.Use(echomiddleware.Recover())
		router.POST("/accounts/:id", integrations.AdaptEcho(lock, func(c echo.Context) error {
			if failure := serve(c.Response(), c.Request()); failure != 0 {
				return echo.NewHTTPError(failure)
			}
			return nil
		}))
		return router
	},
	"echo 5": func(lock func(http.Handler) http.Handler, serve endpoint) http.Handler {
		router := echo5.New()
		router.Use(echo5middleware.Recover())
		router.POST("/accounts/:id", integrations.AdaptEcho5(lock, func(c *echo5.Context) error {
			if failure := serve(c.Response(), c.Request()); failure != 0 {
				return echo5.NewHTTPError(failure, "")
			}
			return nil
		}))
		return router
	},
	"chi": func(lock func(http.Handler) http.Handler, serve endpoint) http.Handler {
		router := chi.NewRouter()
		router.Use(chimiddleware.Recoverer)
		router.With(integrations.AdaptChi(lock)).Post("/accounts/{id}", func(w http.ResponseWriter, r *http.Request) {
			if failure := serve(w, r); failure != 0 {
				w.WriteHeader(failure)
			}
		})
		return router
	},
}

// ginRoute returns a router that serves /accounts/ID with a chain of handlers.
func ginRoute(handlers ...gin.HandlerFunc) *gin.Engine {
	gin.SetMode(gin.TestMode)
	router := gin.New()
	router.POST("/accounts/:id", handlers...)
	return router
}

// generated calls a middleware and then a handler, as oapi-codegen does with GinServerOptions.Middlewares.
func generated(middleware, handler gin.HandlerFunc) gin.HandlerFunc {
	return func(c *gin.Context) {
		middleware(c)
		if !c.IsAborted() {
			handler(c)
		}
	}
}

// post sends a request for account 42.
func post(router http.Handler) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	router.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/accounts/42", nil))
	return response
}

// perAccount returns a middleware that locks the account in the path.
func perAccount(locks *mutex.Client) func(http.Handler) http.Handler {
	return mutexhttp.Middleware(locks, func(r *http.Request) string { return accountLock(r.PathValue("id")) })
}

// accountLock returns the name of an account's lock, or "" if id is not a number.
func accountLock(id string) string {
	account, err := strconv.Atoi(id)
	if err != nil {
		return ""
	}
	return "account/" + strconv.Itoa(account)
}

func TestRouters(t *testing.T) {
	for name, router := range routers {
		t.Run(name, func(t *testing.T) {
			kit := mutextest.New(t, mutex.Config{})
			lock := mutexhttp.Middleware(kit.Client, func(r *http.Request) string { return "account/" + r.PathValue("id") },
				mutex.WithWait(0), mutex.WithMinHold(time.Hour), mutex.WithReopenOnFailure())
			var runs atomic.Int32
			routes, served := router(lock, func(w http.ResponseWriter, r *http.Request) int {
				runs.Add(1)
				switch r.PathValue("id") {
				case "failing":
					return http.StatusBadGateway
				case "lost":
					kit.Lose("account/lost")
				case "cut":
					_, _ = io.WriteString(w, "a part")
					kit.Lose("account/cut")
					return 0
				}
				_, _ = io.WriteString(w, "paid")
				return 0
			}), make(chan struct{}, 1)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				defer func() { served <- struct{}{} }()
				routes.ServeHTTP(w, r)
			}))
			defer server.Close()
			kit.Hold("account/held")

			for _, want := range []struct {
				id         string
				status     int
				ran, whole bool
			}{
				{"held", http.StatusConflict, false, true},
				{"free", http.StatusOK, true, true},
				{"free", http.StatusConflict, false, true},
				{"failing", http.StatusBadGateway, true, true},
				{"failing", http.StatusBadGateway, true, true}, // the failure has released the name early
				{"lost", http.StatusServiceUnavailable, true, true},
				{"cut", http.StatusOK, true, false},
			} {
				response, err := server.Client().Post(server.URL+"/accounts/"+want.id, "", nil)
				require.NoError(t, err, want.id)
				_, err = io.ReadAll(response.Body)
				require.NoError(t, response.Body.Close())
				<-served
				assert.Equal(t, want.status, response.StatusCode, want.id)
				assert.Equal(t, want.whole, err == nil, want.id)
				assert.Equal(t, want.ran, runs.Swap(0) == 1, want.id)
			}
		})
	}
}

func TestEachSpellingOfAnIDHasTheSameLock(t *testing.T) {
	for name, router := range routers {
		t.Run(name, func(t *testing.T) {
			kit := mutextest.New(t, mutex.Config{})
			lock := mutexhttp.Middleware(kit.Client, func(r *http.Request) string { return "account/" + r.PathValue("id") }, mutex.WithWait(0))
			routes := router(lock, func(http.ResponseWriter, *http.Request) int { return 0 })
			kit.Hold("account/ann@example.com")
			for id, status := range map[string]int{
				"ann@example.com":                   http.StatusConflict,
				"ann%40example.com":                 http.StatusConflict,
				"%61nn@example.com":                 http.StatusConflict,
				url.PathEscape("ann%40example.com"): http.StatusOK, // another account, whose ID contains a percent sign
			} {
				response := httptest.NewRecorder()
				routes.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/accounts/"+id, nil))
				assert.Equal(t, status, response.Code, id)
			}
		})
	}
}

// onlyLock returns a middleware that always takes the same lock.
func onlyLock(t *testing.T) func(http.Handler) http.Handler {
	return mutexhttp.Middleware(mutextest.New(t, mutex.Config{}).Client, func(*http.Request) string { return "account/42" })
}

func TestGinRequestCountsAsAbortedAfterASuccess(t *testing.T) {
	var aborted bool
	var status int
	outer := func(c *gin.Context) {
		c.Next()
		aborted = c.IsAborted()
		status = c.Writer.Status()
	}
	post(ginRoute(outer, integrations.AdaptGin(onlyLock(t)), func(c *gin.Context) { c.String(http.StatusCreated, "paid") }))
	assert.True(t, aborted)
	assert.Equal(t, http.StatusCreated, status)
}

func TestGeneratedGinHandlerNeverRunsAfterTheUnlock(t *testing.T) {
	ran := false
	post(ginRoute(generated(integrations.AdaptGin(onlyLock(t)), func(*gin.Context) { ran = true })))
	assert.False(t, ran)
}

func TestGinHandlerCanUpgradeItsConnection(t *testing.T) {
	gin.SetMode(gin.TestMode)
	router := gin.New()
	router.GET("/socket", integrations.AdaptGin(onlyLock(t)), func(c *gin.Context) {
		c.Status(http.StatusSwitchingProtocols)
		c.Writer.WriteHeaderNow()
		if conn, _, err := c.Writer.Hijack(); assert.NoError(t, err) {
			assert.NoError(t, conn.Close())
		}
	})
	server := httptest.NewServer(router)
	defer server.Close()
	response, err := server.Client().Get(server.URL + "/socket")
	require.NoError(t, err)
	defer response.Body.Close()
	assert.Equal(t, http.StatusSwitchingProtocols, response.StatusCode)
}

func TestGinRecoversOtherPanics(t *testing.T) {
	response := httptest.NewRecorder()
	routers["gin"](onlyLock(t), func(http.ResponseWriter, *http.Request) int { panic("a bug") }).
		ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/accounts/42", nil))
	assert.Equal(t, http.StatusInternalServerError, response.Code)
}
