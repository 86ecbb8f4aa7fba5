package mssql_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// waiter returns a claim for a held name. Its process has waited for this long.
func waiter(waited time.Duration) store.Claim {
	c := claim("job", time.Minute)
	c.Waits, c.Waited = true, waited
	return c
}

// refused returns the refusal of a claim for a held name.
func refused(t *testing.T, st *mssql.Store, c store.Claim) *store.HeldError {
	t.Helper()
	_, err := st.Acquire(t.Context(), c)
	return refusal(t, err)
}

func refusal(t *testing.T, err error) *store.HeldError {
	t.Helper()
	held, ok := errors.AsType[*store.HeldError](err)
	require.True(t, ok, "%v", err)
	return held
}

// TestNextWaiterRows checks the parts of the rules for fair waiting that storetest cannot check.
func TestNextWaiterRows(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) (*mssqlsim.Server, *mssql.Store) {
		t.Helper()
		sim := server(t)
		stopped := time.Now()
		sim.Node.SetClock(func() time.Time { return stopped })
		st := ready(t, sim)
		sweep := sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "@expired"}, Place: tds.AtReply})
		grant(t, st, claim("job", time.Hour))
		require.NoError(t, sweep.Reached(t.Context(), 1)) // reads the collation now, so that the counts below exclude that query
		return sim, st
	}

	t.Run("round trips", func(t *testing.T) {
		sim, st := start(t)
		trips := func(c store.Claim, next bool) int {
			return requests(sim, func() { assert.Equal(t, next, refused(t, st, c).Next) })
		}
		first := waiter(time.Second)
		assert.Equal(t, 2, trips(first, true))
		assert.Equal(t, 1, trips(first, true), "the claim has its next-waiter row already")
		assert.Equal(t, 2, trips(waiter(0), false))
		assert.Equal(t, 1, trips(claim("job", time.Minute), false), "the claim does not wait")
	})

	t.Run("an error with a next-waiter row does not change the refusal", func(t *testing.T) {
		for name, statement := range map[string]string{"taken": "AcquiredAtUtc = @p3", "inserted": "SELECT @name, @owner, @p3", "asked later": "SET RenewedAtUtc = CASE"} {
			for _, number := range []int32{1205, 1222, 2627, 229} {
				sim, st := start(t)
				if name == "asked later" {
					refused(t, st, waiter(time.Hour))
				}
				fault := sim.Node.Fail(engine.BeforeStatement, engine.Match{Contains: statement}, 1, sqlerr.New(number, "trouble").Ends(sqlerr.EndsBatch))
				held := refused(t, st, waiter(time.Second))
				assert.Equal(t, 1, fault.Hits(), name)
				assert.False(t, held.Next, name)
				assert.Positive(t, held.Again, name)
			}
		}
		sim, st := start(t)
		lost := sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "SELECT @name, @owner, @p3"}, Place: tds.AtReply, Effect: tds.Close(tds.RST), Times: 1})
		assert.Positive(t, refused(t, st, waiter(time.Second)).Again)
		assert.Equal(t, 1, lost.Count())
	})

	t.Run("a locked next-waiter row delays no claim", func(t *testing.T) {
		sim, st := start(t)
		refused(t, st, waiter(time.Second))
		tx, err := database(t, sim).BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), "UPDATE lease.Leases SET Metadata = @p1 WHERE LeaseName = @p2", "locked", store.Place("job"))
		require.NoError(t, err)
		refused(t, st, claim("job", time.Minute))
		assert.Positive(t, refused(t, st, waiter(0)).Again)
		require.NoError(t, tx.Rollback())
	})

	bubble(t, "two claims that start waiting at the same time", func(t *testing.T) {
		sim, st := start(t)
		gate := sim.Node.Gate(engine.BeforeStatement, engine.Match{Contains: "AcquiredAtUtc = @p3"})
		defer gate.Open()
		var responses [2]chan error
		for n := range responses {
			responses[n] = make(chan error, 1)
			go func() {
				_, err := st.Acquire(t.Context(), waiter(time.Duration(1+n)*time.Second))
				responses[n] <- err
			}()
			<-gate.Arrived()
			synctest.Wait()
		}
		// Both have seen no next waiter. They write in turn, because the primary key would reject one of two concurrent inserts.
		gate.Step()
		synctest.Wait()
		gate.Open()
		short, long := refusal(t, <-responses[0]), refusal(t, <-responses[1])
		assert.True(t, long.Next)
		assert.True(t, short.Next || short.Again > 0, "the refusal says when to ask again, unless the claim is next")
	})
}

// Two claims that read the next-waiter row at the same moment choose the same time for their polls. The later one must
// end up one step behind the other, however long the line is.
func TestSimultaneousClaimsPollOneStepApart(t *testing.T) {
	for name, test := range map[string]struct {
		held, pause time.Duration
		released    bool
	}{
		"a short hold":    {pause: limits.ShortestPause},
		"a longer hold":   {held: 400 * time.Millisecond, pause: 300 * time.Millisecond},
		"a reserved name": {released: true, pause: limits.ShortestPause},
	} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			st := ready(t, sim)
			other := ready(t, sim)
			holder := claim("job", time.Hour)
			grant(t, st, holder)
			time.Sleep(test.held)

			refused(t, st, waiter(time.Hour))
			if test.released {
				_, err := st.Release(t.Context(), []store.Claim{holder})
				require.NoError(t, err)
			}
			for range 20 {
				refused(t, st, waiter(0))
			}

			gate := sim.Node.Gate(engine.BeforeStatement, engine.Match{Contains: "SET RenewedAtUtc = CASE"})
			defer gate.Open()
			responses := make(chan error, 2)
			for _, sender := range []*mssql.Store{st, other} {
				go func() {
					_, err := sender.Acquire(t.Context(), waiter(0))
					responses <- err
				}()
				synctest.Wait()
			}

			gate.Step()
			first := refusal(t, <-responses)
			gate.Open()
			second := refusal(t, <-responses)
			assert.InDelta(t, limits.Step(test.pause), second.Again-first.Again, float64(time.Millisecond))
		})
	}
}
