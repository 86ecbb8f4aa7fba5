package share

import "time"

// The limits of the shared statements of a server.
const (
	// Slots is the number of statements of one kind in flight: one can run while the other waits for the disk or the
	// network.
	Slots = 2

	// Briefly is how long a shared statement may keep other calls waiting. That is enough for another session to commit,
	// and for a fast server to answer.
	Briefly = 50 * time.Millisecond
)
