// Package secret provides the password for each login, so that it can change while locks are held.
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

// Source returns the current password. Several logins may call it at once.
type Source = func(context.Context) (string, error)

// Resolve turns the field PasswordFile of a store's Config into its field Password. A second call changes nothing. Its
// errors have the class [store.ErrInvalid].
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
	*password, *file = source, ""
	return nil
}

// Ask calls a source of the application. A panic becomes an error, because logins run on goroutines where the
// application could not recover it.
func Ask(ctx context.Context, source Source) (password string, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the function Config.Password panicked: %v", v)
		}
	}()
	if password, err = source(ctx); err != nil {
		return "", fmt.Errorf("the function Config.Password failed: %w", err)
	}
	return password, nil
}

// Fixed returns the source of a password that never changes.
func Fixed(password string) Source {
	return func(context.Context) (string, error) { return password, nil }
}

// File reads a password file now, and returns a source that reads it again at each call. A pipe is read only once.
//
// The source never fails. While the file is missing or empty, as when it is being replaced, the last password counts.
func File(ctx context.Context, path string) (Source, error) {
	path, err := filepath.Abs(path) // the process may change its working folder later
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

// IsStream reports whether a path leads to a pipe or a device. A second read of it may wait for ever.
func IsStream(path string) bool {
	if isWindowsPipe(path) { // Stat would connect to it
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && path != os.DevNull
}

func isWindowsPipe(path string) bool {
	return runtime.GOOS == "windows" && strings.HasPrefix(strings.ToLower(filepath.Clean(path)), `\\.\pipe\`)
}

// Oddity says what may have got into a password by accident, or returns "". Such a password can still be right, so this
// is only a hint for a refused login.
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
