package tune

import (
	"fmt"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// reasons explains the settings, with the numbers that they come from.
func reasons(a Advice, m Measured, g Goals) []Reason {
	c := a.Config
	margin := fmt.Sprintf("timers were up to %v late", text(m.Timer))
	if g.Skew > 0 {
		margin += fmt.Sprintf(", clocks differ by %v", text(g.Skew))
	}
	if g.Stop > 0 {
		margin += fmt.Sprintf(", the work needs %v to stop", text(g.Stop))
	}

	silence := c.TTL - c.Margin - c.Renew*11/10
	all := []Reason{
		{
			Setting: "TTL",
			Value:   text(c.TTL),
			Why: fmt.Sprintf("a lock survives %v without a response, and a latency of %v",
				text(g.Outage), text(2*(m.Answer+m.Lag))),
			Worst: fmt.Sprintf("a crashed holder blocks the others for %v", text(a.Takeover)),
		}, {
			Setting: "Renew",
			Value:   text(c.Renew),
			Why: fmt.Sprintf("%v are left when a renewal is sent: time for at least three attempts of %v",
				text(silence), text(min(silence/3, limits.MaxCall))),
			Worst: fmt.Sprintf("a holder learns of a broken lock after %v", text(c.Renew*11/10+2*m.Answer)),
		}, {
			Setting: "Margin",
			Value:   text(c.Margin),
			Why:     margin,
			Worst: fmt.Sprintf("work that continues for more than %v after the end of its context "+
				"can overlap with the next holder's", text(c.Margin-g.Skew-m.Timer)),
		},
	}

	if c.ConfirmTimeout > 0 {
		all = append(all, Reason{
			Setting: "ConfirmTimeout",
			Value:   text(c.ConfirmTimeout),
			Why:     fmt.Sprintf("the replicas needed up to %v", text(m.Lag)),
			Worst:   "while a replica is further behind, or down, no lock can be acquired",
		})
	}

	return append(all, Reason{
		Setting: "connections",
		Value:   strconv.Itoa(a.Connections),
		Why: fmt.Sprintf("sized for %d locks per second and %d held locks; a store opens only those that it needs",
			g.Rate, g.Held),
		Worst: "while the database stalls, each process can reach its limit",
	})
}

// text formats a duration, rounded so that it is easy to read.
func text(d time.Duration) string {
	if d < time.Millisecond {
		return d.Round(time.Microsecond).String()
	}
	return d.Round(unit(d)).String()
}
