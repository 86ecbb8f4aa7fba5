package sqlite

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestMountedFileWorksAndWarns(t *testing.T) {
	mounted := emptyFile(t)
	bindMount(t, emptyFile(t), mounted)

	for name, path := range map[string]string{"directly": mounted, "through a link": linkTo(t, mounted)} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, path, systemClock())
			grant(t, s, claim(name, time.Hour))

			assert.Contains(t, s.Advice(), "the file is mounted without its directory")
			assert.Equal(t, []string{"mount"}, failedChecks(t, s))
		})
	}
}

func TestMountedDirectoryGetsNoWarning(t *testing.T) {
	onHost := emptyFile(t)
	dir := t.TempDir()
	bindMount(t, filepath.Dir(onHost), dir)
	mounted := filepath.Join(dir, filepath.Base(onHost))

	for name, path := range map[string]string{"directly": mounted, "through a link": linkTo(t, mounted)} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, path, systemClock())

			assert.NotContains(t, s.Advice(), "mounted")
			assert.Empty(t, failedChecks(t, s))
		})
	}
}

func TestFailedStatxIsNoMountPoint(t *testing.T) {
	assert.False(t, isMountPoint(filepath.Join(t.TempDir(), "missing.db")))
}

// bindMount mounts source on target until the test ends. It skips the test if the process may not do that, or if the
// kernel does not report mount points.
func bindMount(t *testing.T, source, target string) {
	t.Helper()
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, source, 0, 0, &s)
	if err != nil || s.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		t.Skip("needs the statx of Linux 5.8")
	}

	err = unix.Mount(source, target, "", unix.MS_BIND, "")
	if errors.Is(err, os.ErrPermission) {
		t.Skip("needs the privilege to mount")
	}
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, unix.Unmount(target, unix.MNT_DETACH)) })
}

// emptyFile creates a file in a new directory, and returns its path.
func emptyFile(t *testing.T) string {
	path := newPath(t)
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	return path
}

// linkTo creates a symbolic link in a new directory, and returns its path.
func linkTo(t *testing.T, target string) string {
	path := newPath(t)
	require.NoError(t, os.Symlink(target, path))
	return path
}

// failedChecks returns the names of the checks for which the diagnosis reports a problem.
func failedChecks(t *testing.T, s *Store) (checks []string) {
	for _, f := range s.DiagnoseReadOnly(t.Context()) {
		if f.Problem {
			checks = append(checks, f.Check)
		}
	}
	return checks
}
