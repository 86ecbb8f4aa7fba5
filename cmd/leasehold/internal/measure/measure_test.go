package measure

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex/tune"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// lateStore executes an Acquire some time after it was sent, also if the caller has left by then, as servers do.
type lateStore struct{ *memory.Store }

func (s lateStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	var lease store.Lease
	var err error
	executed := make(chan struct{})
	time.AfterFunc(20*time.Millisecond, func() {
		lease, err = s.Store.Acquire(context.WithoutCancel(ctx), c)
		close(executed)
	})
	select {
	case <-executed:
		return lease, err
	case <-ctx.Done():
		return store.Lease{}, &store.UnavailableError{Unclear: true, Err: ctx.Err()}
	}
}

func TestBenchAbandonsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		m, err := Run(t.Context(), lateStore{st}, 4010*time.Millisecond, t.Logf)
		require.NoError(t, err)
		assert.InDelta(t, benchHandlers*50, m.locks, 1, "each caller gets a lock in 20 ms")
		time.Sleep(time.Second) // until late calls are executed
		for l := range st.List(t.Context(), "") {
			assert.Fail(t, "a lease is left", l.Name)
		}
	})
}

func TestAdviceNamesThePoolOfTheDriver(t *testing.T) {
	advice := tune.Advice{Connections: 60}
	assert.Contains(t, Report{Store: "postgresql://db/app", Advice: advice}.toPaste(), "poolConfig.MaxConns += 60")
	assert.Contains(t, Report{Store: "sqlserver://db", Advice: advice}.toPaste(), "SetMaxOpenConns by 60")
	assert.Contains(t, Report{Store: "postgres://db", Advice: advice}.toPaste(), "storeConfig.MaxConns = 60")
}

func TestAdviceKeepsTheDefaultConnectionLimit(t *testing.T) {
	advice, err := tune.Recommend(tune.Measured{Answer: 20 * time.Millisecond}, tune.Goals{})
	require.NoError(t, err)

	text := Report{Measurement: &Measurement{}, Store: "postgres://db", Advice: advice}.Text(0)
	assert.Regexp(t, `connections +default`, text)
	assert.NotContains(t, text, "MaxConns")
}

func TestCaveatNamesOnlyFiguresWithFewSamples(t *testing.T) {
	report := Report{Measurement: &Measurement{}}
	for range enoughSamples {
		report.add("renew", "", time.Millisecond)
	}
	assert.Empty(t, report.Caveat())

	report.add("acquire", "", time.Second)
	assert.Contains(t, report.Caveat(), ": acquire (1);")
}
