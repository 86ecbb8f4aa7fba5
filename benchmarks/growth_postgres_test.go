package benchmarks

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// TestGrowthOnPostgres holds locks on a real server, and compares the server's transaction rate with the prediction of
// [formula].
func TestGrowthOnPostgres(t *testing.T) {
	if !*growth {
		t.Skip("it needs minutes: -growth")
	}
	fmt.Println("| locks held | processes | transactions per second | formula |\n|---|---|---|---|")
	for _, size := range []struct{ processes, locks int }{{1, 5000}, {30, 3000}} {
		s := pgtest.Start(t, "autovacuum = off")
		transactions := func() float64 {
			text, err := s.Ask(t.Context(), "SELECT pg_current_xact_id()") // counts write transactions, including this one
			require.NoError(t, err)
			n, err := strconv.ParseFloat(text, 64)
			require.NoError(t, err)
			return n
		}
		var all errgroup.Group
		for p := range size.processes {
			st, err := postgres.Open(s.DSN(), postgres.Config{})
			require.NoError(t, err)
			t.Cleanup(func() { st.Close() })
			if p == 0 {
				require.NoError(t, st.EnsureSchema(t.Context()))
			}
			locks, err := mutex.New(st, mutex.Config{})
			require.NoError(t, err)
			all.Go(func() error {
				for i := range size.locks / size.processes {
					if _, err := locks.Lock(t.Context(), fmt.Sprint(p, "/", i), mutex.WithParent(t.Context())); err != nil {
						return err
					}
				}
				return nil
			})
		}
		require.NoError(t, all.Wait())
		time.Sleep(defaultRenew)
		before, began := transactions(), time.Now()
		time.Sleep(6 * defaultRenew)
		perSecond := (transactions() - before - 1) / time.Since(began).Seconds()
		fmt.Printf("| %s | %d | %s | %s |\n", chart.Number(float64(size.locks)), size.processes, chart.Number(perSecond), chart.Number(formula(size.processes, size.locks)))
		assert.Positive(t, perSecond)
	}
}
