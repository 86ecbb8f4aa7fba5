package replicas

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
)

// renewal is a renewal that the primary has acknowledged. Once the replicas show expires, the trust window counts from
// sent.
type renewal struct {
	sent    clock.Instant
	expires time.Time
}

// unconfirmedRenewals are the renewals of one lock that the replicas do not show yet, in the order in which they were sent.
type unconfirmedRenewals []renewal

// maxUnconfirmed limits the number of unconfirmed renewals that are kept: see add.
const maxUnconfirmed = 16

// add inserts a renewal, and drops the renewals that are too old to extend the trust window.
//
// If renewals are less than a sixteenth of the window apart, add keeps only some of them, because it makes little
// difference which one is confirmed. It always keeps the oldest, so that replicas that lag far behind still confirm
// something.
func (p *unconfirmedRenewals) add(n renewal, now clock.Instant, trust time.Duration) {
	list := slices.DeleteFunc(*p, func(old renewal) bool { return now.Since(old.sent) >= trust })
	at := len(list)
	for at > 0 && list[at-1].sent.Boot() > n.sent.Boot() { // the response to n has arrived out of order
		at--
	}

	last := at - 1
	isNewest := at == len(list)
	crowded := at > 1 && list[last].sent.Since(list[last-1].sent) < trust/maxUnconfirmed
	if isNewest && crowded {
		list[last] = n
	} else {
		list = slices.Insert(list, at, n)
	}
	*p = list
}

func (p unconfirmedRenewals) newest() renewal { return p[len(p)-1] }

// confirm removes and returns the newest renewal that the replicas have, given the expiry that they show. It also
// removes all older renewals. If the replicas have none of them, it returns the zero value.
func (p *unconfirmedRenewals) confirm(shown time.Time) renewal {
	for i, n := range slices.Backward(*p) {
		if covers(shown, n.expires) {
			*p = slices.Delete(*p, 0, i+1)
			return n
		}
	}
	return renewal{}
}
