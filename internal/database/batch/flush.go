package batch

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// longestLoss is the longest time for which a lost release may keep its name locked.
const longestLoss = time.Minute

// NeedsFlush reports whether the release of these claims must wait for the flush. That is the case if one of the rows could
// last longer than a minute, as it can under a minimum hold, or if its TTL is not known.
//
// Most releases need not wait, which saves one flush per lock. If a crash or a failover loses such a release, the row
// comes back, and its name stays locked until the row expires. That can delay the next holder but never allows two,
// because the log is written in order: a later grant of the name cannot survive unless the release does too.
func NeedsFlush(claims []store.Claim) bool {
	return slices.ContainsFunc(claims, func(c store.Claim) bool {
		mayLastLong := c.TTL <= 0 || c.TTL > longestLoss
		return mayLastLong && !store.IsPlace(c.Name)
	})
}
