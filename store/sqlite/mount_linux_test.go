package sqlite

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/store"
)

func TestFileThatIsMountedAloneIsRefused(t *testing.T) {
	onHost := emptyFile(t)
	mounted := emptyFile(t)
	bindMount(t, onHost, mounted)

	for _, path := range []string{mounted, linkTo(t, mounted)} {
		_, err := Open(path)
		refused(t, err, store.ErrMisconfigured, "is mounted without its directory")
	}

	info, err := os.Stat(onHost)
	require.NoError(t, err)
	assert.Zero(t, info.Size(), "SQLite has not touched the file")
}

func TestFileThatIsMountedWithItsDirectoryWorks(t *testing.T) {
	onHost := emptyFile(t)
	dir := filepath.Join(t.TempDir(), "with a space")
	require.NoError(t, os.Mkdir(dir, 0o700))
	mounted := filepath.Join(dir, filepath.Base(onHost))
	bindMount(t, filepath.Dir(onHost), dir)
	bindMount(t, onHost, mounted)

	grant(t, openStore(t, mounted, systemClock()), claim("job", time.Hour))
	_, err := openStore(t, onHost, systemClock()).Acquire(t.Context(), claim("job", time.Hour))
	assert.ErrorIs(t, err, store.ErrHeld)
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

func TestNewFileInAMountedDirectoryWorks(t *testing.T) {
	dir := t.TempDir()
	bindMount(t, t.TempDir(), dir)
	grant(t, openStore(t, filepath.Join(dir, "new.db"), systemClock()), claim("job", time.Hour))
}

func TestMountTable(t *testing.T) {
	mounts, err := mountinfo.GetMountsFromReader(strings.NewReader(`2 1 0:2 / /run rw - tmpfs tmpfs rw
1 1 8:1 / / rw - ext4 /dev/sda1 rw
3 1 8:1 /srv/locks.db /alone/locks.db rw - ext4 /dev/sda1 rw
4 1 8:2 /device/locks.db /device/locks.db rw - ext4 /dev/sda2 rw
5 1 8:1 /itself/locks.db /itself/locks.db rw - ext4 /dev/sda1 rw
6 1 8:1 /srv/locks.db /hidden/locks.db rw - ext4 /dev/sda1 rw
7 1 8:1 /srv /hidden rw - ext4 /dev/sda1 rw
8 1 8:2 /srv /both rw - ext4 /dev/sda2 rw
9 8 8:2 /srv/locks.db /both/locks.db rw - ext4 /dev/sda2 rw
10 1 0:3 / /share rw - autofs systemd-1 rw
11 10 0:4 / /share rw - fuse.sshfs files: rw
`), nil)
	require.NoError(t, err)
	table := mountTable(mounts)

	for dir, want := range map[string]bool{"/alone": true, "/device": true, "/itself": false, "/hidden": false, "/both": false, "/run": false} {
		assert.Equal(t, want, table.isAlone(dir+"/locks.db"), dir)
	}
	for path, want := range map[string]string{"/run/a": "tmpfs", "/share": "fuse.sshfs", "/share/a": "fuse.sshfs", "/shared/a": "ext4"} {
		assert.Equal(t, want, table.at(path).FSType, path)
	}
	assert.False(t, mountTable{}.isAlone("/alone/locks.db"), "without /proc, nothing is known")
}

// bindMount mounts source on target until the test ends. It skips the test if the process may not do that.
func bindMount(t *testing.T, source, target string) {
	t.Helper()
	err := unix.Mount(source, target, "", unix.MS_BIND, "")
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
