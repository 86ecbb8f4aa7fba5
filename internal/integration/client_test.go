package integration

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/mutex"
)

// open returns a client that is closed when the test ends.
func open(t *testing.T, address string, cfg leasehold.Config) *mutex.Client {
	t.Helper()
	locks, err := leasehold.Open(t.Context(), address, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locks.Close(context.Background())) })
	return locks
}
