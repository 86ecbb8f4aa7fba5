package store

import "strings"

// Records is the prefix of the names of the rows that record the runs and the ticks of jobs.
//
// It begins with the prefix of next-waiter rows, because every client of the table hides such rows and rejects such
// names. A no-break space follows for two reasons. No lock's name begins with white space, so no next-waiter row has this
// prefix. And the character sorts after ASCII, so most index scans for next-waiter rows end before the records.
const Records = nextWaiterPrefix + "\u00a0run/"

func isRecord(name string) bool { return strings.HasPrefix(name, Records) }

// Paused reports whether an operator has paused the name until the lease's Expires. The lease's Metadata says who
// paused it and why. A pause is stored as a finished row, so [HeldError.Done] is true as well.
func (e *HeldError) Paused() bool {
	return e.Done() && strings.HasPrefix(e.Lease.Metadata, "[paused by ")
}
