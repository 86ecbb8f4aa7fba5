package integrations

import (
	"net/http"

	"github.com/gin-gonic/gin"
)

// AdaptGin makes a middleware of gin from the result of mutexhttp.Middleware.
// A middleware that turns c.Errors into a status must come after it, or the lock sees a success.
func AdaptGin(lock func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		for _, p := range c.Params {
			c.Request.SetPathValue(p.Key, p.Value)
		}
		defer func(w gin.ResponseWriter, r *http.Request) { c.Writer, c.Request = w, r; c.Abort() }(c.Writer, c.Request)
		lock(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.Writer, c.Request = gin.CreateTestContextOnly(w, new(gin.Engine)).Writer, r // gin has no other way to wrap w
			if c.Next(); c.Writer.Status() != http.StatusOK {
				w.WriteHeader(c.Writer.Status()) // gin holds a status back until there is a body
			}
		})).ServeHTTP(c.Writer, c.Request)
	}
}
