package health_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/health"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func get(h http.Handler) (int, string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/ready", nil))
	return w.Code, w.Body.String()
}

func TestHandler(t *testing.T) {
	st := faultstore.Wrap(memory.New())
	locks, err := mutex.New(st, mutex.Config{})
	require.NoError(t, err)
	g, err := locks.Lock(t.Context(), "job")
	require.NoError(t, err)
	h := health.Handler(locks)

	code, body := get(h)
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"status":"ok","breaker":"closed","held":1,"atRisk":0}`, body)

	st.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.UnavailableError{Op: "release", Err: errors.New("connection refused")}})
	code, body = get(h)
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.JSONEq(t, `{"status":"unavailable","error":"store unavailable","breaker":"closed","held":1,"atRisk":0}`, body)
	st.Clear()

	require.NoError(t, g.Unlock())
	require.NoError(t, locks.Close(t.Context()))
	code, body = get(h)
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, `"error":"mutex client closed"`)
}

func TestOnlyTheLogHasTheMessageOfAnError(t *testing.T) {
	var log strings.Builder
	st := faultstore.Wrap(memory.New())
	locks, err := mutex.New(st, mutex.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	h := health.Handler(locks)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(canceled, http.MethodGet, "/ready", nil))
	require.Empty(t, log.String())

	for outage := 1; outage <= 2; outage++ {
		st.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.MisconfiguredError{Remedy: "create the user billing"}})
		for range 3 {
			_, body := get(h)
			require.Contains(t, body, `"error":"store misconfigured"`)
			require.NotContains(t, body, "billing")
		}

		st.Clear()
		code, _ := get(h)
		require.Equal(t, http.StatusOK, code)
		require.Equal(t, outage, strings.Count(log.String(), "create the user billing"))
	}

	require.NoError(t, locks.Close(t.Context()))
	get(h)
	require.NotContains(t, log.String(), "closed")
}

func ExampleHandler() {
	locks, err := mutex.New(memory.New(), mutex.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := http.NewServeMux()
	mux.Handle("GET /ready", health.Handler(locks))

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/ready", nil))
	fmt.Print(w.Code, " ", w.Body)
	// Output: 200 {"status":"ok","breaker":"closed","held":0,"atRisk":0}
}
