//go:build linux || darwin

package secret

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	return path
}

func TestStreams(t *testing.T) {
	t.Run("an endless file", func(t *testing.T) {
		_, err := Read(t.Context(), "/dev/zero")
		assert.ErrorContains(t, err, "more than 64 KiB")
	})
	t.Run("a pipe without a writer", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, err := Read(t.Context(), namedPipe(t))
			require.ErrorContains(t, err, "no program has written to it within 5s")
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err = Read(ctx, namedPipe(t))
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		})
	})
	t.Run("a pipe with a silent writer", func(t *testing.T) {
		path := namedPipe(t)
		writer, err := os.OpenFile(path, os.O_RDWR, 0)
		require.NoError(t, err)
		defer writer.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err = Read(ctx, path)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
	t.Run("a pipe with a late writer is read once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			path := namedPipe(t)
			var writer sync.WaitGroup
			defer writer.Wait()
			writer.Go(func() {
				time.Sleep(time.Second + pollEvery/2)
				assert.NoError(t, os.WriteFile(path, []byte("late\n"), 0))
			})
			source, err := File(t.Context(), path)
			require.NoError(t, err)
			began := time.Now()
			got, err := source(t.Context())
			require.NoError(t, err)
			assert.Equal(t, "late", got)
			assert.Zero(t, time.Since(began))
		})
	})
}
