package mssql_test

import (
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// The cases of this file depend on lock hints, which the simulator implements from Microsoft's documentation. So they are
// also part of TestRealServer.

func TestRenewalsMeetAFence(t *testing.T) {
	t.Parallel()
	underEachIsolation(t, renewalsMeetAFence)
}

func TestFrozenFenceIsReported(t *testing.T) {
	t.Parallel()
	underEachIsolation(t, frozenFenceIsReported)
}

// underEachIsolation runs a case on the simulator, both with and without READ_COMMITTED_SNAPSHOT.
func underEachIsolation(t *testing.T, run func(*testing.T, *mssql.Store, *sql.DB)) {
	for name, rcsi := range isolations {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			sim.Node.SetRCSI(rcsi)
			run(t, ready(t, sim), database(t, sim))
		})
	}
}

func (r realServer) testRenewalsMeetAFence(t *testing.T) {
	if r.babelfish {
		t.Skip("Babelfish ignores READPAST, so the batch keeps its rows while it waits, and deadlocks with the fence")
	}
	renewalsMeetAFence(t, onNewTable(t, r.db, r.dsn, mssql.Config{}), r.db)
}

func (r realServer) testFrozenFence(t *testing.T) {
	if r.babelfish {
		t.Skip("Babelfish ignores READPAST and UPDLOCK, and has no sys.dm_tran_locks")
	}
	frozenFenceIsReported(t, onNewTable(t, r.db, r.dsn, mssql.Config{}), r.db)
}

// renewalsMeetAFence fences a LockAll of two orders and then the outer lock of their customer, as DoTx does. Between the
// two steps, a batch renews all three rows, beginning with the customer. If the batch kept that row while it waited for
// the orders, it would deadlock with the transaction.
func renewalsMeetAFence(t *testing.T, s *mssql.Store, db *sql.DB) {
	var claims []store.Claim
	var grants []store.Lease
	for _, name := range []string{"customer", "order/1", "order/2"} {
		c := claim(name, time.Minute)
		grants = append(grants, grant(t, s, c))
		c.TTL = 90 * time.Second // A renewal with this TTL waits for seconds, and visibly extends its row.
		claims = append(claims, c)
	}
	customer, orders := grants[0], grants[1:]

	tx := begin(t, db, sql.LevelReadCommitted)
	defer tx.Rollback()
	require.NoError(t, dialect.Of(s).FenceAll(t.Context(), tx, orders))

	var results []store.Result
	var renewErr error
	var batch sync.WaitGroup
	defer batch.Wait()
	batch.Go(func() { results, renewErr = s.Renew(t.Context(), claims) })

	// NOLOCK shows that the batch has reached the customer's row, whether or not it has committed.
	readExpiry := "SELECT ExpiresAtUtc FROM " + mssql.TableOf(s) + " WITH (NOLOCK) WHERE LeaseName = @p1"
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var expires time.Time
		require.NoError(c, db.QueryRowContext(t.Context(), readExpiry, customer.Name).Scan(&expires))
		assert.Greater(c, expires, customer.Expires)
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, s.Fence(t.Context(), tx, customer))

	// The transaction outlasts the batch, so the results prove that the two have met.
	batch.Wait()
	require.NoError(t, tx.Commit())
	require.NoError(t, renewErr)
	assert.NoError(t, results[0].Err, "the batch has committed the customer's row without waiting for the orders")
	for _, order := range results[1:] {
		assert.True(t, contended(order.Err), "the row of an order was fenced: %v", order.Err)
	}

	renewAndRelease(t, s, claims...)
}

// frozenFenceIsReported leaves a transaction open after the fence of an expired lease. The calls behind the subcommands
// run, show and doctor must all say how to end that transaction.
func frozenFenceIsReported(t *testing.T, s *mssql.Store, db *sql.DB) {
	mssql.StopSweeps(s) // A sweep could delete the expired row before it is fenced.
	lease := grant(t, s, claim("job", time.Minute))
	grant(t, s, claim("other", time.Minute))
	exec(t, db, "UPDATE "+mssql.TableOf(s)+" SET ExpiresAtUtc = AcquiredAtUtc")

	tx := begin(t, db, sql.LevelReadCommitted)
	defer tx.Rollback()
	require.NoError(t, s.Fence(t.Context(), tx, lease))
	var session int
	require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT @@SPID").Scan(&session))
	const blocked = `"job" is blocked by an open transaction`
	kill := fmt.Sprintf(`\bKILL %d\b`, session)

	_, acquireErr := s.Acquire(t.Context(), claim("job", 10*time.Second))
	for call, err := range map[string]error{"Acquire": acquireErr, "CheckBlocked": s.CheckBlocked(t.Context(), "job")} {
		require.ErrorIs(t, err, store.ErrUnavailable, call)
		assert.ErrorContains(t, err, blocked, call)
		assert.Regexp(t, kill, err.Error(), call)
	}

	finding := findings(t, s)["transactions"]
	assert.True(t, finding.Problem)
	assert.Contains(t, finding.Found, blocked)
	assert.Regexp(t, kill, finding.Remedy)
	assert.NoError(t, s.CheckBlocked(t.Context(), "other"), "that lease has only expired")

	require.NoError(t, tx.Rollback())
	assert.NoError(t, s.CheckBlocked(t.Context(), "job"))
	assert.False(t, findings(t, s)["transactions"].Problem)
	grant(t, s, claim("job", time.Minute))
}
