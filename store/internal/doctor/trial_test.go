package doctor_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/doctor"
	"github.com/aaravsoft/leasehold/store/memory"
)

// flawed is a store that reports no error, but gets one capability wrong. flaw is the name of that capability's check.
type flawed struct {
	*memory.Store
	flaw    string
	latency time.Duration
}

func (f flawed) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	time.Sleep(f.latency)
	row, _ := f.Store.Get(ctx, c.Name)
	switch {
	case f.flaw == "refusal", f.flaw == "handoff" && c.Predecessor != "":
		c.Predecessor = row.Owner
	case f.flaw == "waiting":
		c.Waited = time.Minute - c.Waited
	}
	l, err := f.Store.Acquire(ctx, c)
	switch {
	case f.flaw == "grant":
		l.Token = 0
	case f.flaw == "takeover" && row.Name != "":
		l.Token = 1
	}
	return l, err
}

func (f flawed) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if f.flaw == "renewal" && len(claims) > 1 {
		return []store.Result{{}, {}, {Err: store.ErrLost}}, nil
	}
	return f.Store.Renew(ctx, claims)
}

func (f flawed) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if f.flaw == "release" {
		return f.Store.Renew(ctx, claims)
	}
	return f.Store.Release(ctx, claims)
}

func (f flawed) Fence(ctx context.Context, _ any, grant store.Lease) error {
	row, err := f.Store.Get(ctx, grant.Name)
	if err != nil || f.flaw == "fence" {
		return err
	}
	return store.Lost(store.Claim{Name: grant.Name, Owner: grant.Owner}, row)
}

func (f flawed) fenceAll(ctx context.Context, tx any, grants []store.Lease) error {
	switch f.flaw {
	case "the fence skips its last row":
		grants = grants[:len(grants)-1]
	case "the fence finds no row":
		return dialect.ErrNotAll
	}

	for _, grant := range grants {
		if f.Fence(ctx, tx, grant) != nil {
			return dialect.ErrNotAll
		}
	}
	return nil
}

func (f flawed) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	if f.flaw == "minimum hold" {
		hold = 0
	}
	return f.Store.Finish(ctx, c, hold)
}

func (f flawed) Get(ctx context.Context, name string) (store.Lease, error) {
	if f.flaw == "listing" {
		return store.Lease{Name: name}, nil
	}
	return f.Store.Get(ctx, name)
}

func (f flawed) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if f.flaw == "bulk read" {
		return store.Survey{Free: names}, nil
	}
	return f.Store.Survey(ctx, names)
}

func (f flawed) Break(ctx context.Context, name, owner string) (store.Lease, error) {
	if f.flaw == "break" {
		return f.Store.Get(ctx, name)
	}
	return f.Store.Break(ctx, name, owner)
}

// run returns the findings by check.
func run(t *testing.T, st flawed) map[string]store.Finding {
	byCheck := map[string]store.Finding{}
	synctest.Test(t, func(t *testing.T) {
		st.Store = memory.New()
		target := doctor.Target{Store: st, InTx: func(_ context.Context, f func(any) error) error { return f(nil) }}
		target.FenceAll = st.fenceAll
		for _, f := range target.Run(t.Context()) {
			byCheck[f.Check] = f
		}
		for row, err := range st.List(t.Context(), "") {
			require.NoError(t, err)
			assert.NotEmpty(t, st.flaw, "a healthy store keeps no row")
			assert.Less(t, row.Left, 35*time.Second)
		}
	})
	return byCheck
}

func TestEveryStepNoticesAWrongResult(t *testing.T) {
	healthy := run(t, flawed{})
	require.Len(t, healthy, 12)
	for check, f := range healthy {
		assert.Empty(t, f.Remedy, "%+v", f)
		assert.True(t, run(t, flawed{flaw: check})[check].Problem, check)
	}
}

func TestFenceOfSeveralRowsIsTried(t *testing.T) {
	for _, flaw := range []string{"the fence skips its last row", "the fence finds no row"} {
		assert.True(t, run(t, flawed{flaw: flaw})["fence"].Problem, flaw)
	}
}

func TestSlowStoreIsNoProblem(t *testing.T) {
	found := run(t, flawed{latency: time.Second})
	for _, f := range found {
		assert.False(t, f.Problem, "%+v", f)
	}
	assert.Contains(t, found["waiting"].Found, "not proved")
}

func TestDeadlineOfTheCallerIsNoProblemOnceAGrantHasWorked(t *testing.T) {
	const latency = 100 * time.Millisecond
	last := func(latency, limit time.Duration, more ...doctor.Step) (f store.Finding) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			st := flawed{Store: memory.New(), latency: latency}
			found := doctor.Target{Store: st, InTx: func(_ context.Context, f func(any) error) error { return f(nil) }, More: more}.Run(ctx)
			f = found[len(found)-1]
		})
		return f
	}
	for limit := latency * 3 / 2; limit < 30*latency; limit += latency {
		f := last(latency, limit)
		require.False(t, f.Problem, "%v: %+v", limit, f)
		require.Contains(t, f.Found, "not proved")
	}
	assert.True(t, last(latency, latency/2).Problem, "not even a grant has worked")
	assert.True(t, last(0, time.Hour, doctor.Step{Try: func(ctx context.Context, _ *doctor.Scratch) error {
		<-ctx.Done()
		return &store.UnavailableError{Err: ctx.Err()}
	}}).Problem, "a step hangs")
	assert.False(t, last(0, 20*time.Second, doctor.Step{Try: func(ctx context.Context, _ *doctor.Scratch) error {
		<-ctx.Done()
		return &store.HeldError{}
	}}).Problem, "the deadline interrupts the write of a next-waiter row")
}
