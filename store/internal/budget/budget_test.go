package budget

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pool opens a connection for each admitted call that finds none idle.
type pool struct {
	*Budget
	t     *testing.T
	calls sync.WaitGroup

	mu                  sync.Mutex
	open, inUse, logins int
	checks, trims       int
}

func bubble(t *testing.T, name string, f func(*testing.T, *pool)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := &pool{t: t}
			p.Budget = New(Config{
				NotRenewals: 20, Ordinary: 10,
				Check: func(time.Time) { p.change(func() { p.checks++ }) },
				Trim: func(keep int) (more bool) {
					p.change(func() { p.open, p.trims, more = max(p.inUse, min(p.open, keep)), p.trims+1, p.inUse > keep })
					return more
				},
			})
			defer p.Close()
			defer p.calls.Wait()
			f(t, p)
		})
	})
}

func (p *pool) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *pool) read(counter *int) (n int) {
	p.change(func() { n = *counter })
	return n
}

// statement is what a call does with its connection.
type statement struct {
	Call
	takes  time.Duration
	until  time.Time // the end of a stall
	claims int
	grants bool
	err    error
}

// do returns how long the call has waited for its turn.
func (p *pool) do(ctx context.Context, s statement) time.Duration {
	began := time.Now()
	permit, err := p.Enter(ctx, s.Call)
	waited := time.Since(began)
	if assert.NoError(p.t, err) {
		p.change(func() {
			if p.inUse++; p.inUse > p.open {
				p.open, p.logins = p.inUse, p.logins+1
			}
		})
		time.Sleep(max(s.takes, time.Until(s.until)))
		p.change(func() { p.inUse-- })
		permit.Granted = s.grants
		p.Leave(permit, s.claims, s.err)
	}
	return waited
}

func (p *pool) start(s statement) {
	p.calls.Go(func() { p.do(p.t.Context(), s) })
	synctest.Wait()
}

// quiet starts about ten statements per second at random times.
func (p *pool) quiet(d time.Duration, s statement) {
	random := rand.New(rand.NewPCG(1, 2))
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second/10))) {
		p.start(s)
	}
}

// hang starts n calls that get no response for an hour.
func (p *pool) hang(n int, c Call) {
	for range n {
		p.start(statement{Call: c, takes: time.Hour})
	}
	synctest.Sleep(Patience)
}

func TestQuietProcess(t *testing.T) {
	quick := statement{takes: 10 * time.Millisecond}
	bubble(t, "overlapping calls share one connection", func(t *testing.T, p *pool) {
		p.quiet(5*time.Minute, quick)
		assert.Equal(t, 1, p.read(&p.logins))
	})
	bubble(t, "each stall adds one connection for a while", func(t *testing.T, p *pool) {
		for stalls := 1; stalls <= 3; stalls++ {
			p.quiet(2*time.Second, statement{until: time.Now().Add(2 * time.Second)})
			p.quiet(3*Period, quick)
			assert.Equal(t, 1+stalls, p.read(&p.logins))
			assert.Equal(t, 1, p.read(&p.open))
		}
	})
	bubble(t, "a long stall adds no more than a short one", func(t *testing.T, p *pool) {
		p.quiet(time.Minute, statement{takes: time.Second, err: errors.New("lock timeout")})
		assert.Equal(t, 2, p.read(&p.logins))
	})
	bubble(t, "the backlog of a stall is not another stall", func(t *testing.T, p *pool) {
		p.quiet(time.Second, statement{takes: 2 * Patience, until: time.Now().Add(2 * LongStall)})
		p.calls.Wait()
		assert.Equal(t, 2, p.read(&p.logins))
	})
	bubble(t, "a queue of quick calls leaves the probe to a stall", func(t *testing.T, p *pool) {
		p.start(statement{takes: Patience / 2})
		p.hang(2, Call{}) // the second runs out of patience before the first is overdue

		waited := p.do(t.Context(), quick)

		assert.Less(t, waited, LongStall)
		assert.Equal(t, 3, p.read(&p.logins))
	})
	bubble(t, "an idle store does no work", func(t *testing.T, p *pool) {
		p.start(quick)
		time.Sleep(time.Hour)
		assert.Equal(t, 1, p.read(&p.trims))
	})
}

func TestBusyProcessGetsTheConnectionsThatItUses(t *testing.T) {
	for _, s := range []statement{{takes: 5 * time.Millisecond}, {takes: 5 * time.Millisecond, claims: 64}, {takes: 120 * time.Millisecond, claims: 64}} {
		bubble(t, fmt.Sprint(s.claims, " claims in ", s.takes), func(t *testing.T, p *pool) {
			began := time.Now()
			for range 4 {
				p.calls.Go(func() {
					for time.Since(began) < 3*Period {
						if waited := p.do(t.Context(), s); time.Since(began) > time.Second {
							assert.Zero(t, waited)
						}
					}
				})
			}
			p.calls.Wait()
			assert.Equal(t, 4, p.read(&p.logins))

			p.hang(4, Call{})
			assert.LessOrEqual(t, p.do(t.Context(), s), max(Patience, 4*s.takes), "all four connections are dead")
		})
	}
}

func TestCallsBehindHangingCalls(t *testing.T) {
	of := func(p Priority) statement { return statement{Priority: p} }
	bubble(t, "a dead connection delays one call, and never is the one that remains", func(t *testing.T, p *pool) {
		p.hang(1, Call{})
		assert.Equal(t, Patience, p.do(t.Context(), statement{}))
		assert.Equal(t, 1, p.read(&p.checks))
		time.Sleep(3 * Period)
		assert.Zero(t, p.do(t.Context(), statement{}))
		assert.Equal(t, 2, p.read(&p.logins))
	})
	bubble(t, "after a grant, another dead connection gets another probe", func(t *testing.T, p *pool) {
		for range 3 {
			p.hang(1, Call{})
			assert.Equal(t, Patience, p.do(t.Context(), statement{claims: 1, grants: true}))
		}
	})
	bubble(t, "locked rows do not keep out other calls", func(t *testing.T, p *pool) {
		p.hang(5, Call{WaitsForRow: true})
		assert.Equal(t, Patience, p.do(t.Context(), statement{}))
	})
	bubble(t, "acquisitions do not inherit the connection of a renewal", func(t *testing.T, p *pool) {
		p.hang(30, Call{})
		for range 10 {
			assert.Equal(t, Patience, p.do(t.Context(), of(Renewing)))
			time.Sleep(time.Second)
		}
		assert.Equal(t, 3, p.read(&p.logins))
	})
	bubble(t, "a renewal keeps half of its time", func(t *testing.T, p *pool) {
		p.hang(2, Call{Priority: Renewing})
		for _, timeout := range []time.Duration{time.Second, 20 * time.Millisecond} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			assert.Equal(t, timeout/2, p.do(ctx, of(Renewing)))
			cancel()
		}
	})
	for name, kind := range map[string]Call{"release": {Priority: Releasing}, "read": {Read: true}} {
		bubble(t, "one "+name+" gets past a long stall", func(t *testing.T, p *pool) {
			p.hang(3, Call{})
			assert.Equal(t, LongStall, p.do(t.Context(), statement{Call: kind}))
			assert.Equal(t, Patience, p.do(t.Context(), statement{Call: kind}))
			p.hang(5, kind)
			time.Sleep(time.Minute)
			assert.Equal(t, 3, p.read(&p.logins))
		})
	}
	bubble(t, "held locks are served first", func(t *testing.T, p *pool) {
		for _, kind := range []Call{{}, {}, {Read: true}, {Priority: Releasing}} {
			p.start(statement{Call: kind, takes: time.Millisecond})
		}
		assert.Equal(t, time.Millisecond, p.do(t.Context(), of(Renewing)))
		assert.Equal(t, time.Millisecond, p.do(t.Context(), of(Releasing)))
	})
	bubble(t, "callers who leave give back their share, and Close admits the others", func(t *testing.T, p *pool) {
		p.hang(2, Call{})
		for range 30 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := p.Enter(ctx, Call{})
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		time.AfterFunc(time.Second, p.Close)
		assert.Equal(t, time.Second, p.do(t.Context(), statement{}))
	})
}

func TestCallsThatSucceedInACommitStallEarnNoConnection(t *testing.T) {
	for name, s := range map[string]statement{
		"read":    {Call: Call{Read: true}},
		"cleanup": {Call: Call{Priority: Releasing}, claims: 1},
		"sweep":   {},
		"refusal": {claims: 1},
	} {
		bubble(t, name, func(t *testing.T, p *pool) {
			p.hang(1, Call{})
			p.do(t.Context(), s)
			p.hang(5, Call{})
			time.Sleep(time.Minute)
			assert.Equal(t, 2, p.read(&p.logins))
		})
	}
	bubble(t, "many reads", func(t *testing.T, p *pool) {
		p.hang(6, Call{})
		p.quiet(time.Minute, statement{Read: true})
		assert.Equal(t, 3, p.read(&p.logins))
	})
	bubble(t, "releases that wait for the rows of hanging commits", func(t *testing.T, p *pool) {
		p.hang(2, Call{})
		p.hang(5, Call{Priority: Releasing, WaitsForRow: true})
		time.Sleep(time.Minute)
		assert.Equal(t, 3, p.read(&p.logins))
	})
}

func TestReadsAndAcquisitionsTakeTurns(t *testing.T) {
	read := statement{Read: true, takes: time.Millisecond}
	acquisition := statement{claims: 1, takes: time.Millisecond}
	bubble(t, "an acquisition waits for the running read and one more", func(t *testing.T, p *pool) {
		for range 100 {
			p.start(read)
		}
		assert.Equal(t, 2*time.Millisecond, p.do(t.Context(), acquisition))
	})
	bubble(t, "an acquisition gets past reads that hang", func(t *testing.T, p *pool) {
		p.hang(30, read.Call)
		for range 20 {
			assert.Equal(t, Patience, p.do(t.Context(), acquisition))
		}
	})
}

func TestRetryOfARenewalGetsAFreshCheck(t *testing.T) {
	bubble(t, "after a stall", func(t *testing.T, p *pool) {
		var since time.Time
		p.config.Check = func(began time.Time) { since = began }
		renewal := Call{Priority: Renewing}
		p.hang(1, renewal)
		time.Sleep(LongStall)

		p.do(t.Context(), statement{Call: renewal})
		assert.Equal(t, time.Now(), since)
	})
}
