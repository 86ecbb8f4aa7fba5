package printed

import (
	"context"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// The handler uses these variables. No request gets as far as the database.
var (
	locks *mutex.Client
	db    = sql.OpenDB(nil)
	debit = func(context.Context, *sql.Tx) error { return nil }
)

func TestEchoHandlerGivesAnIDOneLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		locks = kit.Client
		kit.Hold("account/42")
		router := echo.New()
		router.POST("/accounts/:id", withdraw)

		for id, status := range map[string]int{
			"42":    http.StatusConflict,
			"042":   http.StatusConflict,
			"04%32": http.StatusConflict,
			"42.0":  http.StatusNotFound,
		} {
			response := httptest.NewRecorder()
			router.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/accounts/"+id, nil))
			assert.Equal(t, status, response.Code, id)
		}
	})
}
