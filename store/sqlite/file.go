package sqlite

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/aaravsoft/leasehold/store"
)

// creating is held while a new file is created and closed. Under POSIX, closing any descriptor of a file releases all
// of the process's locks on that file. Without this mutex, a concurrent Open could already have the new file open in
// SQLite, and would lose its locks. For the same reason, nothing in this package opens an existing file directly.
var creating sync.Mutex

// createFile creates the file if it does not exist, and returns its identity. A new file is private from the start,
// whatever the umask is. SQLite gives the -wal and -shm files the same mode.
func createFile(path string) (os.FileInfo, error) {
	creating.Lock()
	defer creating.Unlock()

	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	switch {
	case err == nil:
		if err := f.Close(); err != nil {
			return nil, fileError(path, err)
		}
	case !errors.Is(err, fs.ErrExist) && !errors.Is(err, syscall.EISDIR): // Windows returns EISDIR for a directory
		return nil, fileError(path, err)
	}

	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &store.MisconfiguredError{
			Remedy: path + " is a symbolic link to a file that does not exist: create that, or remove the link",
			Err:    err,
		}
	case err != nil:
		return nil, fileError(path, err)
	case info.IsDir():
		return nil, &store.MisconfiguredError{Remedy: path + " is a directory: name a file in it"}
	case !info.Mode().IsRegular():
		return nil, &store.MisconfiguredError{Remedy: path + " is not a regular file: name another path"}
	}
	return info, nil
}

// fileError explains why a file could not be created.
func fileError(path string, err error) error {
	for _, transient := range transientErrors {
		if errors.Is(err, transient) {
			return &store.UnavailableError{Op: "open", Err: err}
		}
	}

	dir := filepath.Dir(path)
	remedy := "cannot create " + path + ": name another path"
	_, dirErr := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && dirErr != nil: // Windows has the same error for other bad paths
		remedy = "the directory " + dir + " does not exist: create it"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		remedy = "cannot create " + path + ": " + needsAccess
	}

	return &store.MisconfiguredError{Remedy: remedy, Err: err}
}

// sameFiles returns an error if the database file, or its -wal or -shm file, was deleted or replaced. This process
// would then be using files that other processes cannot find, and two processes could be granted the same name.
func (s *Store) sameFiles(c *conn) error {
	if openFilesStay {
		return nil
	}
	if err := sameFile(s.path, s.file); err != nil {
		return err
	}

	if err := accessible(s.path); err != nil {
		// The open descriptors would still work, but someone has revoked this user's access to the file.
		return &store.MisconfiguredError{
			Remedy: "the file " + s.path + " is no longer accessible: " + needsAccess,
			Err:    err,
		}
	}

	for path, opened := range c.beside {
		if err := sameFile(path, opened); err != nil {
			return err
		}
	}
	return nil
}

// errReplaced means that other programs may be using a different file, and may hold the same names in it.
var errReplaced = errors.New("another file is in its place")

// sameFile returns an error unless path still leads to the file that was opened.
func sameFile(path string, opened os.FileInfo) error {
	now, err := os.Stat(path)
	if err == nil {
		if os.SameFile(now, opened) {
			return nil
		}
		err = errReplaced
	}

	return &store.MisconfiguredError{
		Remedy: "the file " + path + " was deleted or replaced while it was in use, " +
			"so leases may have been given away twice: restart every program that uses it",
		Err: err,
	}
}
