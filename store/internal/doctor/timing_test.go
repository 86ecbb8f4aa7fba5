package doctor_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/doctor"
	"github.com/aaravsoft/leasehold/store/memory"
)

const roundTrip = 20 * time.Millisecond

// distant is a store that applies a write at once, and loses the response if the caller leaves before it arrives.
type distant struct{ flawed }

func respond(ctx context.Context, l store.Lease, err error) (store.Lease, error) {
	if !backoff.Sleep(ctx, roundTrip) {
		return store.Lease{}, &store.UnavailableError{Unclear: true, Err: ctx.Err()}
	}
	return l, err
}

func (d distant) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	l, err := d.Store.Acquire(ctx, c)
	return respond(ctx, l, err)
}

func (d distant) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	l, err := d.Store.Finish(ctx, c, hold)
	return respond(ctx, l, err)
}

func (d distant) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	l, err := d.Store.Break(ctx, name, owner)
	return respond(ctx, l, err)
}

func targetOf(st doctor.Store) doctor.Target {
	return doctor.Target{
		Store: st,
		InTx:  func(_ context.Context, f func(any) error) error { return f(nil) },
	}
}

// The deadlines grow in such small steps that each write of the trial is interrupted once.
func TestTrialLeavesMostOfAnyDeadlineAndNoRow(t *testing.T) {
	finished := false
	for limit := 3 * roundTrip; !finished && !t.Failed(); limit += 2 * roundTrip {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			target := targetOf(distant{flawed{Store: memory.New()}})
			target.Summary = func() store.Finding { return store.Finding{Check: "summary"} }
			target.Began = time.Now()
			time.Sleep(limit / 8) // the checks that only read

			found := target.Run(ctx)

			assert.Less(t, time.Since(target.Began), limit/2)
			for _, f := range found {
				assert.False(t, f.Problem, "%v: %+v", limit, f)
			}
			for row, err := range target.Store.List(t.Context(), "") {
				assert.Fail(t, "a row is left", "%v: %+v, %v", limit, row, err)
			}

			last := found[len(found)-1]
			finished = last.Check == "summary"
			if finished {
				assert.Equal(t, "break", found[len(found)-2].Check)
			} else {
				assert.Contains(t, last.Found, "locks are not proven")
			}
		})
	}
}

func TestTrialDoesNotBeginNearTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), roundTrip/2)
		defer cancel()
		target := targetOf(distant{flawed{Store: memory.New()}})
		target.Began = time.Now().Add(-time.Second)

		found := target.Run(ctx)

		require.Len(t, found, 1)
		assert.False(t, found[0].Problem)
		assert.Contains(t, found[0].Found, "locks are not proven")
	})
}

// replicated is a store whose replica shows a lease after a lag, and until then behaves as behind says.
type replicated struct {
	flawed
	lag    time.Duration
	behind func(context.Context) error
}

func (replicated) Replicas() int { return 1 }

func (r replicated) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	row, err := r.Get(ctx, leases[0].Name)
	if err != nil {
		return []time.Time{{}}, err
	}
	if time.Since(row.Renewed) < r.lag {
		return []time.Time{{}}, r.behind(ctx)
	}
	return []time.Time{leases[0].Expires}, nil
}

// target returns a target whose replica has the address "b".
func (r replicated) target() doctor.Target {
	target := targetOf(r)
	target.Behind = func(ctx context.Context, grant store.Lease) ([]string, error) {
		shown, err := r.Confirm(ctx, []store.Lease{grant})
		if err == nil && shown[0].IsZero() {
			return []string{"b"}, nil
		}
		return nil, err
	}
	return target
}

func lags(context.Context) error { return nil }

func TestTrialWaitsForReplicasAsLongAsAClient(t *testing.T) {
	fails := func(context.Context) error { return &store.UnavailableError{Err: errors.New("connection reset")} }
	hangs := func(ctx context.Context) error {
		<-ctx.Done()
		return &store.UnavailableError{Err: ctx.Err()}
	}

	for name, c := range map[string]struct {
		lag    time.Duration
		behind func(context.Context) error
		found  string
	}{
		"a short lag":        {950 * time.Millisecond, lags, "in time"},
		"a noticeable lag":   {1050 * time.Millisecond, lags, "lags by at least 1s on b"},
		"just in time":       {14 * time.Second, lags, "lags by at least 13.9s on b"},
		"just too late":      {16 * time.Second, lags, "not confirmed within 15.3s: replication lags by at least 15."},
		"fails for a moment": {time.Second, fails, "in time"},
		"fails for good":     {time.Hour, fails, "connection reset"},
		"hangs once":         {time.Second, hangs, "in time"},
		"hangs for good":     {time.Hour, hangs, "not confirmed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := replicated{flawed{Store: memory.New()}, c.lag, c.behind}
			f := st.target().Run(t.Context())[1]
			assert.Contains(t, f.Found, c.found, name)

			locks, err := mutex.New(st, mutex.Config{})
			require.NoError(t, err)
			defer locks.Close(t.Context())
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			err = locks.Do(ctx, "job", func(context.Context) error { return nil })
			assert.Equal(t, err != nil, f.Problem, "%s: %v", name, err)
		})
	}
}

func TestTrialThatRunsOutOfTimeStillReportsALag(t *testing.T) {
	for limit, checks := range map[time.Duration][]string{
		2 * time.Second:  {"grant", "locks"},
		10 * time.Second: {"grant", "replication", "locks"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()

			found := replicated{flawed{Store: memory.New()}, time.Hour, lags}.target().Run(ctx)

			require.Len(t, found, len(checks))
			for i, f := range found {
				assert.Equal(t, checks[i], f.Check)
				assert.Equal(t, f.Check == "replication", strings.HasSuffix(f.Found, " on b"), f)
				assert.False(t, f.Problem, f)
			}
		})
	}
}

// slowPrimary is a store whose grants begin late.
type slowPrimary struct {
	replicated
	delay time.Duration
}

func (s slowPrimary) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	time.Sleep(s.delay)
	return s.replicated.Acquire(ctx, c)
}

func TestTrialBlamesNoReplicaForASlowPrimary(t *testing.T) {
	for delay, found := range map[time.Duration]string{
		5 * time.Second:  "all replicas confirm a grant in time",
		15 * time.Second: "granted in 15s, but not confirmed within 15.3s: too little time was left",
		16 * time.Second: "granted in 16s, but not confirmed within 15.3s: too little time was left",
	} {
		synctest.Test(t, func(t *testing.T) {
			st := replicated{flawed{Store: memory.New()}, 500 * time.Millisecond, lags}
			target := st.target()
			target.Store = slowPrimary{st, delay}

			f := target.Run(t.Context())[1]

			assert.Contains(t, f.Found, found)
			assert.Equal(t, delay >= 15*time.Second, f.Problem)
			assert.NotContains(t, f.Remedy, "each replica")
		})
	}
}

// The first check fails, and the timeout interrupts the last one.
func TestTrialBlamesNoReplicaForAPassingError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		behind := func(ctx context.Context) error {
			if time.Since(began) == 0 || !backoff.Sleep(ctx, 2*time.Second) {
				return &store.UnavailableError{Err: errors.New("replica a: connection reset")}
			}
			return nil
		}

		f := replicated{flawed{Store: memory.New()}, time.Hour, behind}.target().Run(t.Context())[1]

		assert.Regexp(t, `within 15.3s: replication lags by at least \S+ on b$`, f.Found)
	})
}

// stuck is a store whose grants hang in their commit. Like the SQL stores, it does not cancel them.
type stuck struct{ flawed }

func (s stuck) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	_, _ = s.Store.Acquire(ctx, c)
	time.Sleep(limits.Silence)
	return store.Lease{}, &store.UnavailableError{Unclear: true, Err: errors.New("no response")}
}

func TestTrialLeavesTimeIfCommitsHang(t *testing.T) {
	for _, c := range []struct {
		limit   time.Duration
		most    time.Duration
		problem bool
	}{
		{2 * time.Second, 1800 * time.Millisecond, false},
		{5 * time.Second, 3 * time.Second, false},
		{15 * time.Second, 7500 * time.Millisecond, true},
		{5 * time.Minute, time.Minute, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.limit)
			defer cancel()
			began := time.Now()
			st := stuck{flawed{Store: memory.New()}}

			found := targetOf(st).Run(ctx)

			assert.LessOrEqual(t, time.Since(began), c.most, c.limit)
			require.Len(t, found, 1)
			assert.Equal(t, c.problem, found[0].Problem, c.limit)
			if !c.problem {
				assert.Contains(t, found[0].Found, "locks are not proven")
			}

			time.Sleep(limits.Silence)
			for row, err := range st.List(t.Context(), "") {
				assert.Fail(t, "a row is left", "%v: %+v, %v", c.limit, row, err)
			}
		})
	}
}
