package integrations

import (
	"net/http"

	"github.com/labstack/echo/v5"
)

// AdaptEcho5 puts a handler of echo 5 behind the result of mutexhttp.Middleware:
//
//	router.POST("/accounts/:id/pay", AdaptEcho5(perAccount, pay))
//
// The handler should read its parameters with c.Request().PathValue, which returns the same decoded values that the lock's
// name is built from. If your router has UnescapePathParamValues or UseEscapedPathForMatching set, it decodes them itself,
// so remove the call of [DecodeParam].
//
// The handler's error is sent under the lock, and then returned, so that outer middlewares can log it. echo therefore calls
// its HTTPErrorHandler twice. If you have your own, it must skip a committed response, as the default one does.
func AdaptEcho5(lock func(http.Handler) http.Handler, handler echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		for _, p := range c.PathValues() {
			c.Request().SetPathValue(p.Name, DecodeParam(c.Request(), p.Value))
		}

		// Outer middlewares need the status that was sent, and a context that is still live.
		defer c.SetResponse(c.Response())
		defer c.SetRequest(c.Request())

		var err error
		serve := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.SetRequest(r)
			c.SetResponse(echo.NewResponse(w, c.Logger()))
			err = handler(c)
			if err != nil {
				c.Echo().HTTPErrorHandler(c, err) // send the error here, so that the lock sees its status
			}
		})

		// echo.WrapMiddleware would set the encoded path values again, which gives one ID two locks.
		lock(serve).ServeHTTP(c.Response(), c.Request())
		return err
	}
}
