package sqlpool

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

var job = store.Claim{Name: "job", Owner: "web/1", TTL: time.Second}

func ask(ctx context.Context, p *Pool, c Call) error {
	return p.Query(ctx, c, func() {}, func(*sql.Rows) error { return nil })
}

// slowServer responds to the statement "slow" after a second, and to all others at once.
func slowServer() *server {
	return &server{query: func(ctx context.Context, text string) error {
		if text != "slow" {
			return nil
		}
		select {
		case <-time.After(time.Second):
			return nil
		case <-ctx.Done():
			return errBroken
		}
	}}
}

func TestHeldLocksComeFirstInPoolsOfAnySize(t *testing.T) {
	borrow := func(t *testing.T, s *server, size int, cfg Config) *Pool {
		db := sql.OpenDB(s)
		db.SetMaxOpenConns(size)
		db.SetMaxIdleConns(size)
		t.Cleanup(func() { assert.NoError(t, db.Close()) })
		return Borrow(db, cfg)
	}
	for _, size := range []int{1, 2, 3, 4, 10, DefaultMaxConns} {
		for _, test := range []struct {
			borrowed, replica bool
			crowd             []budget.Priority
			first             budget.Priority
			atOnce            bool // it gets a session of its own, and not the next free one
		}{
			{crowd: []budget.Priority{budget.Ordinary, budget.Releasing}, first: budget.Renewing, atOnce: size > 1},
			{crowd: []budget.Priority{budget.Ordinary}, first: budget.Releasing, atOnce: size > 2},
			{replica: true, crowd: []budget.Priority{ToConfirm(true)}, first: ToConfirm(false), atOnce: size > 1},
			{borrowed: true, crowd: []budget.Priority{budget.Ordinary}, first: budget.Renewing, atOnce: size > 1},
			{borrowed: true, crowd: []budget.Priority{budget.Ordinary, budget.Releasing}, first: budget.Renewing},
			{borrowed: true, replica: true, crowd: []budget.Priority{ToConfirm(true)}, first: ToConfirm(false), atOnce: size > 1},
		} {
			bubble(t, fmt.Sprintf("%d %+v", size, test), func(t *testing.T) {
				s, cfg := slowServer(), Config{Engine: engine, Replica: test.replica}
				var p *Pool
				if test.borrowed {
					p = borrow(t, s, size, cfg)
				} else {
					cfg.MaxConns = size
					p = Open(s, cfg)
				}
				defer p.Close()
				ctx, stop := context.WithCancel(t.Context())
				var crowd sync.WaitGroup
				for i := range 200 {
					crowd.Go(func() { _ = ask(ctx, p, Call{Priority: test.crowd[i%len(test.crowd)], SQL: "slow"}) })
				}
				for range 3 {
					time.Sleep(100 * time.Millisecond)
					began, longest := time.Now(), time.Second
					if test.atOnce {
						longest = budget.Patience
					}
					hurried, cancel := context.WithTimeout(ctx, 2*longest)
					require.NoError(t, ask(hurried, p, Call{Priority: test.first}))
					cancel()
					assert.LessOrEqual(t, time.Since(began), longest)
				}
				assert.LessOrEqual(t, s.open.Load(), int64(size))
				stop()
				crowd.Wait()
			})
		}
	}
}

func TestOnlyASmallPoolEndsARenewalAtItsDeadline(t *testing.T) {
	const timeout = 9 * time.Second
	for _, test := range []struct {
		size     int
		priority budget.Priority
		want     time.Duration
	}{
		{3, budget.Renewing, limits.Silence},
		{4, budget.Renewing, timeout},
		{4, budget.Releasing, limits.Silence},
		{5, budget.Renewing, timeout},
		{6, budget.Renewing, limits.Silence},
	} {
		bubble(t, fmt.Sprintf("%+v", test), func(t *testing.T) {
			hang, resume := gate()
			s := &server{query: func(ctx context.Context, _ string) error { return hang(ctx) }}
			p := Open(s, Config{Engine: engine, MaxConns: test.size})
			defer p.Close()

			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()

			began := time.Now()
			err := ask(ctx, p, Call{Priority: test.priority})
			require.ErrorIs(t, err, store.ErrUnavailable)
			assert.Equal(t, test.want, time.Since(began))

			resume()
			assert.NoError(t, ask(t.Context(), p, Call{Priority: test.priority}))
		})
	}
}

func TestSlowLoginsDoNotExceedMaxConns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, finish := gate()
		s := &server{login: slow}
		p := Open(s, Config{Engine: engine, MaxConns: 1})
		defer p.Close()
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), dial.SlowLogin)
			require.ErrorIs(t, ask(ctx, p, Call{Priority: budget.Renewing}), store.ErrUnavailable)
			cancel()
		}
		finish()
		synctest.Wait()
		p.Renewing(job)
		p.Renewed(job, store.Result{})
		synctest.Wait()
		assert.EqualValues(t, 3, s.logins.Load())
		assert.EqualValues(t, 1, s.open.Load())
	})
}

func TestCallerWhoLeavesDoesNotCostTheLastSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refused atomic.Bool
		s := slowServer()
		s.login = func(context.Context) error {
			if refused.Load() {
				return errBroken
			}
			return nil
		}
		p := Open(s, Config{Engine: engine})
		defer p.Close()
		require.NoError(t, ask(t.Context(), p, Call{Priority: budget.Renewing}))
		refused.Store(true)
		p.Renewing(job)
		p.Renewed(job, store.Result{})
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		assert.NoError(t, ask(ctx, p, Call{SQL: "slow", Cancel: true}))
		assert.NoError(t, ask(t.Context(), p, Call{Priority: budget.Renewing}))
	})
}

func TestCloseCancelsStatements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang, _ := gate()
		p := Open(&server{query: func(ctx context.Context, _ string) error { return hang(ctx) }}, Config{Engine: engine})
		time.AfterFunc(time.Millisecond, func() { assert.NoError(t, p.Close()) })
		assert.ErrorIs(t, ask(t.Context(), p, Call{}), store.ErrUnclear)
		assert.ErrorIs(t, ask(t.Context(), p, Call{}), store.ErrInvalid)
	})
}

func TestCloseLetsWorkFinishForASecond(t *testing.T) {
	for _, what := range []string{"login", "statement"} {
		for _, takes := range []time.Duration{0, dial.Logout / 2, time.Hour} {
			bubble(t, fmt.Sprint("a ", what, " of ", takes), func(t *testing.T) {
				var cut atomic.Bool
				work := func(ctx context.Context) error {
					cut.Store(!backoff.Sleep(ctx, takes))
					return ctx.Err()
				}
				s := &server{login: work}
				if what == "statement" {
					s = &server{query: func(ctx context.Context, _ string) error { return work(ctx) }}
				}
				p := Open(s, Config{Engine: engine})
				go func() { _ = p.Query(t.Context(), Call{}, func() {}, nil) }()
				synctest.Wait()
				began := time.Now()
				require.NoError(t, p.Close())
				assert.Equal(t, min(takes, dial.Logout), time.Since(began))
				synctest.Wait()
				assert.Equal(t, takes > dial.Logout, cut.Load())
				assert.Zero(t, s.open.Load())
			})
		}
	}
}

func TestOnlyALeaseThatIsStillHeldGetsASpareSession(t *testing.T) {
	for _, test := range []struct {
		overtaken bool // by its release
		result    error
		sessions  int64
	}{{false, nil, 2}, {true, nil, 1}, {false, store.ErrLost, 1}} {
		synctest.Test(t, func(t *testing.T) {
			s := &server{}
			p := Open(s, Config{Engine: engine})
			defer p.Close()
			p.Renewing(job)
			require.NoError(t, ask(t.Context(), p, Call{Priority: budget.Renewing}))
			if test.overtaken {
				p.Released(job)
			}
			p.Renewed(job, store.Result{Err: test.result})
			synctest.Wait()
			assert.Equal(t, test.sessions, s.open.Load(), "%+v", test)
		})
	}
}

func TestReadWhoseCallerHasLeftGetsAGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang, respond := gate()
		p := Open(&server{query: func(ctx context.Context, _ string) error { return hang(ctx) }}, Config{Engine: engine})
		defer p.Close()
		read := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return ask(ctx, p, Call{Cancel: true})
		}

		began := time.Now()
		err := read()
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.NotErrorIs(t, err, context.Canceled)
		assert.Equal(t, 500*time.Millisecond, time.Since(began))

		time.AfterFunc(700*time.Millisecond, respond)
		assert.ErrorIs(t, read(), context.DeadlineExceeded)
		assert.NoError(t, read())
	})
}

func TestSessionThatHasJustRespondedIsNotPinged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := newSessions(t, nil)
		doubtful := take(t, o)
		live := take(t, o)
		o.put(doubtful, worked)
		began := time.Now()
		time.Sleep(time.Millisecond)
		o.put(live, worked)

		pings, _ := o.takeIdle(began)
		require.Len(t, pings, 1)
		assert.Same(t, live, take(t, o))

		pings[0](t.Context())
		o.put(live, worked)
	})
}
