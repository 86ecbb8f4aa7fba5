package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWaitingForAConnection(t *testing.T) {
	// Each login takes the same time. A connection is the number of its login.
	run := func(name string, login time.Duration, check func(*testing.T, *waiters[int32], *atomic.Int32)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logins, idle atomic.Int32
				w := newWaiters(func() (int32, error) {
					defer time.Sleep(login)
					return logins.Add(1), nil
				}, func(int32) { idle.Add(1) })
				check(t, w, &logins)
				w.close()
				assert.Equal(t, logins.Load(), idle.Load(), "every connection returns to the pool")
				_, err := w.wait(t.Context(), w.others)
				assert.ErrorIs(t, err, errClosed)
			})
		})
	}
	call := func(w *waiters[int32], list waitList[int32], limit time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		conn, err := w.wait(ctx, list)
		if err == nil {
			time.Sleep(time.Millisecond)
			w.give(conn)
		}
		return err
	}
	run("a burst shares a few connections", time.Second, func(t *testing.T, w *waiters[int32], logins *atomic.Int32) {
		var burst sync.WaitGroup
		for range 100 {
			burst.Go(func() { assert.NoError(t, call(w, w.others, 1100*time.Millisecond)) })
		}
		burst.Wait()
		assert.EqualValues(t, 2, logins.Load())
	})
	run("a renewal gets the next connection that becomes free", time.Second, func(t *testing.T, w *waiters[int32], _ *atomic.Int32) {
		var burst sync.WaitGroup
		defer burst.Wait()
		for range 100 {
			burst.Go(func() { assert.NoError(t, call(w, w.releases, time.Minute)) })
		}
		time.Sleep(time.Second)
		assert.NoError(t, call(w, w.renewals, 2*time.Millisecond))
	})
	run("logins that hang are replaced slowly", time.Hour, func(t *testing.T, w *waiters[int32], logins *atomic.Int32) {
		for began := time.Now(); time.Since(began) < 2*slowLogin-time.Second; {
			require.ErrorIs(t, call(w, w.others, 70*time.Millisecond), context.DeadlineExceeded)
		}
		assert.EqualValues(t, 2, logins.Load())
		require.Error(t, call(w, w.renewals, time.Millisecond))
		assert.EqualValues(t, 3, logins.Load(), "a renewal does not wait for the logins of other calls")
	})
	run("a call takes over a login whose own call has left", time.Second, func(t *testing.T, w *waiters[int32], logins *atomic.Int32) {
		require.Error(t, call(w, w.others, time.Millisecond))
		require.NoError(t, call(w, w.releases, time.Minute))
		assert.EqualValues(t, 1, logins.Load())
	})
}
