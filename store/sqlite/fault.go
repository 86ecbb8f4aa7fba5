package sqlite

import (
	"context"
	"errors"
	"fmt"
	"slices"

	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/aaravsoft/leasehold/store"
)

const needsAccess = "this user must be able to write to the file, and to create files in its directory" +
	" (if several users share the file, keep it out of /tmp, where fs.protected_regular of Linux forbids that)"

// errClosed is the error of calls on a closed Store.
var errClosed = fmt.Errorf("%w call: the store is closed", store.ErrInvalid)

// code returns SQLite's primary result code.
func code(err error) int {
	if e, ok := errors.AsType[*driver.Error](err); ok {
		return e.Code() & 0xff
	}
	return lib.SQLITE_OK
}

// busy reports whether a statement failed because another connection had locked the file. Such a statement had no
// effect.
func busy(err error) bool {
	return slices.Contains([]int{lib.SQLITE_BUSY, lib.SQLITE_LOCKED, lib.SQLITE_PROTOCOL}, code(err))
}

// rejectedRow reports whether a trigger or a constraint has failed a statement.
func rejectedRow(err error) bool { return code(err) == lib.SQLITE_CONSTRAINT }

// fault gives an error its class. It is for errors before the COMMIT, after which nothing of the operation was or will
// be applied.
func (s *Store) fault(op string, err error) error {
	if err == nil {
		return nil
	}

	for _, class := range []error{store.ErrMisconfigured, store.ErrInvalid, store.ErrUnavailable} {
		if errors.Is(err, class) {
			return err
		}
	}

	switch code(err) {
	case lib.SQLITE_CANTOPEN:
		return &store.MisconfiguredError{
			Remedy: "cannot open " + s.path + ", or a file beside it: " + needsAccess +
				", and the path must be shorter than 500 bytes",
			Err: err,
		}
	case lib.SQLITE_READONLY, lib.SQLITE_PERM, lib.SQLITE_AUTH:
		return &store.MisconfiguredError{Remedy: "cannot write to " + s.path + ": " + needsAccess, Err: err}
	case lib.SQLITE_NOTADB:
		return &store.MisconfiguredError{Remedy: s.path + " is not an SQLite database: name another path", Err: err}
	case lib.SQLITE_CORRUPT, lib.SQLITE_FORMAT:
		return &store.MisconfiguredError{
			Remedy: s.path + " is damaged: stop every program that uses it, and restore it from a backup, " +
				"or give them all a new path if it holds only leases; if your application shares it, " + onlyThisDriver,
			Err: err,
		}
	case lib.SQLITE_ERROR, lib.SQLITE_SCHEMA, lib.SQLITE_CONSTRAINT, lib.SQLITE_MISMATCH:
		return &store.MisconfiguredError{
			Remedy: "the tables in " + s.path +
				" are not as they were created: undo any change to the tables leases and tokens, or restore them from a backup",
			Err: err,
		}
	}

	return &store.UnavailableError{Op: op, Err: s.explain(err)}
}

// explain adds a hint to a disk error, because SQLite often reports a full disk only as "disk I/O error".
func (s *Store) explain(err error) error {
	switch code(err) {
	case lib.SQLITE_FULL, lib.SQLITE_IOERR:
		return fmt.Errorf("%w: check that the disk of %s works and has free space", err, s.path)
	}
	return err
}

// commitFault gives the error of a COMMIT its class. Only a busy error proves that nothing was written. After any other
// error the outcome is unknown, because the transaction may be complete in the log, where crash recovery would apply
// it.
func (s *Store) commitFault(op string, err error) error {
	if err == nil || busy(err) {
		return s.fault(op, err)
	}
	return &store.UnavailableError{Op: op, Unclear: true, Err: s.explain(err)}
}

// gaveUp returns the error of a call whose context was canceled while it was waiting. waitedFor is the busy error that
// made it wait, or nil.
func gaveUp(ctx context.Context, op string, waitedFor error) error {
	err := ctx.Err()
	if waitedFor != nil {
		err = fmt.Errorf("%w while another program used the file: %w", err, waitedFor)
	}
	return &store.UnavailableError{Op: op, Err: err}
}
