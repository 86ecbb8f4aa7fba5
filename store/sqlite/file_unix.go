//go:build unix

package sqlite

import "golang.org/x/sys/unix"

// openFilesStay is false because a file can be deleted or replaced while SQLite has it open.
const openFilesStay = false

// transientErrors are the failures to create a file that may end by themselves.
var transientErrors = []error{unix.ENOSPC, unix.EIO, unix.EMFILE, unix.ENFILE, unix.EDQUOT, unix.EINTR}
