package scenario_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// history returns the runs of a job after all clients have finished their pending writes.
func history(t *testing.T, c *Client, name string) []Run {
	t.Helper()
	synctest.Wait()
	runs, err := c.History(t.Context(), name)
	require.NoError(t, err)
	return runs
}

func told(runs []Run) (lines []string) {
	for _, r := range runs {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(r.Outcome, " ", r.Took, " ", r.Detail)))
	}
	return lines
}

// live counts the live rows with a prefix.
func (r *rig) live(t *testing.T, prefix string) (n int) {
	synctest.Wait()
	for row, err := range r.mem.List(t.Context(), prefix) {
		require.NoError(t, err)
		if row.Left > 0 {
			n++
		}
	}
	return n
}

// badRecords is a store in which a test decides what happens to records.
type badRecords struct {
	*memory.Store
	write func(context.Context) error
}

func (s badRecords) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if c.Record {
		if err := s.write(ctx); err != nil {
			return store.Lease{}, err
		}
	}
	return s.Store.Acquire(ctx, c)
}

type panicking struct{}

func (panicking) Error() string { panic("oh") }

func TestHistoryTellsOutcomesApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c, reader := r.client(three()), r.healthy(three())
		run := func(fn func(context.Context) error) {
			ran, _ := c.Once(t.Context(), "job", time.Minute, fn, WithMaxHold(20*time.Second))
			require.True(t, ran)
			time.Sleep(time.Minute)
		}
		run(works(time.Second, nil))
		run(works(2*time.Second, errors.New("disk full")))
		run(works(time.Hour, nil))
		run(func(ctx context.Context) error {
			_, err := r.mem.Break(ctx, "job", r.owner("job"))
			return err // before the next renewal, so only the release finds the loss
		})
		assert.Panics(t, func() { run(func(context.Context) error { panic("oh") }) })
		time.Sleep(time.Minute)

		var dead atomic.Bool
		dying := badRecords{r.mem, func(context.Context) error {
			if dead.Load() {
				return &MisconfiguredError{Remedy: "the process is dead"}
			}
			return nil
		}}
		victim := r.on(dying, three())
		mustLock(t, victim, "job", WithMinHold(time.Hour))
		time.Sleep(10 * time.Second)
		assert.Equal(t, "running 10s", told(history(t, reader, "job"))[0])
		dead.Store(true)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.Error(t, victim.Close(ended))
		time.Sleep(4 * time.Second) // its row stays for an hour

		runs := history(t, reader, "job")
		assert.Equal(t, []string{
			"unfinished 0s", "failed 0s the work has panicked, or ended its goroutine", "lost 0s broken", "stopped 20s", "failed 2s disk full", "succeeded 1s",
		}, told(runs))
		assert.True(t, r.start.Equal(runs[5].Began))
		assert.Equal(t, 1, r.live(t, ""), "records are no locks")

		time.Sleep(time.Hour)
		require.True(t, once(t, reader))
		assert.Equal(t, []string{"succeeded 0s", "unfinished 0s"}, told(history(t, reader, "job"))[:2], "also after a later run")
	})
}

func TestHistoryHasTheTickOfEachRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(Config{})
		r.sleepUntil(20 * time.Minute)
		require.True(t, startHourly(t, c))
		r.sleepUntil(40 * time.Minute)
		require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(time.Hour)))

		runs := history(t, c, "job")
		require.Len(t, runs, 2)
		assert.Zero(t, runs[0].Tick)
		assert.WithinDuration(t, r.start, runs[1].Tick, 0)
	})
}

func TestHistoryIsBounded(t *testing.T) {
	bubble(t, "ten runs and the last success, until the job has not run for 35 days", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for i := range 30 {
			err := fmt.Errorf("run %d", i)
			if i < 3 {
				err = nil
			}
			_, _ = c.Once(t.Context(), "job", time.Hour, works(time.Duration(i), err))
			time.Sleep(7 * 24 * time.Hour)
		}
		runs := history(t, c, "job")
		require.Len(t, runs, 11)
		assert.Equal(t, []string{"run 29", "run 20"}, []string{runs[0].Detail, runs[9].Detail})
		assert.Equal(t, Succeeded, runs[10].Outcome)
		assert.Equal(t, 11, r.live(t, store.Records))
		time.Sleep(28 * 24 * time.Hour)
		assert.Empty(t, history(t, c, "job"))
		assert.Zero(t, r.live(t, store.Records))
	})

	bubble(t, "a quarterly job asks for longer", func(t *testing.T) {
		c := newRig(t).client(three())
		require.ErrorIs(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(401*24*time.Hour)), ErrInvalid)
		require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(100*24*time.Hour)))
		time.Sleep(99 * 24 * time.Hour)
		assert.Equal(t, []string{"succeeded 0s"}, told(history(t, c, "job")))
	})

	bubble(t, "names and errors of any length", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		causes := map[string]error{
			strings.Repeat("日", 199) + "a": errors.New("begin\x00\xff" + strings.Repeat("\x1b😀", 9999)),
			strings.Repeat("日", 199) + "b": panicking{}, strings.Repeat(`"`, 200): errors.New("quotes"), "job": errors.New("x"), "job #2": errors.New("y"),
		}
		for name, cause := range causes {
			g := mustLock(t, c, name, WithHistory(time.Hour))
			g.Fail(cause)
			require.NoError(t, g.Unlock())
		}
		for name, cause := range causes {
			runs := history(t, r.client(three()), name)
			require.Len(t, runs, 1)
			assert.Equal(t, Failed, runs[0].Outcome)
			assert.Equal(t, fmt.Sprint(cause)[0], runs[0].Detail[0])
		}
	})

	bubble(t, "only jobs are recorded, and only the first thousand unless they ask", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, c.Do(t.Context(), "plain", works(0, nil)))
		require.NoError(t, c.Do(t.Context(), "forgetful", works(0, nil), WithMinHold(time.Hour), WithHistory(0)))
		require.Zero(t, r.live(t, store.Records))
		for i := range jobs.MaxJobs {
			require.NoError(t, c.Do(t.Context(), fmt.Sprint(i), works(time.Second, nil), WithMinHold(time.Second)))
		}
		for name, opt := range map[string]Option{"7": nil, "beyond": nil, "asks": WithHistory(time.Hour)} {
			require.NoError(t, c.Do(t.Context(), name, works(0, nil), WithMinHold(time.Hour), opt))
			assert.Equal(t, name != "beyond", slices.Contains(told(history(t, c, name)), "succeeded 0s"), name)
		}
	})
}

func TestFailingRecordsDelayAJobOnlyBriefly(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"they fail":  func(context.Context) error { return downError(errors.New("refused")) },
		"they hang":  func(ctx context.Context) error { <-ctx.Done(); return downError(ctx.Err()) },
		"they panic": func(context.Context) error { panic("oh") },
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.on(badRecords{r.mem, func(ctx context.Context) error {
				if r.at() < time.Minute {
					return fail(ctx)
				}
				return nil
			}}, three())
			require.True(t, once(t, c))
			assert.Equal(t, 2700*time.Millisecond, r.at(), "as long as an Unlock may take with this TTL")
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, c, "job")), "the client knows its own runs at once")
			assert.Empty(t, history(t, r.client(three()), "job"))
			time.Sleep(3 * time.Minute)
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, r.client(three()), "job")))
		})
	}
}

// cutAtCommit is a database whose connection breaks during each commit.
type cutAtCommit struct{ driver.Conn }

func (c cutAtCommit) Connect(context.Context) (driver.Conn, error)                 { return c, nil }
func (c cutAtCommit) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) { return c, nil }
func (cutAtCommit) Driver() driver.Driver                                          { return nil }
func (cutAtCommit) Commit() error                                                  { return errors.New("reset") }
func (cutAtCommit) Ping(context.Context) error                                     { return errors.New("reset") }
func (cutAtCommit) Rollback() error                                                { return nil }
func (cutAtCommit) Close() error                                                   { return nil }

// trusting is a store that lets every transaction commit.
type trusting struct{ *memory.Store }

func (trusting) Fence(context.Context, any, store.Lease) error { return nil }

func TestCommitWithAnUnknownOutcomeIsNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), sql.OpenDB(cutAtCommit{})
		defer db.Close()
		c := r.on(trusting{r.mem}, three())
		err := c.DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error { return nil }, WithMinHold(time.Minute), WithReopenOnFailure())
		require.ErrorIs(t, err, ErrUnclear)
		assert.Equal(t, []string{"failed 0s store unavailable: commit: reset (outcome unknown)"}, told(history(t, c, "job")))
		assert.False(t, once(t, c), "the transaction may have committed, so the name stays locked")
	})
}

func TestJobOfSeveralNamesSucceedsInAnyOrderOfUnlocks(t *testing.T) {
	bubble(t, "the first name first", func(t *testing.T) {
		c := newRig(t).client(Config{})
		all, err := c.LockAll(t.Context(), []string{"a", "b", "c"}, WithMinHold(time.Minute))
		require.NoError(t, err)
		for _, g := range all {
			require.NoError(t, g.Unlock())
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, c, g.Name())), g.Name())
		}
	})
}
