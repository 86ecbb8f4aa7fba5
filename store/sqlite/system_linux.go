package sqlite

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

func sinceBoot() int64 { return clockGettime(unix.CLOCK_BOOTTIME) }

// bootID identifies this boot and the process's time namespace. The namespace matters because the boot clocks of two
// containers on one machine can differ by an offset, and must then not be compared. Kernels without time namespaces do
// not have that link.
func bootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	namespace, _ := os.Readlink("/proc/self/ns/time")
	return strings.TrimSpace(string(id)) + " " + namespace
}

// fileSystems lists the file systems that may not be local, by the type that statfs reports. The numbers that have no
// name in package unix are those that GNU coreutils lists for stat, except for Docker Desktop's.
var fileSystems = map[uint32]fileSystem{
	unix.NFS_SUPER_MAGIC:   {"NFS", remote},
	unix.SMB_SUPER_MAGIC:   {"SMB", remote},
	unix.SMB2_SUPER_MAGIC:  {"SMB", remote},
	unix.CIFS_SUPER_MAGIC:  {"SMB", remote},
	unix.AFS_SUPER_MAGIC:   {"AFS", remote},
	unix.AFS_FS_MAGIC:      {"AFS", remote},
	unix.CEPH_SUPER_MAGIC:  {"Ceph", remote},
	unix.CODA_SUPER_MAGIC:  {"Coda", remote},
	unix.OCFS2_SUPER_MAGIC: {"OCFS2", remote},
	0x01161970:             {"GFS2", remote},
	0x0bd00bd0:             {"Lustre", remote},
	0x19830326:             {"BeeGFS", remote},
	0x47504653:             {"GPFS", remote},
	0x61636673:             {"ACFS", remote},
	0xaad7aaea:             {"PanFS", remote},
	0xbeefdead:             {"StorNext", remote},
	0x786f4256:             {"a shared folder of VirtualBox", remote},
	0x7c7c6673:             {"a shared folder of Parallels", remote},
	0xbacbacbc:             {"a shared folder of VMware", remote},

	unix.FUSE_SUPER_MAGIC: {"FUSE", unknown},
	unix.V9FS_MAGIC:       {"9p, which gVisor also reports for local files", unknown},
	0xa501fcf5:            {"VxFS", unknown},
	0x6a656a63:            {"a shared folder of Docker Desktop", unknown},
}

// networkFUSE lists the FUSE file systems that are known to be remote, by their type in the mount table. Many others are
// local, such as fuse-overlayfs and gocryptfs.
var networkFUSE = []string{
	"fuse.sshfs", "fuse.glusterfs", "fuse.juicefs", "fuse.ceph-fuse", "fuse.s3fs", "fuse.gcsfuse", "fuse.rclone",
}

// diskOf describes the disk of a file. ok is false if the system does not say.
func diskOf(path string) (d disk, ok bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return d, false
	}
	d.fileSystem = fileSystems[uint32(s.Type)]
	d.free = s.Bavail * uint64(s.Bsize)

	mounts := readMounts()
	if resolved, err := filepath.EvalSymlinks(path); err == nil { // SQLite follows symbolic links too
		path = resolved
	}
	if kind := mounts.at(path).FSType; slices.Contains(networkFUSE, kind) {
		d.fileSystem = fileSystem{kind, remote}
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		d.mountedAlone = mounts.isAlone(path)
	}
	return d, true
}

// accessible returns an error if this user no longer has permission to read and write the file. SQLite would not
// notice, because an open descriptor keeps working after a file's mode has changed.
func accessible(path string) error {
	const mode = unix.R_OK | unix.W_OK
	err := unix.Faccessat(unix.AT_FDCWD, path, mode, unix.AT_EACCESS)
	if err != nil && !hasFaccessat2() && unix.Getuid() == unix.Geteuid() && unix.Getgid() == unix.Getegid() {
		// That result was derived from the file's mode alone. Ask the kernel, which also knows access control lists.
		return unix.Access(path, mode)
	}
	return err
}

// hasFaccessat2 is false before Linux 5.8, and in containers that forbid newer system calls.
func hasFaccessat2() bool {
	err := unix.Faccessat2(unix.AT_FDCWD, "/", unix.F_OK, unix.AT_EACCESS)
	return !errors.Is(err, unix.ENOSYS) && !errors.Is(err, unix.EPERM)
}
