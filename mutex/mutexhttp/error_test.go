package mutexhttp_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestHandleInARequest(t *testing.T) {
	bubble(t, "a damaged or ended handle is the client's error", func(t *testing.T, r *rig) {
		expect := func(status int, err error) {
			t.Helper()
			fail := func(w http.ResponseWriter, req *http.Request) { mutexhttp.Error(w, req, err) }
			refused(t, serve(http.HandlerFunc(fail), "/"), status, "")
		}
		ctx := t.Context()
		locks, err := mutex.New(memory.New(), mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(ctx)
		g, err := locks.Lock(ctx, "document")
		require.NoError(t, err)
		expired, err := locks.Detach(g, time.Minute)
		require.NoError(t, err)
		time.Sleep(time.Hour)

		for h, status := range map[mutex.Handle]int{"": 400, expired[:20]: 400, expired: 412} {
			_, adoptErr := locks.Adopt(ctx, h)
			_, borrowErr := locks.Borrow(ctx, h)
			for _, err := range []error{adoptErr, borrowErr, locks.Extend(ctx, h), locks.Release(ctx, h)} {
				expect(status, err)
			}
		}
		assert.Empty(t, r.log.String())

		_, err = locks.Borrow(ctx, expired, mutex.WithJoin())
		expect(http.StatusInternalServerError, err) // A wrong option is still the program's mistake.
	})
}
