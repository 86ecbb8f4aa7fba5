package sqlpool

import (
	"context"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func (o *ownSessions) closeIdle() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closeIdleIf(func(*session) bool { return true })
}

// takeIdle takes the idle sessions out of the pool, for a [dial.Monitor].
func (o *ownSessions) takeIdle(since time.Time) (pings []dial.Ping, full bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, s := range o.idle {
		if s.used.After(since) {
			break // the remaining ones were used even later
		}

		pings = append(pings, func(ctx context.Context) {
			err := s.conn.PingContext(ctx)
			if err != nil {
				o.discard(s)
			}

			o.mu.Lock()
			defer o.mu.Unlock()

			o.pinging--
			if err == nil {
				o.offer(s)
			}
		})
	}

	o.idle = slices.Delete(o.idle, 0, len(pings))
	o.pinging += len(pings)
	return pings, o.count >= o.size
}

// closeIdleIf closes the idle sessions for which unwanted returns true. o.mu must be held.
func (o *ownSessions) closeIdleIf(unwanted func(*session) bool) {
	o.idle = slices.DeleteFunc(o.idle, func(s *session) bool {
		if !unwanted(s) {
			return false
		}
		s.close()
		o.count--
		return true
	})
}

// reap closes the sessions that have been idle for maxIdle. While a lease is held it keeps the last one, because the
// server may reject logins when the renewal is due. o.mu must be held.
func (o *ownSessions) reap() {
	now := time.Now()
	o.closeIdleIf(func(s *session) bool {
		if now.Sub(s.used) < o.maxIdle {
			return false
		}
		keptForLease := o.count <= 1 && o.long.anyLive()
		return !keptForLease
	})

	if len(o.idle) > 0 {
		next := o.maxIdle - now.Sub(o.idle[0].used)
		if next <= 0 { // the session is kept for a lease
			next = o.maxIdle
		}
		o.reaper.Reset(next)
	}
}

func (o *ownSessions) trim(keep int) (more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	wanted := keep
	if o.renewed.anyLive() {
		wanted = max(keep, withSpare)
	}

	o.closeIdleIf(func(*session) bool { return o.count-o.pinging > wanted })
	return o.count+len(o.growth.logins) > keep
}
