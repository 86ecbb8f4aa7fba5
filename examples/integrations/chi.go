package integrations

import (
	"net/http"

	"github.com/go-chi/chi/v5"
)

// AdaptChi makes the result of mutexhttp.Middleware safe to use with chi:
//
//	router.With(AdaptChi(perAccount)).Post("/accounts/{id}/pay", pay)
//
// It decodes the path values, which the middleware's name function then parses. The handler should read its parameters with
// r.PathValue too. chi.URLParam may return them percent-encoded: see [DecodeParam].
func AdaptChi(lock func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		locked := lock(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, name := range chi.RouteContext(r.Context()).URLParams.Keys {
				r.SetPathValue(name, DecodeParam(r, chi.URLParam(r, name)))
			}
			locked.ServeHTTP(w, r)
		})
	}
}
