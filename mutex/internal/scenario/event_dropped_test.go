package scenario_test

import (
	"bytes"
	"context"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// lockedBuffer is a log that can be read while it is written.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// TestDroppedGuard runs in real time, because the runtime decides when it collects garbage.
func TestDroppedGuard(t *testing.T) {
	st := memory.New()
	var out lockedBuffer
	c, err := mutex.New(st, mutex.Config{TTL: time.Minute, Renew: 50 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	require.NoError(t, err)
	forget := func() {
		_, err := c.Lock(t.Context(), "forgotten")
		require.NoError(t, err)
	}
	forget()
	kept, err := c.Lock(t.Context(), "kept")
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		runtime.GC()
		return strings.Contains(out.String(), "dropped without Unlock")
	}, 30*time.Second, 10*time.Millisecond)

	row, err := st.Get(t.Context(), "forgotten")
	require.NoError(t, err)
	require.Eventually(t, func() bool { // the work may still run, so the lock must be kept
		later, err := st.Get(t.Context(), "forgotten")
		return err == nil && later.Owner == row.Owner && later.Expires.After(row.Expires)
	}, 30*time.Second, 10*time.Millisecond, "the lock is still renewed")

	log := out.String()
	require.Equal(t, 1, strings.Count(log, "dropped without Unlock"), log)
	require.Contains(t, log, "dropped_test.go", "the log says where the lock was taken")
	require.Contains(t, log, "name=forgotten")
	require.NoError(t, kept.Unlock())
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorContains(t, c.Close(ended), `"forgotten" is still held`)
}

// Each of these calls unlocks its first guard, and starts over. That guard is collected while the work runs.
func TestCallThatStartsOverReportsNoDroppedGuard(t *testing.T) {
	work := func(context.Context) error {
		for range 3 {
			runtime.GC()
			time.Sleep(10 * time.Second) // each renewal looks for a dropped guard
		}
		return nil
	}
	refuseTick := func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: r.tickRow(), Times: 1, Fail: downError(errDown)})
	}

	// loseDuringWait deletes the row of one name while the call waits for another.
	loseDuringWait := func(r *rig, lost, awaited string) {
		g := mustLock(r.t, r.healthy(mutex.Config{}), awaited)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Name: lost, Times: 1, Before: func() { r.deleteRow(lost) }})
		time.AfterFunc(15*time.Second, func() { _ = g.Unlock() })
	}

	for name, call := range map[string]func(context.Context, *rig, *mutex.Client) error{
		"OncePerTick": func(ctx context.Context, r *rig, c *mutex.Client) error {
			refuseTick(r)
			_, err := c.OncePerTick(ctx, "job", everyHour, work)
			return err
		},
		"a writer with a schedule": func(ctx context.Context, r *rig, c *mutex.Client) error {
			refuseTick(r)
			return c.RWLock("job", 1).Write(ctx, work, mutex.WithSchedule(everyHour))
		},
		"a writer that loses its name": func(ctx context.Context, r *rig, c *mutex.Client) error {
			loseDuringWait(r, "job", "job/reader 1")
			return c.RWLock("job", 1).Write(ctx, work)
		},
		"LockAll": func(ctx context.Context, r *rig, c *mutex.Client) error {
			loseDuringWait(r, "job", "later")
			all, err := c.LockAll(ctx, []string{"job", "later"})
			if err != nil {
				return err
			}
			defer all.Unlock()
			return work(all.Context())
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			var log lockedBuffer
			c := r.client(mutex.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})

			require.NoError(t, call(t.Context(), r, c))
			require.NoError(t, c.Close(t.Context()))

			assert.Equal(t, 2, r.faults.Claims(faultstore.Acquire, "job"), "the call has started over")
			assert.NotContains(t, log.String(), "dropped without Unlock")
		})
	}
}
