package sqlite

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/aaravsoft/leasehold/store"
)

// lowSpace is the free space below which a disk counts as nearly full. The store needs only kilobytes, but other
// programs write to the disk too.
const lowSpace = 50 << 20

// disk describes the disk of a file.
type disk struct {
	fileSystem
	free         uint64
	mountedAlone bool // the file is a mount point, and its directory comes from elsewhere
}

// fileSystem is a kind of file system. The zero value is a local one.
type fileSystem struct {
	name  string
	reach reach
}

// reach says whether other machines can use a file system.
type reach int

const (
	local reach = iota
	remote
	unknown
)

// checkDisk returns an error if SQLite's locks would not exclude everyone who can reach a file, which need not exist yet.
// SQLite keeps its write lock in the -shm file and recent commits in the -wal file. Both are beside the file, and work only
// through the shared memory of one machine.
func checkDisk(path string) error {
	existing := path
	if _, err := os.Stat(path); err != nil {
		existing = filepath.Dir(path)
	}

	d, _ := diskOf(existing) // an unknown disk counts as local
	switch {
	case d.mountedAlone:
		return &store.MisconfiguredError{Remedy: path + " is mounted without its directory, so two containers could both " +
			`hold a lock: mount the directory, but first read "A file that is mounted alone" in leasehold's ` +
			"store/sqlite/doc.go, because removing a container can lose recent commits"}
	case d.reach == remote:
		return &store.MisconfiguredError{Remedy: path + " is on a network file system (" + d.name + "), so two machines " +
			"could both hold a lock: use a database server, or stop the file's programs, " +
			"and move it and any -wal file to a local disk"}
	}
	return nil
}

// finding reports whether a file system that [checkDisk] has accepted is known to be local.
func (f fileSystem) finding() store.Finding {
	if f.reach == local {
		return store.Finding{Check: "disk", Found: "the file system is local"}
	}
	return store.Finding{
		Check:  "disk",
		Found:  "cannot tell whether other machines share the file system (" + f.name + ")",
		Remedy: "two machines that use the file would both hold a lock; move it to a local disk, or use a database server",
	}
}

func (d disk) findings() []store.Finding {
	space := store.Finding{Check: "space", Found: fmt.Sprintf("%d MB are free", d.free>>20)}
	if d.free < lowSpace {
		space.Remedy = "free some space: on a full disk no lock can be taken or renewed"
	}
	return []store.Finding{d.finding(), space}
}
