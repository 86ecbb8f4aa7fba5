package secret

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	maxSize = 64 << 10 // an access token has a few kilobytes

	writerLimit = 5 * time.Second // how long a named pipe may be without a writer
	pollEvery   = 20 * time.Millisecond
)

// outerLines matches the blank lines around a text, and the line break after it. It does not match spaces on the same
// line, because a password may begin or end with one.
var outerLines = regexp.MustCompile(`^\s*[\r\n]|[\r\n]\s*$`)

// Read returns the contents of a small text file, without the blank lines around them. The file is in UTF-8, or in
// UTF-16 with a byte order mark.
func Read(ctx context.Context, path string) (string, error) {
	raw, err := readLimited(ctx, path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err // the PathError would repeat the path
	}
	if err != nil {
		return "", fmt.Errorf("cannot read %q: %w", path, err)
	}
	if len(raw) > maxSize {
		return "", fmt.Errorf("%q has more than %d KiB: name a file that holds only the password", path, maxSize>>10)
	}

	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil || bytes.IndexByte(text, 0) >= 0 {
		return "", fmt.Errorf("%q has NUL bytes: save it as UTF-8", path)
	}

	text = outerLines.ReplaceAll(text, nil)
	if len(text) == 0 {
		return "", fmt.Errorf("%q is empty", path)
	}
	return string(text), nil
}

// readLimited reads at most maxSize+1 bytes, so that the caller can tell that a file is too large. If the file is a
// pipe, readLimited waits for data until ctx is done.
func readLimited(ctx context.Context, path string) ([]byte, error) {
	// Without O_NONBLOCK, opening a named pipe blocks until it has a writer, and nothing can interrupt that.
	flags := os.O_RDONLY | syscall.O_NONBLOCK
	if isWindowsPipe(path) {
		flags |= 0x40000000 // FILE_FLAG_OVERLAPPED, without which reads ignore deadlines
	}
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	// A named pipe without a writer looks empty, so it is polled for a while. The pipes that a shell creates,
	// /dev/stdin and /dev/fd/N, have their writer from the start, so an empty one will stay empty.
	writerMayCome := info.Mode()&fs.ModeNamedPipe != 0 && !strings.HasPrefix(path, "/dev/fd/") && path != "/dev/stdin"

	stop := context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()

	var text bytes.Buffer
	limited := io.LimitReader(f, maxSize+1)
	began := time.Now()
	for {
		_, err := text.ReadFrom(limited)
		switch {
		// On macOS, a read of a named pipe returns EAGAIN instead of waiting.
		case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, syscall.EAGAIN):
		case err != nil || text.Len() > 0 || !writerMayCome:
			return text.Bytes(), err
		case time.Since(began) >= writerLimit:
			return nil, fmt.Errorf("it is a pipe, and no program has written to it within %v", writerLimit)
		}

		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("it is a pipe or a device, and the password has not come in time: %w", ctx.Err())
		case <-time.After(pollEvery):
		}
	}
}
