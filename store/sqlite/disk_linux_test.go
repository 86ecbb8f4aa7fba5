package sqlite

import (
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/store"
)

// countAs lets the file system of the test count as another kind until the test ends.
func countAs(t *testing.T, kind uint32) {
	var here unix.Statfs_t
	require.NoError(t, unix.Statfs(t.TempDir(), &here))

	known := maps.Clone(fileSystems)
	t.Cleanup(func() { fileSystems = known })
	fileSystems[uint32(here.Type)] = known[kind]
}

func TestNetworkFileSystemIsRefused(t *testing.T) {
	existing := newPath(t)
	require.NoError(t, openStore(t, existing, systemClock()).Close())
	missing := newPath(t)

	for name, kind := range map[string]uint32{"NFS": unix.NFS_SUPER_MAGIC, "Lustre": 0x0bd00bd0} {
		t.Run(name, func(t *testing.T) {
			countAs(t, kind)
			for _, path := range []string{existing, missing} {
				_, err := Open(path)
				refused(t, err, store.ErrMisconfigured, "is on a network file system ("+name+")")
			}
		})
	}
	assert.NoFileExists(t, missing)
}

func TestFUSEIsRefusedByItsTypeInTheMountTable(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)

	known := networkFUSE
	defer func() { networkFUSE = known }()
	networkFUSE = []string{readMounts().at(dir).FSType}

	_, err = Open(filepath.Join(dir, "leases.db"))
	refused(t, err, store.ErrMisconfigured, "is on a network file system ("+networkFUSE[0]+")")
}

func TestFileSystemThatMayBeLocalWorksAndWarns(t *testing.T) {
	for says, kind := range map[string]uint32{
		"FUSE":           unix.FUSE_SUPER_MAGIC,
		"gVisor":         unix.V9FS_MAGIC,
		"Docker Desktop": 0x6a656a63,
	} {
		t.Run(says, func(t *testing.T) {
			countAs(t, kind)
			s := openStore(t, newPath(t), systemClock())
			grant(t, s, claim("job", time.Hour))

			assert.Contains(t, s.Advice(), says)
			assert.Contains(t, s.Diagnose(t.Context()), fileSystems[kind].finding())
			assert.Empty(t, failedChecks(t, s))
		})
	}

	countAs(t, unix.EXT4_SUPER_MAGIC)
	assert.NotContains(t, openStore(t, newPath(t), systemClock()).Advice(), "file system")
}

func TestDiskReportsItsFreeSpace(t *testing.T) {
	d, ok := diskOf(t.TempDir())
	require.True(t, ok)
	assert.Positive(t, d.free)
}
