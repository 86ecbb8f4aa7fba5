package mutex

import (
	"context"
	"fmt"
	"sync/atomic"
)

// defaultClient is the client behind the package-level functions, like the default logger of log/slog.
var defaultClient atomic.Pointer[Client]

// SetDefault makes c the client that the package-level functions [Lock], [TryLock] and [Do] use. Passing nil removes
// the default client. SetDefault is safe for concurrent use.
func SetDefault(c *Client) { defaultClient.Store(c) }

// Default returns the client that was passed to [SetDefault], or nil if there is none.
func Default() *Client { return defaultClient.Load() }

// Lock calls [Client.Lock] on the default client. It returns [ErrNoDefault] if [SetDefault] has not been called.
func Lock(ctx context.Context, name string, opts ...Option) (*Guard, error) {
	if c := Default(); c != nil {
		return c.Lock(ctx, name, opts...)
	}
	return nil, fmt.Errorf("mutex: lock %q: %w", name, ErrNoDefault)
}

// TryLock calls [Client.TryLock] on the default client. It returns [ErrNoDefault] if [SetDefault] has not been called.
func TryLock(ctx context.Context, name string, opts ...Option) (*Guard, error) {
	if c := Default(); c != nil {
		return c.TryLock(ctx, name, opts...)
	}
	return nil, fmt.Errorf("mutex: lock %q: %w", name, ErrNoDefault)
}

// Do calls [Client.Do] on the default client. It returns [ErrNoDefault] if [SetDefault] has not been called.
func Do(ctx context.Context, name string, fn func(context.Context) error, opts ...Option) error {
	if c := Default(); c != nil {
		return c.Do(ctx, name, fn, opts...)
	}
	return fmt.Errorf("mutex: lock %q: %w", name, ErrNoDefault)
}
