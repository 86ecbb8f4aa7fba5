// Package printed tests samples of the manual. The tests in printed_test.go add a file with their text, and run these.
package printed

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// The handlers use these variables. No request gets as far as the database.
var (
	db     *sql.DB
	verify func(ctx context.Context, id int) error
)

func captureLog() *bytes.Buffer {
	var log bytes.Buffer
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	return &log
}

// A fault happens during the work of a request.
type fault func(kit *mutextest.Kit, cancelRequest func())

func noFault(*mutextest.Kit, func())                {}
func lose(kit *mutextest.Kit, _ func())             { kit.Lose("invoice/42") }
func outage(kit *mutextest.Kit, _ func())           { kit.Outage() }
func hangUp(_ *mutextest.Kit, cancelRequest func()) { cancelRequest() }
func closeClient(kit *mutextest.Kit, _ func())      { go kit.Client.Close(context.Background()) }

func declined(context.Context, *mutex.Client) error { return errors.New("declined") }

// lockAnother fails with an error that would be safe to retry if the work had not started.
func lockAnother(ctx context.Context, locks *mutex.Client) error {
	<-ctx.Done()
	_, err := locks.Lock(context.Background(), "customer/7", mutex.WithWait(0))
	return err
}

func TestHandlerReportsWhyItsWorkFailed(t *testing.T) {
	const lost = `level=WARN .*invoice/42\S* lost: `
	const closed = `level=WARN .*client closed`
	canceled := untilCanceled(context.Canceled)
	killed := untilCanceled(errors.New("signal: killed")) // as from exec.CommandContext

	for name, test := range map[string]struct {
		fault  fault
		work   task
		status int
		log    string
	}{
		"ordinary error":       {noFault, declined, 500, `level=ERROR .*declined`},
		"loss, canceled":       {lose, canceled, 503, lost},
		"loss, killed":         {lose, killed, 503, lost},
		"outage, killed":       {outage, killed, 503, lost},
		"outage, another lock": {outage, lockAnother, 503, lost},
		"hang-up, canceled":    {hangUp, canceled, 503, `level=DEBUG .*context canceled`},
		"hang-up, killed":      {hangUp, killed, 503, `level=DEBUG .*context canceled`},
		"Close, canceled":      {closeClient, canceled, 503, closed},
		"Close, killed":        {closeClient, killed, 503, closed},
		"Close, another lock":  {closeClient, lockAnother, 503, closed},
	} {
		for page, settle := range handlers {
			t.Run(page+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					log := captureLog()
					response := post(t, settle, test.fault, test.work)

					assert.Equal(t, test.status, response.Code)
					assert.Regexp(t, test.log, log.String())
					assert.Empty(t, response.Header().Get("Retry-After"), "the work has started")
				})
			})
		}
	}
}

// assertOneLock checks that no spelling of 42 reaches the work, which responds with 500, and that another ID does.
func assertOneLock(t *testing.T, handler http.Handler, malformed int) {
	for id, status := range map[string]int{
		"42":   http.StatusConflict,
		"042":  http.StatusConflict,
		"+42":  http.StatusConflict,
		"42.0": malformed,
		"42 ":  malformed,
		"":     malformed,
		"43":   http.StatusInternalServerError,
	} {
		request := httptest.NewRequest(http.MethodPost, "/", nil)
		request.SetPathValue("id", id)
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, request)
		assert.Equal(t, status, response.Code, "the ID %q", id)
	}
}

func TestHandlerGivesAnIDOneLock(t *testing.T) {
	verify = func(context.Context, int) error { return errors.New("declined") }
	for page, settle := range handlers {
		t.Run(page, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kit := mutextest.New(t, mutex.Config{})
				mutex.SetDefault(kit.Client)
				kit.Hold("invoice/42")
				assertOneLock(t, settle, http.StatusNotFound)
			})
		})
	}
}

func TestMiddlewareGivesAnIDOneLock(t *testing.T) {
	work := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	for page, perAccount := range middlewares {
		t.Run(page, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kit := mutextest.New(t, mutex.Config{})
				kit.Hold("account/42")
				assertOneLock(t, perAccount(kit.Client)(work), http.StatusBadRequest)
			})
		})
	}
}

// post sends a request whose work begins with the fault.
func post(t *testing.T, settle http.HandlerFunc, inject fault, work task) *httptest.ResponseRecorder {
	kit := mutextest.New(t, mutex.Config{})
	mutex.SetDefault(kit.Client)
	ctx, cancelRequest := context.WithCancel(t.Context())
	defer cancelRequest()
	verify = func(ctx context.Context, _ int) error {
		inject(kit, cancelRequest)
		return work(ctx, kit.Client)
	}

	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
	request.SetPathValue("id", "42")
	response := httptest.NewRecorder()
	settle(response, request)
	return response
}
