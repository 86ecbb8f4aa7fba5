package sqlite

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// dirOn returns a new directory below the one that a variable names. Without the variable it skips the test.
func dirOn(t *testing.T, variable string) string {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skip(variable + " is not set")
	}
	dir, err := os.MkdirTemp(os.Getenv(variable), "") //nolint:usetesting // on another disk
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	return dir
}

func TestFullDiskAtOpenIsAnOutage(t *testing.T) {
	for name, size := range map[string]int{"no room for data": 64 << 10, "no room for a file": 0} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(dirOn(t, "LEASEHOLD_TINY_DISK"), "leases.db")
			ballast := dirOn(t, "LEASEHOLD_TINY_DISK")
			for n := 0; os.WriteFile(filepath.Join(ballast, strconv.Itoa(n)), make([]byte, size), 0o600) == nil; n++ {
				require.Less(t, n, 1000, "the disk is too large to fill")
			}
			_, err := Open(path)
			refused(t, err, store.ErrUnavailable, "open")
			t.Log(err)

			require.NoError(t, os.RemoveAll(ballast))
			grant(t, openStore(t, path, systemClock()), claim("job", time.Hour))
		})
	}
}

func TestNetworkShareIsRefused(t *testing.T) {
	path := filepath.Join(dirOn(t, "LEASEHOLD_NETWORK_SHARE"), "leases.db")
	_, err := Open(path)
	refused(t, err, store.ErrMisconfigured, "is on a network file system")
	assert.NoFileExists(t, path)
}
