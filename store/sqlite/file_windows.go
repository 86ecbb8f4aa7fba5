package sqlite

import "golang.org/x/sys/windows"

// openFilesStay is true because Windows lets nobody delete or rename a file that SQLite has open.
const openFilesStay = true

// transientErrors are the failures to create a file that may end by themselves.
var transientErrors = []error{
	windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED, windows.ERROR_IO_DEVICE,
	windows.ERROR_TOO_MANY_OPEN_FILES, windows.ERROR_SHARING_VIOLATION,
}

// accessible checks nothing here: the file's mode does not decide who may open it.
func accessible(string) error { return nil }
