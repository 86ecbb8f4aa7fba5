package postgres

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
)

// scarceLoginGap is the least time between two logins to the application's pool while logins occupy half of that pool. With
// the default of four slots, the last one is then still free after an outage of ten seconds.
const scarceLoginGap = 5 * time.Second

// paceLogins keeps logins that hang from filling the application's pool. pgxpool does not cancel a login with its caller.
// By default, one to a server that has vanished keeps its slot for two minutes, even if a standby has long taken over.
//
// paceLogins returns when the caller may ask the pool for a connection, or when ctx is done.
func (p *pool) paceLogins(ctx context.Context) {
	for !p.mayBorrow() {
		slept := backoff.Sleep(ctx, briefly)
		if !slept {
			return
		}
	}
}

// mayBorrow reports whether a call may ask the pool for a connection now. If that starts a login, it notes the time.
func (p *pool) mayBorrow() bool {
	now := p.Stat()
	startsLogin := now.IdleConns() == 0 && now.TotalConns() < now.MaxConns()
	if !startsLogin {
		return true
	}

	p.loginMu.Lock()
	defer p.loginMu.Unlock()
	scarce := 2*now.ConstructingConns() >= now.MaxConns()
	if scarce && time.Since(p.lastLogin) < scarceLoginGap {
		return false
	}
	p.lastLogin = time.Now()
	return true
}
