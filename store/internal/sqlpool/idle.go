package sqlpool

import (
	"context"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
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

		pings = append(pings, func(ctx context.Context) { o.ping(ctx, s) })
	}

	o.idle = slices.Delete(o.idle, 0, len(pings))
	o.pinging += len(pings)
	return pings, o.count >= o.size
}

// ping tests a session that is counted in o.pinging, and then returns it to the pool or closes it.
func (o *ownSessions) ping(ctx context.Context, s *session) {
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

	if len(o.idle) == 0 {
		return
	}

	next := o.maxIdle - now.Sub(o.idle[0].used)
	switch {
	case next > 0:
		o.reaper.Reset(next)
	case o.engine.EndsIdleSessions:
		o.pingKept()
	default: // the session is kept for a lease
		o.reaper.Reset(o.maxIdle)
	}
}

// pingKept keeps the server from ending the pool's only session, which is idle and kept for a lease. o.mu must be held.
func (o *ownSessions) pingKept() {
	s := o.idle[0]
	o.idle = slices.Delete(o.idle, 0, 1)
	o.pinging++

	// This ping counts as a use. Otherwise reap would run again as soon as the session is back.
	s.used = time.Now()

	o.background.Go(func() {
		ctx, cancel := context.WithTimeout(o.ctx, limits.Silence)
		defer cancel()
		o.ping(ctx, s)
	})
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
