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

	"github.com/stretchr/testify/require"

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
