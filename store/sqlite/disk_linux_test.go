package sqlite

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestSharedFileSystemWorksAndWarns lets the file system of the test count as each of the others.
func TestSharedFileSystemWorksAndWarns(t *testing.T) {
	path := newPath(t)
	s := openStore(t, path, systemClock())
	var here unix.Statfs_t
	require.NoError(t, unix.Statfs(path, &here))
	known := maps.Clone(fileSystems)
	defer func() { fileSystems = known }()
	for says, kind := range map[string]uint32{
		"NFS":            unix.NFS_SUPER_MAGIC,
		"Lustre":         0x0bd00bd0,
		"cannot tell":    unix.FUSE_SUPER_MAGIC,
		"gVisor":         unix.V9FS_MAGIC,
		"Docker Desktop": 0x6a656a63,
	} {
		t.Run(says, func(t *testing.T) {
			fileSystems[uint32(here.Type)] = known[kind]
			grant(t, openStore(t, path, systemClock()), claim(says, time.Hour))
			assert.Contains(t, s.Advice(), says)
			assert.Contains(t, s.Diagnose(t.Context()), known[kind].finding())
			assert.Equal(t, says == "NFS" || says == "Lustre", known[kind].finding().Problem)
		})
	}
	fileSystems[uint32(here.Type)] = known[unix.EXT4_SUPER_MAGIC]
	assert.NotContains(t, s.Advice(), "file system")
}

func TestDiskReportsItsFreeSpace(t *testing.T) {
	d, ok := diskOf(t.TempDir())
	require.True(t, ok)
	assert.Positive(t, d.free)
}
