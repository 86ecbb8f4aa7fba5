package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestWorkThatWasCutShortIsNoSuccess(t *testing.T) {
	for want, cut := range map[string]func(*Client, context.CancelFunc){
		"stopped 1s context canceled":     func(_ *Client, cancel context.CancelFunc) { cancel() },
		"stopped 1s " + ErrClosed.Error(): func(c *Client, _ context.CancelFunc) { _ = c.Close(context.Background()) },
		"succeeded 2s":                    func(*Client, context.CancelFunc) {},
	} {
		for _, kind := range []string{"Do", "Write"} {
			bubble(t, kind+" "+want, func(t *testing.T) {
				r := newRig(t)
				c := r.client(three())
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, func() { cut(c, cancel) })
				if kind == "Do" {
					require.NoError(t, c.Do(ctx, "job", works(2*time.Second, nil), WithMinHold(time.Minute)))
				} else {
					require.NoError(t, c.RWLock("job", 2).Write(ctx, works(2*time.Second, nil), WithMinHold(time.Minute)))
				}
				cancel()
				assert.Equal(t, []string{want}, told(history(t, r.client(three()), "job")))
			})
		}
	}
}

func TestOutcomeIsStoredWhenTheCallReturns(t *testing.T) {
	job := WithMinHold(time.Minute)
	for name, c := range map[string]struct {
		call func(*rig, *Client) error
		want string
	}{
		"Do": {func(_ *rig, c *Client) error { return c.Do(context.Background(), "job", works(0, nil), job) }, `"succeeded"`},
		"Write": {func(_ *rig, c *Client) error {
			return c.RWLock("job", 2).Write(context.Background(), works(0, nil), job)
		}, `"succeeded"`},
		"a failure": {func(_ *rig, c *Client) error {
			return c.Do(context.Background(), "job", works(time.Second, assert.AnError), job)
		}, `"failed"`},
		"LockAll": {func(_ *rig, c *Client) error {
			all, _ := c.LockAll(context.Background(), []string{"a", "job"}, job)
			return all.Unlock()
		}, `"succeeded"`},
		"a loss": {func(r *rig, c *Client) error {
			return c.Do(context.Background(), "job", func(ctx context.Context) error {
				_, _ = r.mem.Break(ctx, "job", r.owner("job"))
				return works(time.Minute, nil)(ctx)
			}, job)
		}, `"lost"`},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			_ = c.call(r, r.on(badRecords{r.mem, func(context.Context) error { time.Sleep(200 * time.Millisecond); return nil }}, three()))
			var stored []string
			for row := range r.mem.List(t.Context(), store.Records+"job") {
				stored = append(stored, row.Metadata)
			}
			require.Len(t, stored, 1)
			assert.Contains(t, stored[0], c.want)
		})
	}

	bubble(t, "the lock is free during the wait, and the context of Unlock ends it", func(t *testing.T) {
		r := newRig(t)
		c := r.on(badRecords{r.mem, func(ctx context.Context) error { <-ctx.Done(); return downError(ctx.Err()) }}, three())
		g := mustLock(t, c, "job", WithHistory(time.Hour))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Millisecond, func() { assert.NoError(t, c.Do(ctx, "job", works(0, nil), WithWait(0))) })
		require.NoError(t, g.UnlockContext(ctx))
		assert.Equal(t, time.Second, r.at())
	})
}

func TestRecordOnlyMovesForward(t *testing.T) {
	isRun := func(c store.Claim) bool { return strings.HasPrefix(c.Name, store.Records+"job") }
	for name, mishap := range mishaps {
		for nth := range int32(3) {
			for _, want := range []string{"succeeded 1s", "lost 1s broken"} {
				bubble(t, fmt.Sprint(want, " ", name, " ", nth+1), func(t *testing.T) {
					r := newRig(t)
					_, _ = r.on(r.failing(nth+1, isRun, mishap), Config{}).Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
						if time.Sleep(time.Second); want != "succeeded 1s" {
							_, _ = r.mem.Break(ctx, "job", r.owner("job")) // only the release finds it
						}
						return nil
					})
					time.Sleep(2 * time.Minute)
					assert.Equal(t, []string{want}, told(history(t, r.healthy(three()), "job")))
				})
			}
		}
	}

	bubble(t, "a run has not succeeded before its release has returned", func(t *testing.T) {
		r := newRig(t)
		c := r.on(intercepted{r.mem, func(c store.Claim, apply func()) error {
			if c.Name == "job" && c.TTL > 0 && r.at() > 0 {
				time.Sleep(500 * time.Millisecond)
			}
			apply()
			return nil
		}}, Config{})
		g := mustLock(t, c, "job", WithHistory(time.Hour))
		time.Sleep(time.Second)
		go func() { assert.NoError(t, g.Unlock()) }()
		assert.Equal(t, []string{"running 1s"}, told(history(t, c, "job")))
		time.Sleep(time.Second)
		assert.Equal(t, []string{"succeeded 1s"}, told(history(t, c, "job")))
	})
}

func TestCloseWritesTheOutcomesOrReportsThem(t *testing.T) {
	const runs = 600 // more than one round
	runAll := func(t *testing.T, c *Client) {
		var all sync.WaitGroup
		for i := range runs {
			all.Go(func() {
				assert.NoError(t, c.Do(t.Context(), fmt.Sprint("job ", i), works(0, nil), WithMinHold(time.Hour)))
			})
		}
		all.Wait()
	}
	closeWithin := func(c *Client, d time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), d)
		defer cancel()
		return c.Close(ctx)
	}
	slow := func(context.Context) error { time.Sleep(time.Second); return nil }

	bubble(t, "they are sent together", func(t *testing.T) {
		r := newRig(t)
		c := r.on(badRecords{r.mem, slow}, three())
		runAll(t, c)
		require.NoError(t, closeWithin(c, 5*time.Second))
		succeeded := 0
		for row := range r.mem.List(t.Context(), store.Records) {
			succeeded += strings.Count(row.Metadata, string(Succeeded))
		}
		assert.Equal(t, runs, succeeded)
	})

	bubble(t, "its time is too short", func(t *testing.T) {
		r := newRig(t)
		c := r.on(badRecords{r.mem, func(context.Context) error { time.Sleep(5 * time.Second); return nil }}, three())
		runAll(t, c)
		assert.ErrorContains(t, closeWithin(c, time.Millisecond), "the history lacks the outcome of 600 run(s)")
	})

	bubble(t, "they were given up in an outage, which they have not made worse", func(t *testing.T) {
		r := newRig(t)
		var retries atomic.Int32
		c := r.on(badRecords{r.mem, func(context.Context) error {
			if r.at() > 0 { // at the start, the scheduler decides how many first attempts begin before one has failed
				retries.Add(1)
			}
			return downError(errors.New("refused"))
		}}, three())
		runAll(t, c)
		time.Sleep(time.Minute)
		assert.Less(t, retries.Load(), int32(110), "all records share one backoff, which averages 750 ms")
		time.Sleep(time.Hour)
		assert.Empty(t, history(t, c, "job 7"))
		assert.ErrorContains(t, closeWithin(c, time.Second), "the history lacks the outcome of 600 run(s)")
	})
}

func TestCredentialsAreNotStoredInTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		failure := errors.New(`Post "https://hooks.example/s3cret": open postgres://app:s3cret@db/x: refused`)
		_, err := c.Once(t.Context(), "job", time.Minute, works(0, failure))
		require.Equal(t, failure, err)
		assert.Equal(t, `Post "https://hooks.example": open postgres://xxxxx`, history(t, c, "job")[0].Detail)

		require.NoError(t, c.Pause(t.Context(), "other", time.Hour, "see https://wiki/42, and use app:s3cret@tcp(db)/x"))
		assert.Equal(t, "see https://wiki/42, and use app:xxxxx", history(t, c, "other")[0].Detail)

		for row := range r.mem.List(t.Context(), store.Records) {
			assert.NotContains(t, row.Metadata, "s3cret")
		}
	})
}

func TestPauseIsOverWhenItsRowIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, "why"))
		assert.Equal(t, []string{"paused 1h0m0s why"}, told(history(t, c, "job")))
		_, err := r.mem.Break(t.Context(), "job", r.owner("job"))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"paused 0s why"}, told(history(t, c, "job")))
		require.True(t, once(t, c))
		assert.Equal(t, []string{"succeeded 0s", "paused 1m0s why"}, told(history(t, c, "job")))
	})
}

// listsRecords is a store that does not follow the hidden-records rule, and lists records as locks.
type listsRecords struct{ *memory.Store }

func (s listsRecords) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		for _, from := range []string{"", store.Records} {
			for row, err := range s.Store.List(ctx, from) {
				if strings.HasPrefix(row.Name, prefix) && !yield(row, err) {
					return
				}
			}
		}
	}
}

// tenant is a wrapper that puts a prefix before each name that a run uses.
type tenant struct{ *memory.Store }

func (s tenant) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	c.Name = "t/" + c.Name
	return s.Store.Acquire(ctx, c)
}

func (s tenant) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	c.Name = "t/" + c.Name
	return s.Store.Finish(ctx, c, hold)
}

func (s tenant) Release(ctx context.Context, c []store.Claim) ([]store.Result, error) {
	return s.Store.Release(ctx, []store.Claim{{Name: "t/" + c[0].Name, Owner: c[0].Owner}})
}

func (s tenant) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return s.Store.List(ctx, "t/"+prefix)
}

// escaping is a wrapper after which the name of a record no longer contains [store.Records].
type escaping struct{ *memory.Store }

func (s escaping) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	c.Name = url.PathEscape(c.Name)
	return s.Store.Acquire(ctx, c)
}

func (s escaping) Release(ctx context.Context, c []store.Claim) ([]store.Result, error) {
	return s.Store.Release(ctx, []store.Claim{{Name: url.PathEscape(c[0].Name), Owner: c[0].Owner}})
}

func (s escaping) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return s.Store.List(ctx, url.PathEscape(prefix))
}

func (s escaping) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	c.Name = url.PathEscape(c.Name)
	return s.Store.Finish(ctx, c, hold)
}

func TestLongHistoryBehindAWrapperThatChangesNames(t *testing.T) {
	for name, wrap := range map[string]func(*memory.Store) store.Store{
		"a prefix": func(m *memory.Store) store.Store { return tenant{m} },
		"escapes":  func(m *memory.Store) store.Store { return escaping{m} },
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			locks := r.on(wrap(r.mem), Config{})
			require.True(t, startHourly(t, locks))
			require.NoError(t, locks.Do(t.Context(), "other", works(0, nil), WithHistory(400*24*time.Hour)))

			time.Sleep(store.MaxHold)
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, locks, "job")))
			assert.Equal(t, []string{"succeeded 0s"}, told(history(t, locks, "other")))
		})
	}
}

func TestDefaultHistoryOnStoresOfUsers(t *testing.T) {
	same := func(m *memory.Store) store.Store { return listsRecords{m} }
	allowing := func(allowed func(name string) bool) func(*memory.Store) store.Store {
		return func(m *memory.Store) store.Store {
			return intercepted{m, func(c store.Claim, apply func()) error {
				if !allowed(c.Name) {
					return errors.New("forbidden")
				}
				apply()
				return nil
			}}
		}
	}
	for name, c := range map[string]struct {
		wrap           func(*memory.Store) store.Store
		opt            Option
		listed, stored int
	}{
		"a store that lists them gets none": {same, nil, 1, 0},
		"unless the program asks":           {same, WithHistory(time.Hour), 2, 1},
		"a prefix does not reveal them":     {func(m *memory.Store) store.Store { return tenant{m} }, nil, 1, 1},
		"escaped names are read again":      {func(m *memory.Store) store.Store { return escaping{m} }, WithHistory(time.Hour), 2, 1},
		"also by default":                   {func(m *memory.Store) store.Store { return escaping{m} }, nil, 2, 1},
		"a wrapper may allow only its jobs": {allowing(func(name string) bool { return name == "job" || strings.HasPrefix(name, recordsOfJob) }), nil, 1, 1},
		"or only its locks":                 {allowing(func(name string) bool { return name == "job" }), nil, 1, 0},
		"a store may refuse their TTL": {func(m *memory.Store) store.Store {
			return intercepted{m, func(c store.Claim, apply func()) error {
				if c.TTL > 24*time.Hour {
					return fmt.Errorf("%w TTL", ErrInvalid)
				}
				apply()
				return nil
			}}
		}, nil, 1, 0},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			st := c.wrap(r.mem)
			locks := r.on(st, three())
			require.NoError(t, locks.Do(t.Context(), "job", works(0, nil), WithMinHold(time.Minute), c.opt))
			assert.Zero(t, r.at(), "the job does not wait for a record that cannot be written")
			require.NoError(t, locks.Close(t.Context()))
			listed := 0
			for range st.(store.Inspector).List(t.Context(), "") {
				listed++
			}
			assert.Equal(t, c.listed, listed)
			assert.Len(t, history(t, r.on(st, three()), "job"), c.stored)
		})
	}
}
