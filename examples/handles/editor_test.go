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

func send(ctx context.Context, editor *Editor, method, path, handle string) *httptest.ResponseRecorder {
	request := httptest.NewRequestWithContext(ctx, method, path, http.NoBody)
	request.Header.Set("Edit-Lock", handle)
	response := httptest.NewRecorder()
	editor.Handler().ServeHTTP(response, request)
	return response
}

func TestEachSpellingOfAnIDHasTheSameLock(t *testing.T) {
	locks, err := mutex.New(memory.New(), mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(t.Context())
	var saved []string
	editor := Editor{Locks: locks, Save: func(_ context.Context, id string, _ io.Reader) error {
		saved = append(saved, id)
		return nil
	}}
	handle := send(t.Context(), &editor, "POST", "/documents/7/lock", "").Header().Get("Edit-Lock")

	for _, test := range []struct {
		method, path string
		status       int
	}{
		{"POST", "/documents/07/lock", http.StatusConflict},
		{"POST", "/documents/seven/lock", http.StatusNotFound},
		{"PUT", "/documents/07", http.StatusOK},
		{"PUT", "/documents/seven", http.StatusNotFound},
		{"PUT", "/documents/8", http.StatusBadRequest},
	} {
		assert.Equal(t, test.status, send(t.Context(), &editor, test.method, test.path, handle).Code, test)
	}
	assert.Equal(t, []string{"7"}, saved)
}

func TestPageClosesDuringASave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, err := mutex.New(memory.New(), mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(t.Context())
		editor := Editor{Locks: locks, Save: func(ctx context.Context, _ string, _ io.Reader) error {
			time.Sleep(10 * time.Second)
			return ctx.Err()
		}}
		handle := send(t.Context(), &editor, "POST", "/documents/1/lock", "").Header().Get("Edit-Lock")
		saved := make(chan int)
		go func() { saved <- send(t.Context(), &editor, "PUT", "/documents/1", handle).Code }()
		synctest.Wait()

		page, closePage := context.WithCancel(t.Context())
		closePage()
		send(page, &editor, "DELETE", "/documents/1/lock", handle)
		assert.Equal(t, http.StatusOK, <-saved)
		assert.Equal(t, http.StatusOK, send(t.Context(), &editor, "POST", "/documents/1/lock", "").Code)
		assert.Equal(t, http.StatusPreconditionFailed, send(t.Context(), &editor, "PUT", "/documents/1", handle).Code)
	})
}
