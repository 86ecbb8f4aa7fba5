package integrations_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/examples/integrations"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// logEntry is what an outer middleware sees after the handler.
type logEntry struct {
	status   int
	err      error
	canceled bool
}

// loggingEchos run work under a lock, inside a middleware that fills in entry.
var loggingEchos = map[string]func(locks *mutex.Client, work func() error, entry *logEntry) http.Handler{
	"echo 4": func(locks *mutex.Client, work func() error, entry *logEntry) http.Handler {
		router := echo.New()
		router.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				entry.err = next(c)
				entry.status = c.Response().Status
				entry.canceled = c.Request().Context().Err() != nil
				return entry.err
			}
		})
		router.POST("/accounts/:id", integrations.AdaptEcho(perAccount(locks), func(c echo.Context) error {
			if err := work(); err != nil {
				return err
			}
			return c.String(http.StatusOK, "paid")
		}))
		return router
	},
	"echo 5": func(locks *mutex.Client, work func() error, entry *logEntry) http.Handler {
		router := echo5.New()
		router.Use(func(next echo5.HandlerFunc) echo5.HandlerFunc {
			return func(c *echo5.Context) error {
				entry.err = next(c)
				entry.status = c.Response().(*echo5.Response).Status
				entry.canceled = c.Request().Context().Err() != nil
				return entry.err
			}
		})
		router.POST("/accounts/:id", integrations.AdaptEcho5(perAccount(locks), func(c *echo5.Context) error {
			if err := work(); err != nil {
				return err
			}
			return c.String(http.StatusOK, "paid")
		}))
		return router
	},
}

func TestOuterEchoMiddlewareSeesTheOutcome(t *testing.T) {
	for version, newRouter := range loggingEchos {
		for name, c := range map[string]struct {
			lost   bool
			err    error
			logged error
			status int
			body   string
		}{
			"success":            {false, nil, nil, http.StatusOK, "paid"},
			"error":              {false, assert.AnError, assert.AnError, http.StatusInternalServerError, `{"message":"Internal Server Error"}` + "\n"},
			"loss":               {true, nil, mutex.ErrLost, http.StatusServiceUnavailable, "Service Unavailable\n"},
			"error after a loss": {true, assert.AnError, assert.AnError, http.StatusServiceUnavailable, "Service Unavailable\n"},
		} {
			t.Run(version+"/"+name, func(t *testing.T) {
				kit := mutextest.New(t, mutex.Config{})
				work := func() error {
					if c.lost {
						kit.Lose("account/42")
					}
					return c.err
				}

				var entry logEntry
				response := post(newRouter(kit.Client, work, &entry))
				assert.ErrorIs(t, entry.err, c.logged)
				assert.Equal(t, c.status, entry.status)
				assert.False(t, entry.canceled)
				assert.Equal(t, c.status, response.Code)
				assert.Equal(t, c.body, response.Body.String(), "the response is sent once")
			})
		}
	}
}
