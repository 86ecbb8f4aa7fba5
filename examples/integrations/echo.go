package integrations

import (
	"net/http"

	"github.com/labstack/echo/v4"
)

// AdaptEcho puts a handler of echo behind the result of mutexhttp.Middleware.
func AdaptEcho(lock func(http.Handler) http.Handler, handler echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		for _, name := range c.ParamNames() {
			c.Request().SetPathValue(name, c.Param(name))
		}
		defer c.SetResponse(c.Response()) // so that a logger sees the status that was sent
		return echo.WrapMiddleware(lock)(func(c echo.Context) error {
			if err := handler(c); err != nil {
				c.Error(err) // here, so that the lock sees the status
			}
			return nil
		})(c)
	}
}
