package scenario_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// tickRow returns the name of the row of the first tick of "job".
func (r *rig) tickRow() string { return jobs.TickRow("job", r.start) }

// afterGrant calls f once, when the store has granted the name and the client has no response yet.
func (r *rig) afterGrant(name string, f func()) {
	r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: name, Times: 1, After: f})
}

// outageFor begins an outage that ends by itself.
func (r *rig) outageFor(d time.Duration) {
	r.outage(errDown)
	time.AfterFunc(d, r.faults.Clear)
}

func TestTickIsTakenLast(t *testing.T) {
	bubble(t, "a skip is one request, and leaves the name alone", func(t *testing.T) {
		r := newRig(t)
		require.True(t, startHourly(t, r.healthy(Config{})))
		r.sleepUntil(30 * time.Minute)

		lists := &listCounter{Store: r.mem}
		counted := faultstore.Wrap(lists)
		assert.False(t, startHourly(t, r.on(counted, Config{})))
		assert.Equal(t, 1, counted.Calls(faultstore.All))
		assert.Zero(t, counted.Claims(faultstore.Acquire, "job"))
		assert.Zero(t, lists.lists.Load())
	})

	bubble(t, "concurrent starts share their reads", func(t *testing.T) {
		r := newRig(t)
		const tenants = 2*store.MaxBatch + 1
		burst := func(c *Client, want bool) {
			var starts sync.WaitGroup
			for i := range tenants {
				starts.Go(func() {
					ran, err := c.OncePerTick(t.Context(), nth(i), everyHour, works(0, nil), WithHistory(0))
					assert.NoError(t, err)
					assert.Equal(t, want, ran)
				})
			}
			starts.Wait()
		}
		burst(r.healthy(Config{}), true)

		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Delay: 10 * time.Millisecond})
		burst(r.client(Config{}), false)
		assert.LessOrEqual(t, r.faults.Calls(faultstore.All), 4)
	})

	for name, fault := range map[string]faultstore.Fault{
		"fails": {Ops: faultstore.Renew, Fail: downError(errDown)},
		"hangs": {Ops: faultstore.Renew, HangBefore: true},
	} {
		bubble(t, "a tick runs once although its read "+name, func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(fault)
			c := r.client(Config{})
			assert.True(t, startHourly(t, c))
			assert.False(t, startHourly(t, c))
			assert.Less(t, r.at(), 3*time.Second)
			assert.Zero(t, r.live(t, "job"))
			assert.Len(t, history(t, c, "job"), 1)
		})
	}

	bubble(t, "an open circuit breaker stops the reads too", func(t *testing.T) {
		r := newRig(t)
		r.outage(errDown)
		c := r.client(Config{})
		for i := range 100 {
			_, err := c.TryLock(t.Context(), nth(i), WithSchedule(everyHour))
			require.ErrorIs(t, err, ErrUnavailable)
			time.Sleep(100 * time.Millisecond)
		}
		assert.Less(t, r.faults.Calls(faultstore.Renew), 50)
	})

	for _, outage := range []time.Duration{2 * time.Second, 2 * time.Minute} {
		bubble(t, fmt.Sprint("both locks are retried after an outage of ", outage), func(t *testing.T) {
			r := newRig(t)
			r.afterGrant("job", func() { r.outageFor(outage) })
			c := r.client(Config{})
			assert.True(t, startHourly(t, c))

			runs := history(t, c, "job")
			require.Len(t, runs, 1)
			assert.Equal(t, r.at().Truncate(time.Millisecond), runs[0].Late)
			assert.GreaterOrEqual(t, runs[0].Late, outage)
		})
	}

	bubble(t, "an instance that disappears with the name leaves the tick free", func(t *testing.T) {
		r := newRig(t)
		r.afterGrant("job", func() { r.outage(errDown) })
		_, err := r.client(Config{}).OncePerTick(t.Context(), "job", everyHour, works(0, nil))
		require.ErrorIs(t, err, ErrUnavailable)
		assert.InDelta(t, 300, r.at().Seconds(), 5)
		assert.True(t, startHourly(t, r.healthy(Config{})))
	})

	bubble(t, "WithWait and TryLock limit the wait for the store", func(t *testing.T) {
		r := newRig(t)
		r.outage(errDown)
		c := r.client(Config{})
		_, err := c.TryLock(t.Context(), "job", WithSchedule(everyHour))
		require.ErrorIs(t, err, ErrUnavailable)
		assert.Zero(t, r.at())

		_, err = c.Lock(t.Context(), "job", WithSchedule(everyHour), WithWait(10*time.Second))
		require.ErrorIs(t, err, ErrUnavailable)
		assert.InDelta(t, 10, r.at().Seconds(), 2)
	})

	for _, step := range []string{"name", "tick"} {
		for _, how := range []string{"context", "parent", "Close"} {
			bubble(t, fmt.Sprintf("a start that %s ends after the %s was granted leaves the tick free", how, step), func(t *testing.T) {
				r := newRig(t)
				c := r.client(Config{})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				parent, cancelParent := context.WithCancel(t.Context())
				defer cancelParent()

				var closing sync.WaitGroup
				end := map[string]func(){
					"context": cancel,
					"parent":  cancelParent,
					"Close":   func() { closing.Go(func() { assert.NoError(t, c.Close(t.Context())) }) },
				}[how]
				r.afterGrant(map[string]string{"name": "job", "tick": r.tickRow()}[step], func() {
					end()
					time.Sleep(time.Millisecond)
				})

				ran, err := c.OncePerTick(ctx, "job", everyHour, works(0, nil), WithParent(parent))
				assert.False(t, ran)
				assert.Error(t, err)
				closing.Wait()
				time.Sleep(time.Second)
				assert.True(t, startHourly(t, r.healthy(Config{})))
			})
		}
	}

	bubble(t, "a start that loses the name while it takes the tick tries again", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Name: "job", Times: 1, Before: func() {
			_, _ = r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: r.owner("job")}})
		}})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: r.tickRow(), Times: 1, Delay: 2 * time.Second})
		c := r.client(Config{Renew: time.Second})
		ran, err := c.OncePerTick(t.Context(), "job", everyHour, func(ctx context.Context) error { return ctx.Err() })
		require.NoError(t, err)
		assert.True(t, ran)
		assert.Equal(t, 2, r.faults.Claims(faultstore.Acquire, "job"))
	})

	bubble(t, "a tick that is over when its row is granted does not run", func(t *testing.T) {
		r := newRig(t)
		r.sleepUntil(30 * time.Minute)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: r.tickRow(), Delay: 5 * time.Second})
		g := mustLock(t, r.healthy(Config{}), "job")
		time.AfterFunc(35*time.Minute-4500*time.Millisecond, func() { _ = g.Unlock() })
		reportedSkip(t, r.client(Config{}), "too long ago", WithWait(time.Hour))
		assert.Equal(t, 1, r.faults.Hits())
		assert.Zero(t, r.live(t, store.Records))
	})
}

func TestTickIsSkippedInSilenceOnlyWithProof(t *testing.T) {
	bubble(t, "a start looks again while the holder of the name takes the tick", func(t *testing.T) {
		r := newRig(t)
		r.afterGrant("job", func() { time.Sleep(5 * time.Second) })
		var first sync.WaitGroup
		first.Go(func() { assert.True(t, startHourly(t, r.client(Config{}))) })
		synctest.Wait()
		assert.False(t, startHourly(t, r.healthy(Config{}), WithWait(0)))
		first.Wait()
	})

	bubble(t, "it runs the tick if that holder leaves", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job")
		time.AfterFunc(2*time.Second, func() { _ = g.Unlock() })
		assert.True(t, startHourly(t, r.client(Config{})))
	})

	bubble(t, "with replicas, that holder has the time to confirm both rows", func(t *testing.T) {
		r := newPairRig(t)
		g := mustLock(t, r.client(Config{}), "job")
		time.AfterFunc(12*time.Second, func() { _ = g.Unlock() })
		assert.True(t, startHourly(t, r.client(Config{})))
	})

	bubble(t, "a start whose first read has failed reads again when it is refused", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Name: r.tickRow(), Times: 1, Fail: downError(errDown)})
		defer mustLock(t, r.healthy(Config{}), "job", WithSchedule(everyHour)).Unlock()
		r.sleepUntil(15 * time.Second)
		assert.False(t, startHourly(t, r.client(Config{})))
		assert.Equal(t, 1, r.faults.Hits())
	})

	for name, c := range map[string]struct {
		block func(t *testing.T, c *Client) (end func() error)
		why   string
	}{
		"a pause": {why: "is paused", block: func(t *testing.T, c *Client) func() error {
			require.NoError(t, c.Pause(t.Context(), "job", 3*time.Hour, ""))
			return func() error { return c.Resume(t.Context(), "job") }
		}},
		"other work": {why: "may not run on any instance", block: func(t *testing.T, c *Client) func() error {
			return mustLock(t, c, "job").Unlock
		}},
		"an overdue run": {why: "previous run is still working", block: func(t *testing.T, c *Client) func() error {
			return mustLock(t, c, "job", WithSchedule(everyHour)).Unlock
		}},
	} {
		bubble(t, name+" is reported by every start, and leaves the tick free", func(t *testing.T) {
			r := newRig(t)
			a, b := r.healthy(Config{}), r.healthy(Config{})
			end := c.block(t, a)
			r.sleepUntil(time.Hour)
			var starts sync.WaitGroup
			for _, instance := range []*Client{a, b, b} {
				starts.Go(func() { reportedSkip(t, instance, c.why) })
			}
			starts.Wait()
			assert.Equal(t, time.Hour, r.at())

			require.NoError(t, end())
			assert.True(t, startHourly(t, b))
		})
	}

	bubble(t, "a previous run that ends just after the refusal is still the reason", func(t *testing.T) {
		r := newRig(t)
		previous := mustLock(t, r.healthy(Config{}), "job", WithSchedule(everyHour))
		r.sleepUntil(time.Hour)
		r.afterGrant("job", func() { assert.NoError(t, previous.Unlock()) })
		c := r.client(Config{})
		reportedSkip(t, c, "the previous run still held the lock")
		assert.True(t, startHourly(t, c))
	})

	bubble(t, "a start waits in line, so holders that take turns cannot keep it out", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job")
		r.sleepUntil(10 * time.Second)
		var start sync.WaitGroup
		start.Go(func() {
			// The job takes a second. Otherwise it could begin and end between the Unlock and the TryLock below.
			ran, err := r.client(Config{}).OncePerTick(t.Context(), "job", everyHour, works(time.Second, nil), WithWait(time.Minute))
			assert.NoError(t, err)
			assert.True(t, ran)
		})

		r.sleepUntil(20 * time.Second)
		require.NoError(t, g.Unlock())
		_, err := r.healthy(Config{}).TryLock(t.Context(), "job")
		assert.ErrorIs(t, err, ErrHeld)
		start.Wait()
	})

	bubble(t, "a resume does not reopen a tick", func(t *testing.T) {
		c := newRig(t).healthy(Config{})
		require.True(t, startHourly(t, c))
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.False(t, startHourly(t, c))
	})

	bubble(t, "with WithWait, a start waits for other work, and one such start runs the tick", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job")
		reportedSkip(t, r.client(Config{}), "may not run on any instance", WithWait(time.Minute))
		assert.InDelta(t, 60, r.at().Seconds(), 2)

		time.AfterFunc(5*time.Minute, func() { _ = g.Unlock() })
		ran := make(chan bool)
		for range 2 {
			c := r.client(Config{})
			go func() { ran <- startHourly(t, c, WithWait(10*time.Minute)) }()
		}
		assert.ElementsMatch(t, []bool{true, false}, []bool{<-ran, <-ran})
		assert.Zero(t, history(t, r.healthy(Config{}), "job")[0].Late, "the store was available")
	})
}

func TestStartDoesNotTakeItsOwnRowForAnotherRun(t *testing.T) {
	loseResponse := func(r *rig, name string) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: name, Times: 1, Lose: unclearError(errDown)})
	}

	for _, row := range []string{"name", "tick"} {
		for name, cleanup := range map[string]faultstore.Fault{
			"slow":    {Times: 1, Before: func() { time.Sleep(500 * time.Millisecond) }},
			"failing": {Times: 40, Fail: downError(errDown)},
		} {
			bubble(t, fmt.Sprintf("the response for the %s is lost, and the cleanup is %s", row, name), func(t *testing.T) {
				r := newRig(t)
				cleanup.Ops = faultstore.Release
				cleanup.Name = map[string]string{"name": "job", "tick": r.tickRow()}[row]
				r.faults.Add(cleanup)
				loseResponse(r, cleanup.Name)
				assert.True(t, startHourly(t, r.client(Config{})))
				assert.Greater(t, r.faults.Hits(), 1)
			})
		}
	}

	for name, cleanup := range map[string]faultstore.Fault{
		"hanging": {Times: 3, HangBefore: true},
		"failing": {Times: 10, Fail: downError(errDown)},
	} {
		bubble(t, "the tick is given back because the name was lost, and the cleanup is "+name, func(t *testing.T) {
			r := newRig(t)
			cleanup.Ops = faultstore.Release
			cleanup.Name = r.tickRow()
			r.faults.Add(cleanup)
			r.afterGrant(r.tickRow(), func() {
				_, _ = r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: r.owner("job")}})
				time.Sleep(2 * time.Second) // a renewal finds the loss
			})
			assert.True(t, startHourly(t, r.client(Config{Renew: time.Second})))
			assert.Greater(t, r.faults.Hits(), 1)
		})
	}

	for _, pause := range []time.Duration{0, 10 * time.Second} {
		bubble(t, fmt.Sprint("the row is left by an earlier call, ", pause, " ago"), func(t *testing.T) {
			r := newRig(t)
			c := r.client(Config{})
			loseResponse(r, r.tickRow())
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.tickRow(), Fail: downError(errDown)})
			_, err := c.TryLock(t.Context(), "job", WithSchedule(everyHour))
			require.ErrorIs(t, err, ErrUnavailable)

			time.Sleep(pause)
			time.AfterFunc(time.Second, r.faults.Clear)
			assert.True(t, startHourly(t, c))
		})
	}
}

func TestEarlyStartWaitsForItsTick(t *testing.T) {
	for _, c := range []struct {
		schedule multiplesOf
		early    time.Duration
		waits    bool
	}{
		{everyHour, time.Minute, true},
		{everyHour, time.Minute + time.Millisecond, false},
		{multiplesOf(time.Minute), 15 * time.Second, true},
		{multiplesOf(time.Minute), 16 * time.Second, false},
	} {
		bubble(t, fmt.Sprint(c.early, " before a tick of ", time.Duration(c.schedule)), func(t *testing.T) {
			r := newRig(t)
			r.sleepUntil(time.Duration(c.schedule) - c.early)
			wantTick, wantBegin := r.start, time.Now()
			if c.waits {
				wantTick = c.schedule.Next(r.start)
				wantBegin = wantTick
			}

			g := mustLock(t, r.client(Config{}), "job", WithSchedule(c.schedule))
			defer g.Unlock()
			tick, _ := TickFromContext(g.Context())
			assert.WithinDuration(t, wantTick, tick, 0)
			assert.WithinDuration(t, wantBegin, time.Now(), 0)
		})
	}

	bubble(t, "the context and Close end the wait", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.sleepUntil(59 * time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock(ctx, "job", WithSchedule(everyHour))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = c.Lock(t.Context(), "job", WithSchedule(everyHour), WithParent(ctx))
		require.ErrorIs(t, err, context.DeadlineExceeded)

		time.AfterFunc(time.Second, func() { _ = c.Close(t.Context()) })
		_, err = c.Lock(t.Context(), "job", WithSchedule(everyHour))
		require.ErrorIs(t, err, ErrClosed)
		assert.Equal(t, 59*time.Minute+2*time.Second, r.at())
	})
}

func TestTickNamesItsRun(t *testing.T) {
	bubble(t, "a nested call fails", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour))
		other := r.client(Config{})
		_, err := other.OncePerTick(g.Context(), "job", everyHour, works(0, nil))
		assert.ErrorIs(t, err, ErrNested)
		_, err = other.OncePerTick(t.Context(), "job", everyHour, works(0, nil), WithParent(g.Context()))
		assert.ErrorIs(t, err, ErrNested)

		require.NoError(t, g.Unlock())
		_, err = other.OncePerTick(context.WithoutCancel(g.Context()), "job", everyHour, works(0, nil))
		assert.NoError(t, err)
	})

	for name, opt := range map[string]Option{"recorded": nil, "unrecorded": WithHistory(0)} {
		bubble(t, "a crash is reported after a TTL, and is not retried: "+name, func(t *testing.T) {
			r := newRig(t)
			dying := &crashing{Store: r.mem}
			mustLock(t, r.on(dying, Config{}), "job", WithSchedule(everyHour), WithReopenOnFailure(), opt)
			synctest.Wait()
			dying.crashed.Store(true)

			c := r.healthy(Config{})
			r.sleepUntil(29 * time.Second)
			assert.False(t, startHourly(t, c))
			r.sleepUntil(30 * time.Second)
			reportedSkip(t, c, "probably crashed")
			require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithWait(0)))
			r.sleepUntil(time.Hour)
			assert.True(t, startHourly(t, c))
		})
	}

	bubble(t, "the history still knows the last tick when its row is gone", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		require.True(t, startHourly(t, c))
		r.sleepUntil(time.Hour)
		require.True(t, startHourly(t, c))
		want := jobs.TakenTick{At: time.Now().UTC(), Run: history(t, c, "job")[0].Owner}

		r.sleepUntil(48 * time.Hour)
		require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(time.Hour)))
		require.Zero(t, r.live(t, store.Records+"job @"))
		last, found, err := jobs.LastTick(t.Context(), r.mem, "job")
		require.NoError(t, err)
		assert.True(t, found)
		assert.Equal(t, want, last)
	})

	bubble(t, "a run with a longer TTL has not crashed", func(t *testing.T) {
		r := newRig(t)
		defer mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithTTL(10*time.Minute)).Unlock()
		r.sleepUntil(45 * time.Second)
		assert.False(t, startHourly(t, r.client(Config{})))
	})

	bubble(t, "nor has a run that could not finish the tick's row", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.tickRow(), Fail: downError(errDown)})
		require.True(t, startHourly(t, r.client(Config{})))
		assert.Zero(t, r.live(t, "job"), "the name is released all the same")
		r.sleepUntil(10 * time.Minute)
		assert.False(t, startHourly(t, r.healthy(Config{})))
	})
}

// failureTracer also notes the failed attempts.
type failureTracer struct{ *recordingTracer }

func (tr failureTracer) StandbyStart(ctx context.Context, _ string) context.Context { return ctx }
func (tr failureTracer) AttemptFailed(e Event)                                      { tr.note("AttemptFailed", e.Name) }

func TestOnlyTheLockOfTheJobIsVisible(t *testing.T) {
	bubble(t, "hooks and List", func(t *testing.T) {
		r := newRig(t)
		var events []string
		note := func(kind string) func(Event) {
			return func(e Event) { events = append(events, kind+" "+e.Name) }
		}
		c := r.client(Config{Hooks: Hooks{
			Acquired: note("acquired"), Renewed: note("renewed"), Released: note("released"), Refused: note("refused"),
		}})
		_, err := c.OncePerTick(t.Context(), "job", everyHour, func(context.Context) error {
			time.Sleep(12 * time.Second)
			assert.Equal(t, 1, r.live(t, ""))
			return nil
		})
		require.NoError(t, err)
		require.False(t, startHourly(t, c))
		require.NoError(t, c.Close(t.Context()))
		assert.Equal(t, []string{"acquired job", "renewed job", "released job", "refused job"}, events)
		assert.Zero(t, r.live(t, ""))
	})

	bubble(t, "the log and the tracer, while the tick's row cannot be written", func(t *testing.T) {
		r := newRig(t)
		var log bytes.Buffer
		tracer := failureTracer{&recordingTracer{start: r.start}}
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		c := r.client(Config{Tracer: tracer, Logger: logger})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: r.tickRow(), Times: 1, HangBefore: true})
		require.True(t, startHourly(t, c))
		r.faults.Free()
		require.NoError(t, c.Close(t.Context()))

		assert.Contains(t, log.String(), `locks cannot be taken" name=job`)
		assert.NotContains(t, log.String(), " @ ")
		assert.Equal(t, []string{"AttemptFailed[job]"}, tracer.seen("AttemptFailed"))
		assert.Len(t, tracer.seen("Wait"), 2)
		assert.Len(t, tracer.seen("Hold"), 2, "the lock that was given back has no hold")
	})

	bubble(t, "Close", func(t *testing.T) {
		c := newRig(t).client(Config{})
		defer mustLock(t, c, "job", WithSchedule(everyHour)).Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.Close(ctx)
		require.ErrorContains(t, err, `"job" is still held`)
		assert.NotContains(t, err.Error(), " @ ")
	})

	bubble(t, "Close, if the work never stops", func(t *testing.T) {
		c := newRig(t).client(Config{})
		defer mustLock(t, c, "job", WithSchedule(everyHour)).Unlock()
		err := c.Close(t.Context())
		require.ErrorIs(t, err, ErrLost)
		assert.NotContains(t, err.Error(), " @ ")
	})

	bubble(t, "Close, if the tick's row cannot be released", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.tickRow(), Fail: downError(errDown)})
		require.True(t, startHourly(t, c))
		assert.ErrorContains(t, c.Close(t.Context()), `"job": the release is not confirmed`)
	})

	bubble(t, "the tick's renewals end when the job's lock is lost", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job", WithSchedule(everyHour))
		_, err := r.mem.Break(t.Context(), "job", g.Owner())
		require.NoError(t, err)
		lost := r.doneAt(g.Context())

		r.sleepUntil(10 * time.Minute)
		row, _ := r.row(r.tickRow())
		assert.LessOrEqual(t, row.Renewed.Sub(r.start), lost)
		assert.False(t, startHourly(t, r.client(Config{})), "the tick stays taken")
		require.NoError(t, c.Close(t.Context()))
		assert.Equal(t, 10*time.Minute, r.at())
	})

	bubble(t, "both releases share the time of one Unlock", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour))
		synctest.Wait()
		r.outageFor(time.Minute)
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		assert.LessOrEqual(t, r.at(), 5*time.Second)

		r.sleepUntil(3 * time.Minute)
		assert.True(t, store.IsFinished(r.owner(r.tickRow())), "the release is retried")
	})
}
