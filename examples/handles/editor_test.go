package handles

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestPageClosesDuringASave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, err := mutex.New(memory.New(), mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(t.Context())
		editor := Editor{Locks: locks, Save: func(ctx context.Context, _ string, _ io.Reader) error {
			time.Sleep(10 * time.Second)
			return ctx.Err()
		}}
		var handle string
		send := func(ctx context.Context, method, path string) *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, path, http.NoBody)
			r.Header.Set("Edit-Lock", handle)
			editor.Handler().ServeHTTP(w, r)
			return w
		}
		handle = send(t.Context(), "POST", "/documents/1/lock").Header().Get("Edit-Lock")
		saved := make(chan int)
		go func() { saved <- send(t.Context(), "PUT", "/documents/1").Code }()
		synctest.Wait()

		page, closePage := context.WithCancel(t.Context())
		closePage()
		send(page, "DELETE", "/documents/1/lock")
		assert.Equal(t, http.StatusOK, <-saved)
		assert.Equal(t, http.StatusOK, send(t.Context(), "POST", "/documents/1/lock").Code)
		assert.Equal(t, http.StatusPreconditionFailed, send(t.Context(), "PUT", "/documents/1").Code)
	})
}
