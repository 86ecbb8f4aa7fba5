package share

import "time"

// The limits of the shared statements of a server.
const (
	// Slots is the number of statements of one kind in flight: one can run while the other waits for the disk or the
	// network.
	Slots = 2

	// Briefly is how long a shared statement may keep other calls waiting: for another session's commit, or for its own
	// answer on a fast server.
	Briefly = 50 * time.Millisecond
)
