package sqlite

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// openFilesStay is true because Windows lets nobody delete or rename a file that SQLite has open.
const openFilesStay = true

// transientErrors lists the errors from creating a file that may go away without a change of configuration.
var transientErrors = []error{
	windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED, windows.ERROR_IO_DEVICE,
	windows.ERROR_TOO_MANY_OPEN_FILES, windows.ERROR_SHARING_VIOLATION,
}

// accessible checks nothing on Windows, where a file's mode does not control who may open it.
func accessible(string) error { return nil }

// diskOf describes the disk of a file. ok is false if the system does not say.
func diskOf(path string) (d disk, ok bool) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}

	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return d, false
	}

	root := make([]uint16, windows.MAX_LONG_PATH)
	if err := windows.GetVolumePathName(name, &root[0], uint32(len(root))); err != nil {
		return d, false
	}
	if windows.GetDriveType(&root[0]) == windows.DRIVE_REMOTE {
		d.fileSystem = fileSystem{"a network share", remote}
	}

	err = windows.GetDiskFreeSpaceEx(&root[0], &d.free, nil, nil)
	return d, err == nil
}
