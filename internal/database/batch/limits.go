package batch

import (
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// The limits for the batched statements of a database server.
const (
	// Slots is the number of statements of one kind in flight. With two, one can run while the other waits for the disk or
	// the network.
	Slots = 2

	// Briefly is how long a batched statement may keep other calls waiting. That is enough for another session to commit,
	// and for a fast server to respond.
	Briefly = 50 * time.Millisecond

	// loginPause is how long a queue waits after a statement that could not connect. The queue gives that error to all its
	// waiting calls, so that a backlog does not cause one login each.
	loginPause = 2 * Briefly
)

// IsPoll reports whether a claim has already waited for its name. Polls have a queue of their own, because those for many
// names arrive together, and must not delay the Lock of a free name. The threshold is not zero because even the first
// request for a name of a set has waited for some microseconds.
func IsPoll(c store.Claim) bool { return c.Waited >= time.Millisecond }
