// Package sqlite keeps leases in a file, for processes on one machine. It needs no server and no cgo.
//
//	st, err := sqlite.Open("/var/lib/app/locks.db")
//	...
//	locks, err := mutex.New(st, mutex.Config{CloseStore: true})
//
// Each process opens the file, and SQLite's file locks coordinate them. Every operation runs in a transaction that
// locks the file from its start. The change is on disk when the operation returns, except for most calls of
// [Store.Release]. Between operations a process holds no file lock, so a process that is killed leaves only its leases
// behind, and those expire.
//
// # The clock
//
// On Linux and macOS, leases expire by the boot clock, which counts from the start of the machine and includes the time
// that it was suspended. Setting the system time therefore does not affect them. The wall clock is used only for leases
// that were written before the last reboot, on another machine, or in another time namespace. Since version 29.5,
// Docker gives each container its own time namespace, so setting the system time forward can let one container take
// over another's lease early.
//
// On other systems the wall clock is used for all leases. Setting it forward ends leases early, and setting it back
// makes them last longer. The same applies if a sandbox hides the boot ID, as systemd's ProcSubset=pid does, and
// [Store.Advice] then warns about it.
//
// The timestamps in a [store.Lease] always come from the wall clock, but its Left field is measured as described here.
//
// # The file
//
// SQLite keeps two more files next to the database, with the suffixes -wal and -shm. All three are created so that only
// the current user can access them. On Windows, they inherit the permissions of the directory. Any program that can
// write to them can acquire and break leases.
//
// Keep the file on a local disk, because SQLite's locks and shared memory do not work across machines. On Linux, macOS
// and Windows, [Open] rejects a file system that is known to be remote. [Store.Advice] warns about file systems that may
// be local or remote, such as 9p and most FUSE file systems.
//
// Containers must share all three files, so mount their directory. On Linux, Open rejects a file that is mounted without
// its directory.
//
// Do not copy, move or delete any of the three files while a program has them open. One program could then use the old
// file and another the new one, and they would not see each other's leases. Windows prevents this. On other systems,
// every operation checks that the path still leads to the file that was opened, and fails with [store.ErrMisconfigured]
// if it does not. Until that happens, which is at the next renewal at the latest, two programs may hold the same name.
//
// On Unix, a process must open the file only through this package or its driver, modernc.org/sqlite, even to read
// it. Another copy of SQLite would corrupt the file, and closing any other descriptor would release SQLite's file locks.
//
// The application can add its own tables to the file, as [Store.Fence] describes. The store needs the table names leases
// and tokens, and the pragmas application_id and user_version, for itself.
//
// # A file that is mounted alone
//
// With "-v ./locks.db:/data/locks.db", or a subPath that names the file, each container gets private -wal and -shm files.
// If containers have already used the file in that way, removing a container can lose its recent commits. Otherwise, just
// mount the directory.
//
// If stopping removes the container, as with --rm or Kubernetes, or if the host or other containers use the file too,
// keep the programs running but idle. Run VACUUM INTO in each, and copy the results out before any exits. Check the
// copies with PRAGMA integrity_check, and merge their rows, including those of leases. Then stop every program. In step
// 2, copy only the result, under the name that the containers open.
//
// In all other cases, begin with step 1:
//
//  1. Stop the container, but do not remove it. Do not open the database on the host, whose -wal file may be stale.
//  2. Copy the file and any -wal file from the container into a new directory (on Docker Desktop, a named volume). The
//     service must own the directory and its files.
//  3. Mount that directory in new containers, move the host's programs into them, and only then remove the old
//     containers.
//
// # Fencing tokens
//
// Tokens come from a single counter in the file, so they increase across all names, even if rows are deleted. Each
// grant also advances the counter to the wall clock's time in microseconds. Tokens therefore keep increasing if the
// file is deleted and recreated, or restored from a backup.
//
// # Failures
//
//   - If another process has locked the file, an operation waits until its context is canceled, and then fails with
//     [store.ErrUnavailable] without having been applied.
//   - If a process is suspended while it writes, all others wait in the same way until it resumes or is killed.
//   - If a process is killed while it writes, the next operation rolls its transaction back.
//   - If the disk is full or broken, the error is ErrUnavailable. It also matches [store.ErrUnclear] if the commit
//     itself failed.
//   - If the file is not accessible or belongs to another program, the error is [store.ErrMisconfigured] and says what
//     to do.
//
// Canceling a context does not interrupt a transaction that has begun. The transaction takes as long as the disk needs,
// and its outcome is known.
package sqlite
