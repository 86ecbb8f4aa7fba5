// Package secret reads passwords and certificates. A store asks a [Source] for the password each time it connects, so
// that the password can be rotated while locks are held.
package secret

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/store"
)

// Source returns the current password. It must be safe for concurrent use.
type Source = func(context.Context) (string, error)

// Resolve replaces the PasswordFile field of a store's Config with a Password function that reads the file. Calling it
// a second time has no effect. Its errors match [store.ErrInvalid].
func Resolve(password *Source, file *string) error {
	if *file == "" {
		return nil
	}
	if *password != nil {
		return fmt.Errorf("%w Config: set Password or PasswordFile, not both", store.ErrInvalid)
	}

	source, err := File(context.Background(), *file)
	if err != nil {
		return fmt.Errorf("%w PasswordFile: %w", store.ErrInvalid, err)
	}

	*password = source
	*file = ""
	return nil
}

// Ask calls a Source that the application has provided. It turns a panic into an error, because connections are opened
// on goroutines where the application could not recover from it.
func Ask(ctx context.Context, source Source) (password string, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the function Config.Password panicked: %v", v)
		}
	}()

	password, err = source(ctx)
	if err != nil {
		return "", fmt.Errorf("the function Config.Password failed: %w", err)
	}
	return password, nil
}

// Fixed returns the source of a password that never changes.
func Fixed(password string) Source {
	return func(context.Context) (string, error) { return password, nil }
}

// File reads a password file, and returns a Source that reads the file again on each call. A pipe is read only once.
//
// The Source never fails. While the file is missing or empty, for example because it is being replaced, the Source
// returns the last password that it read.
func File(ctx context.Context, path string) (Source, error) {
	path, err := filepath.Abs(path) // the process may change its working directory later
	if err != nil {
		return nil, err
	}
	first, err := Read(ctx, path)
	if err != nil {
		return nil, err
	}

	var last atomic.Pointer[string]
	last.Store(&first)
	return func(ctx context.Context) (string, error) {
		if !IsStream(path) {
			if password, err := Read(ctx, path); err == nil {
				last.Store(&password)
			}
		}
		return *last.Load(), nil
	}, nil
}

// IsStream reports whether path names a pipe or a device. Such a file must be read only once, because a second read may
// block forever.
func IsStream(path string) bool {
	if isWindowsPipe(path) { // os.Stat would connect to the pipe
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && path != os.DevNull
}

func isWindowsPipe(path string) bool {
	return runtime.GOOS == "windows" && strings.HasPrefix(strings.ToLower(filepath.Clean(path)), `\\.\pipe\`)
}

// Oddity describes something that may have slipped into a password by accident, such as a trailing line break. It
// returns "" if there is nothing. Such a password can still be correct, so the result is only a hint for when the
// server rejects it.
func Oddity(password string) string {
	switch {
	case strings.ContainsAny(password, "\r\n"):
		return "has a line end in it"
	case strings.TrimSpace(password) != password:
		return "begins or ends with a blank"
	case len(strings.Trim(password, `"'`)) == len(password)-2:
		return "is in quotes"
	case strings.HasPrefix(password, "\ufeff"):
		return "begins with a byte order mark"
	case !utf8.ValidString(password):
		return "is not UTF-8"
	}
	return ""
}
