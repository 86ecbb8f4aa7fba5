package mutex

import (
	"cmp"
	"math"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// timing holds the durations for one lock, which follow from [Config] and [WithTTL].
type timing struct {
	ttl     time.Duration
	renew   time.Duration
	margin  time.Duration
	drain   time.Duration
	confirm time.Duration // how long the replicas may take to show a grant, counted from its request
}

// trust returns the length of the trust window: how long a lock is trusted after a successful request was sent.
func (t timing) trust() time.Duration { return t.ttl - t.margin }

// callTimeout returns the timeout for one call to the store. Three calls fit into the trust window.
func (t timing) callTimeout() time.Duration { return limits.Call(t.trust()) }

// maxConfirm returns the longest time for which a new lock may wait until the replicas show it.
func (t timing) maxConfirm() time.Duration { return limits.MaxConfirm(t.trust(), t.renew) }

// timing returns the durations for a lock with the given TTL. If Config.Renew and Config.Margin are set, they keep
// their ratio to Config.TTL.
func (cfg Config) timing(ttl time.Duration) timing {
	t := timing{ttl: limits.WholeMillis(ttl)}
	t.drain = max(cmp.Or(cfg.Drain, t.ttl), minDuration)

	margin := cmp.Or(cfg.scale(cfg.Margin, t.ttl), limits.DefaultMargin(t.ttl))
	t.margin = max(margin, limits.MinMargin)

	renew := max(cfg.renewFor(t.ttl), minRenew)
	t.renew = min(renew, t.trust()*10/22) // two renewals must fit into the trust window, with 10% jitter

	// ConfirmTimeout is not scaled, because replication lag does not depend on the TTL.
	t.confirm = t.maxConfirm()
	if cfg.ConfirmTimeout > 0 {
		t.confirm = min(t.confirm, max(cfg.ConfirmTimeout, minDuration))
	}
	return t
}

// renewFor returns the renewal interval that cfg asks for at this TTL.
func (cfg Config) renewFor(ttl time.Duration) time.Duration {
	if cfg.Renew == 0 {
		return limits.DefaultRenew(ttl)
	}
	return cfg.scale(cfg.Renew, ttl)
}

// scale converts d, which was configured for Config.TTL, to the same fraction of ttl.
func (cfg Config) scale(d, ttl time.Duration) time.Duration {
	return time.Duration(math.Round(float64(d) * float64(ttl) / float64(cfg.TTL)))
}
