package address

import (
	"context"
	"errors"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// anyName is the lock that is read only to make the store connect.
const anyName = "leasehold login"

// retry calls attempt until the store is available, for as long as --wait-for-store allows.
func (s *Settings) retry(ctx context.Context, attempt func(context.Context) error) error {
	if s.Wait <= 0 {
		return attempt(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, s.Wait)
	defer cancel()
	return servererr.AwaitStartup(ctx, attempt)
}

// awaitServer waits until the server responds, if --wait-for-store is set. An error such as a missing table or a wrong
// password is a response too, and is left for the subcommand to report.
func (s *Settings) awaitServer(ctx context.Context, st Store) error {
	if s.Wait <= 0 {
		return nil
	}

	err := s.retry(ctx, func(ctx context.Context) error {
		// A new connection may reach a server that this one does not.
		ctx, cancel := context.WithTimeout(ctx, limits.MaxCall)
		defer cancel()
		_, err := st.Get(ctx, anyName)
		return err
	})
	if errors.Is(err, store.ErrUnavailable) {
		return err
	}
	return nil
}
