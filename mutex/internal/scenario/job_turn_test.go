package scenario_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

// With slowRead, the reads of manyJobs take 20 s, which is twice as long as any request may take.
const (
	manyJobs = 200
	slowRead = 400 * time.Millisecond
	turns    = 32
)

// withSlowHistory returns a client that needs slowRead to read a history.
func (r *rig) withSlowHistory() *Client { return r.on(failingList{r.mem, slowly}, Config{}) }

func slowly(string) error {
	time.Sleep(slowRead)
	return nil
}

// withBriefOutage is like withSlowHistory, but the reads fail for a second after the given time.
func (r *rig) withBriefOutage(begins time.Duration) *Client {
	return r.on(failingList{r.mem, func(string) error {
		time.Sleep(slowRead)
		if at := r.at(); at > begins && at < begins+time.Second {
			return downError(errDown)
		}
		return nil
	}}, Config{})
}

// burst starts many hourly jobs with WithReopenOnCrash at once.
type burst struct {
	starts sync.WaitGroup
	runs   atomic.Int32 // counts the runs that have begun with a live context

	mu   sync.Mutex
	errs []error
}

func (b *burst) work(ctx context.Context) error {
	if ctx.Err() == nil {
		b.runs.Add(1)
	}
	return ctx.Err()
}

func (b *burst) each(n int, start func(name string) error) {
	for i := range n {
		b.starts.Go(func() {
			if err := start(nth(i)); err != nil {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.errs = append(b.errs, err)
			}
		})
	}
}

func (b *burst) start(ctx context.Context, c *Client, n int, opts ...Option) {
	opts = append([]Option{WithReopenOnCrash()}, opts...)
	b.each(n, func(name string) error {
		_, err := c.OncePerTick(ctx, name, everyHour, b.work, opts...)
		return err
	})
}

func (b *burst) startWriters(ctx context.Context, c *Client, n int) {
	b.each(n, func(name string) error {
		err := c.RWLock(name, 1).Write(ctx, b.work, WithSchedule(everyHour), WithReopenOnCrash())
		if _, skipped := errors.AsType[*jobs.TickTakenError](err); skipped {
			return nil
		}
		return err
	})
}

// requireRuns waits for all starts, and requires that none has failed.
func (b *burst) requireRuns(t *testing.T, n int) {
	t.Helper()
	b.starts.Wait()
	require.NoError(t, errors.Join(b.errs[:min(len(b.errs), 1)]...), "%d starts have failed", len(b.errs))
	require.EqualValues(t, n, b.runs.Load())
}

func TestManyStartsTakeTurns(t *testing.T) {
	for name, option := range map[string]Option{
		"by default":          nil,
		"without a wait":      WithWait(0),
		"with a maximum hold": WithMaxHold(4 * time.Second),
		"with a short TTL":    WithTTL(15 * time.Second),
	} {
		bubble(t, "two instances run each job once and report nothing, "+name, func(t *testing.T) {
			r := newRig(t)
			var b burst
			b.start(t.Context(), r.withSlowHistory(), manyJobs, option)
			time.Sleep(100 * time.Millisecond)
			b.start(t.Context(), r.withSlowHistory(), manyJobs, option)
			b.requireRuns(t, manyJobs)
		})
	}

	bubble(t, "the writers of RWLocks queue too", func(t *testing.T) {
		r := newRig(t)
		var b burst
		b.startWriters(t.Context(), r.withSlowHistory(), manyJobs)
		time.Sleep(100 * time.Millisecond)
		b.startWriters(t.Context(), r.withSlowHistory(), manyJobs)
		b.requireRuns(t, manyJobs)
	})

	bubble(t, "an instance that is canceled leaves its ticks to the other", func(t *testing.T) {
		r := newRig(t)
		var canceled, other burst
		ctx, cancel := context.WithCancel(t.Context())
		canceled.start(ctx, r.withSlowHistory(), manyJobs)
		time.Sleep(100 * time.Millisecond)
		other.start(t.Context(), r.withSlowHistory(), manyJobs)

		time.Sleep(5*time.Second + slowRead/2)
		cancel()
		canceled.starts.Wait()
		assert.Less(t, r.at(), 6*time.Second)
		other.requireRuns(t, manyJobs-int(canceled.runs.Load()))
	})

	for name, end := range map[string]struct {
		want error
		do   func(*Client, context.CancelFunc)
	}{
		"Close":      {ErrClosed, func(c *Client, _ context.CancelFunc) { _ = c.Close(context.Background()) }},
		"its parent": {context.Canceled, func(_ *Client, cancel context.CancelFunc) { cancel() }},
	} {
		bubble(t, name+" ends the wait of a start at once", func(t *testing.T) {
			r := newRig(t)
			c := r.withSlowHistory()
			var ahead burst
			ahead.start(t.Context(), c, manyJobs)
			r.sleepUntil(time.Second)

			parent, cancel := context.WithCancel(t.Context())
			defer cancel()
			ahead.starts.Go(func() {
				time.Sleep(time.Second)
				end.do(c, cancel)
			})
			_, err := c.OncePerTick(t.Context(), "job", everyHour, works(0, nil), WithReopenOnCrash(), WithParent(parent))
			assert.ErrorIs(t, err, end.want)
			assert.Equal(t, 2*time.Second, r.at())
			ahead.starts.Wait()
		})
	}

	// After each minute, a start stays in its queue only if that queue is healthy. It is healthy if the client's starts have had
	// at least as many successful reads as failed attempts during that whole minute, even if the latest attempts have failed.
	for name, begins := range map[string]time.Duration{
		"early in that minute":      15 * time.Second,
		"at the end of that minute": 59500 * time.Millisecond,
	} {
		bubble(t, "the queue may outlast a minute, the next tick and a brief outage "+name, func(t *testing.T) {
			r := newRig(t)
			c := r.withBriefOutage(begins)

			var b burst
			b.each(4*manyJobs, func(name string) error {
				_, err := c.OncePerTick(t.Context(), name, multiplesOf(time.Minute), b.work, WithReopenOnCrash(), WithMaxHold(10*time.Second))
				return err
			})
			b.requireRuns(t, 4*manyJobs)
			assert.Greater(t, r.at(), time.Minute)
		})
	}

	bubble(t, "the hooks learn how long a start has queued", func(t *testing.T) {
		r := newRig(t)
		var waited atomic.Int64
		c := r.on(failingList{r.mem, slowly}, Config{Hooks: Hooks{Refused: func(e Event) { waited.Store(int64(e.Waited)) }}})
		var ahead burst
		ahead.start(t.Context(), c, manyJobs)
		r.sleepUntil(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.OncePerTick(ctx, "job", everyHour, works(0, nil), WithReopenOnCrash())
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		ahead.requireRuns(t, manyJobs)
		assert.EqualValues(t, 5*time.Second, waited.Load())
	})

	bubble(t, "a start whose tick is taken while it queues does not lock the name", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: slowRead})
		c := r.client(Config{})
		var b burst
		b.start(t.Context(), c, 4*turns)
		r.sleepUntil(time.Millisecond)

		b.starts.Go(func() { assert.False(t, startHourly(t, c, WithReopenOnCrash())) })
		r.sleepUntil(2 * time.Millisecond)
		assert.True(t, startHourly(t, r.healthy(Config{}), WithReopenOnCrash()))

		b.requireRuns(t, 4*turns)
		assert.Zero(t, r.faults.Claims(faultstore.Acquire, "job"))
	})

	bubble(t, "retries after a crash wait for late records together", func(t *testing.T) {
		r := newRig(t)
		dying := &unluckyStore{Store: r.mem, mishap: crashes}
		victim, err := New(dying, Config{})
		require.NoError(t, err)
		defer victim.Close(context.Background())
		for i := range 4 * turns {
			defer mustLock(t, victim, nth(i), WithSchedule(everyHour), WithReopenOnCrash()).Unlock()
		}
		r.sleepUntil(time.Second)
		dying.crash()
		r.sleepUntil(time.Minute)

		var b burst
		b.start(t.Context(), r.healthy(Config{}), 4*turns)
		b.requireRuns(t, 4*turns)
		assert.Equal(t, time.Minute+jobs.WriteDelay, r.at())
	})

	bubble(t, "a job without the option, a tick that is done and a repetition do not queue", func(t *testing.T) {
		r := newRig(t)
		c := r.withSlowHistory()
		var b burst
		b.start(t.Context(), c, manyJobs)
		r.sleepUntil(time.Second)

		assert.True(t, startHourly(t, c))
		assert.False(t, startHourly(t, c, WithReopenOnCrash()))
		assert.True(t, startHourly(t, c, WithReopenOnCrash(), WithRepeat(r.start)))
		assert.Less(t, r.at(), 3*time.Second)
		b.requireRuns(t, manyJobs)
	})
}

func TestStartsThatWaitForHoldersLeaveTheirTurns(t *testing.T) {
	for name, test := range map[string]struct {
		suffix string        // of the names that are held
		delay  time.Duration // of another job
		start  func(context.Context, *burst, *Client)
	}{
		"of the name": {"", 0, func(ctx context.Context, b *burst, c *Client) { b.start(ctx, c, 2*turns, WithWait(time.Hour)) }},
		"of a slot":   {"/reader 1", time.Second, func(ctx context.Context, b *burst, c *Client) { b.startWriters(ctx, c, 2*turns) }},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c, holder := r.healthy(Config{}), r.healthy(Config{})
			var held []*Guard
			for i := range 2 * turns {
				held = append(held, mustLock(t, holder, nth(i)+test.suffix))
			}
			r.sleepUntil(10 * time.Second)

			var b burst
			test.start(t.Context(), &b, c)
			r.sleepUntil(11 * time.Second)
			assert.True(t, startHourly(t, c, WithReopenOnCrash()))
			assert.LessOrEqual(t, r.at(), 11*time.Second+test.delay)

			for _, g := range held {
				require.NoError(t, g.Unlock())
			}
			b.requireRuns(t, 2*turns)
		})
	}
}

func TestManyStartsWhileTheDatabaseFails(t *testing.T) {
	hang := faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true}

	bubble(t, "they do not wait for each other's timeouts", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(hang)
		defer r.faults.Free()

		var b burst
		b.start(t.Context(), r.client(Config{}), manyJobs, WithWait(0))
		b.starts.Wait()
		assert.LessOrEqual(t, r.at(), 20*time.Second)
		require.Len(t, b.errs, manyJobs)
		for _, err := range b.errs {
			require.ErrorIs(t, err, ErrUnavailable)
		}
	})

	for wait, limit := range map[time.Duration]time.Duration{0: 140 * time.Second, 3 * time.Minute: 6 * time.Minute} {
		bubble(t, "they give up in time if only the history hangs, with a wait of "+wait.String(), func(t *testing.T) {
			r := newRig(t)
			c := r.on(failingList{r.mem, func(string) error {
				time.Sleep(8 * time.Second)
				return downError(errDown)
			}}, Config{})

			var b burst
			b.start(t.Context(), c, manyJobs, WithWait(wait))
			b.starts.Wait()
			assert.Less(t, r.at(), limit)
			require.Len(t, b.errs, manyJobs)
			assert.ErrorIs(t, b.errs[0], ErrUnavailable)
		})
	}

	bubble(t, "the queue does not use up their wait for it", func(t *testing.T) {
		r := newRig(t)
		var b burst
		b.start(t.Context(), r.withBriefOutage(15*time.Second), manyJobs, WithWait(10*time.Second))
		b.requireRuns(t, manyJobs)
	})

	bubble(t, "they run when it responds again", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(hang)

		var b burst
		b.start(t.Context(), r.client(Config{}), manyJobs)
		time.Sleep(25 * time.Second)
		r.faults.Clear()
		r.faults.Free()
		b.requireRuns(t, manyJobs)
	})
}
