package secret

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

// namedPipe returns the path of a pipe, and its writer's end.
func namedPipe(t *testing.T) (string, windows.Handle) {
	t.Helper()
	path := `\\.\pipe\leasehold-` + rand.Text()
	pipe, err := windows.CreateNamedPipe(windows.StringToUTF16Ptr(path), windows.PIPE_ACCESS_OUTBOUND, windows.PIPE_TYPE_BYTE, 1, 512, 512, 0, nil)
	require.NoError(t, err)
	return path, pipe
}

func TestStreams(t *testing.T) {
	t.Run("a pipe with a silent writer", func(t *testing.T) {
		path, pipe := namedPipe(t)
		defer windows.CloseHandle(pipe)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := Read(ctx, path)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
	t.Run("a pipe with a late writer is read once", func(t *testing.T) {
		path, pipe := namedPipe(t)
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			defer windows.CloseHandle(pipe)
			_ = windows.ConnectNamedPipe(pipe, nil) // fails if the reader was first
			_, err := windows.Write(pipe, []byte("late\n"))
			assert.NoError(t, err)
		})
		source, err := File(t.Context(), path)
		require.NoError(t, err)
		assert.True(t, IsStream(path))
		got, err := source(t.Context())
		require.NoError(t, err)
		assert.Equal(t, "late", got)
	})
}
