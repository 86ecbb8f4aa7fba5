//go:build !linux && !darwin && !windows

package sqlite

// diskOf reports that the disk is unknown. The system call that names a file system differs among the remaining
// systems, such as the BSDs, and the store is not tested on any of them. Locks do not depend on the result, but
// [Open] cannot reject a network file system there, and [Store.Diagnose] cannot warn about a full disk.
func diskOf(string) (d disk, ok bool) { return d, false }
