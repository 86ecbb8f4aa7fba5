package mysql_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestTokenIsDrawnAfterTheWaitForTheRow(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	h.grant(s, "job")
	tx := h.lock("job")
	c := claim("job")
	c.Owner = h.ask("SELECT owner FROM leasehold_leases") // unlike an expired row, it cannot be swept
	var waited store.Lease
	outcome := later(func() (err error) {
		waited, err = s.Acquire(t.Context(), c)
		return err
	})
	h.awaitWaiters(1)
	_, meanwhile := h.grant(s, "other")
	require.NoError(t, tx.Commit())
	require.NoError(t, <-outcome)
	require.Greater(t, waited.Token, meanwhile.Token)
}

func TestRenewalDoesNotReviveARowThatExpiredWhileItWaited(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	held, _ := h.grant(s, "job")
	tx := h.lock("job")
	outcome := later(func() error { return one(s.Renew(t.Context(), []store.Claim{held})) })
	h.awaitWaiters(1)
	_, err := tx.ExecContext(t.Context(), "UPDATE leasehold_leases SET expires = UTC_TIMESTAMP(6) WHERE name = 'job'")
	require.NoError(t, err)
	require.NoError(t, tx.Commit())
	require.ErrorIs(t, <-outcome, store.ErrLost)
}

func TestWaitersForFencedRowsDelayNoOtherCall(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	var fenced []string
	for i := range 60 { // more than there are connections
		fenced = append(fenced, fmt.Sprint("fenced ", i))
		h.ask(fmt.Sprintf("INSERT INTO leasehold_leases VALUES ('fenced %d', 'paused/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL)", i))
	}
	tx := h.lock(fenced...)
	var outcomes []<-chan error
	for _, name := range fenced {
		outcomes = append(outcomes, later(func() error {
			_, err := s.Acquire(t.Context(), claim(name))
			return err
		}))
	}
	h.awaitWaiters(2)

	held, _ := h.grant(s, "fenced 1 has this neighbour")
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})))
	require.NoError(t, one(s.Release(t.Context(), []store.Claim{held})))
	require.ErrorIs(t, one(s.Renew(t.Context(), []store.Claim{claim("fenced 1")})), store.ErrLost, "the row of another owner is not awaited")
	require.ErrorIs(t, one(s.Release(t.Context(), []store.Claim{claim("fenced 1")})), store.ErrLost)

	require.NoError(t, tx.Commit())
	for _, outcome := range outcomes {
		require.NoError(t, <-outcome)
	}
}

func TestShortLeaseIsRenewedWithoutAWaitForOtherRows(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	short, _ := h.grant(s, "short")
	blocked, _ := h.grant(s, "blocked")
	short.TTL = 10 * time.Second
	h.lock("blocked")
	results, err := s.Renew(t.Context(), []store.Claim{blocked, short})
	require.NoError(t, err)
	requireBusy(t, results[0].Err)
	require.NotErrorIs(t, results[0].Err, store.ErrUnclear)
	require.NoError(t, results[1].Err)
}

func TestRenewalWaitsForOneRowAndThenRenewsAll(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	a, _ := h.grant(s, "a")
	b, _ := h.grant(s, "b")
	tx := h.lock("a", "b")
	var results []store.Result
	outcome := later(func() (err error) {
		results, err = s.Renew(t.Context(), []store.Claim{a, b})
		return err
	})
	h.awaitWaiters(1)
	require.NoError(t, tx.Commit())
	require.NoError(t, <-outcome)
	require.NoError(t, results[0].Err)
	require.NoError(t, results[1].Err)
}

// inBothForms runs a test with the batches for one claim, and with those for many. The store is unhurried.
func inBothForms(t *testing.T, test func(*testing.T, *home, *mysql.Store)) {
	t.Parallel()
	for form, prepare := range map[string]func(*mysql.Store){"one": func(*mysql.Store) {}, "many": (*mysql.Store).UseLists} {
		t.Run(form, func(t *testing.T) {
			h := newHome(t)
			s := h.unhurried()
			prepare(s)
			test(t, h, s)
		})
	}
}

// In a table with few rows, the server tends to choose a table scan.
func TestNoWriteWaitsForTheRowsBesideItsOwn(t *testing.T) { inBothForms(t, writeBesideLockedRows) }

func writeBesideLockedRows(t *testing.T, h *home, s *mysql.Store) {
	h.grant(s, "joa")
	h.grant(s, "joc")
	h.lock("joa", "joc")
	h.begin("INSERT INTO leasehold_leases_tokens VALUES (1, 0), (NULL, 0)")

	held, _ := h.grant(s, "job")
	_, err := s.Acquire(t.Context(), held)
	require.NoError(t, err)
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})))
	for _, name := range []string{"joa", "job"} {
		_, err = s.Acquire(t.Context(), claim(name))
		require.ErrorIs(t, err, store.ErrHeld)
	}
	for _, waited := range []time.Duration{time.Minute, time.Hour, time.Second} { // becomes next, replaces the next waiter, stays behind it
		waiter := claim("job")
		waiter.Waits, waiter.Waited = true, waited
		_, err = s.Acquire(t.Context(), waiter)
		require.ErrorIs(t, err, store.ErrHeld)
	}
	require.ErrorIs(t, one(s.Release(t.Context(), []store.Claim{claim("joa")})), store.ErrLost)
	_, err = s.Finish(t.Context(), held, time.Hour)
	require.NoError(t, err)
	_, err = s.Break(t.Context(), "job", store.FinishedOwner(held.Owner))
	require.NoError(t, err)
}

func TestLockedNextWaiterRowStopsNoGrantHandoffOrRelease(t *testing.T) {
	inBothForms(t, writeBesideALockedNextWaiterRow)
}

func writeBesideALockedNextWaiterRow(t *testing.T, h *home, s *mysql.Store) {
	waiter := claim("job")
	waiter.Waits, waiter.Waited = true, time.Minute
	h.ask(fmt.Sprintf("INSERT INTO leasehold_leases VALUES ('%s', '%s', '2020-01-01', '2020-01-01', '2020-01-02', NULL)", store.Place("job"), waiter.Owner))
	h.lock(store.Place("job"))
	_, err := s.Acquire(t.Context(), waiter)
	require.NoError(t, err)
	successor := claim("job")
	successor.Predecessor = waiter.Owner
	_, err = s.Acquire(t.Context(), successor)
	require.NoError(t, err)
	require.NoError(t, one(s.Release(t.Context(), []store.Claim{successor})))
}

func TestSweepDeletesExpiredRowsAndSkipsLockedOnes(t *testing.T) {
	h := newHome(t)
	h.ask(`INSERT INTO leasehold_leases WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 34)
		SELECT CONCAT(a.i, '.', b.i), 'gone/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL FROM n AS a, n AS b`)
	h.lock("0.0")
	h.grant(h.open(), "live")
	h.await("SELECT COUNT(*) <= 2 FROM leasehold_leases")
	require.Equal(t, "0.0\nlive", h.ask("SELECT name FROM leasehold_leases ORDER BY name"))
}

func TestBlockedNameShowsTheSession(t *testing.T) {
	h := newHome(t)
	_, address := h.user("")
	s, plain := h.open(), h.openAt(address, mysql.Config{})
	h.ask("INSERT INTO leasehold_leases VALUES ('job', 'paused/1', '2020-01-01', '2020-01-01', '2020-01-02', NULL)")
	require.NoError(t, s.CheckBlocked(t.Context(), "job"))
	var id int
	require.NoError(t, h.lock("job").QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id))

	checked := later(func() error { return plain.CheckBlocked(t.Context(), "job") })
	_, err := s.Acquire(t.Context(), claim("job"))
	requireBusy(t, err)
	require.ErrorContains(t, err, fmt.Sprintf("session %d (user admin", id))
	require.ErrorContains(t, <-checked, "of another session: let its program end the transaction, or find the session in information_schema.innodb_trx")
	require.Contains(t, finding(t, plain, "transactions").Found, `"job" is blocked`)
}

func TestFenceIgnoresRenewalsAndTheDatabaseOfItsTransaction(t *testing.T) {
	h := newHome(t)
	s := h.open()
	old := func() *sql.Tx {
		return h.begin("SELECT COUNT(*) FROM leasehold_leases", "USE "+h.server.Database(t))
	}
	held, grant := h.grant(s, "job")
	first, second, stale := old(), old(), old()
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})))
	for _, tx := range []*sql.Tx{first, second} { // both at once
		require.NoError(t, s.Fence(t.Context(), tx, grant))
	}
	h.grant(s, "joa")
	h.grant(s, "joc")
	_, err := s.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrHeld, "a refusal does not wait")
	require.NoError(t, first.Commit())
	require.NoError(t, second.Commit())

	require.NoError(t, one(s.Release(t.Context(), []store.Claim{held})))
	h.grant(s, "job")
	require.ErrorIs(t, s.Fence(t.Context(), stale, grant), store.ErrLost)
}

func TestFenceRefusesATransactionThatAStatementHasEnded(t *testing.T) {
	h := newHome(t)
	s := h.open()
	_, grant := h.grant(s, "job")
	for _, statement := range []string{"COMMIT", "CREATE TABLE other (n INT)"} {
		err := s.Fence(t.Context(), h.begin(statement), grant)
		require.ErrorIs(t, err, store.ErrInvalid)
		require.ErrorContains(t, err, "has ended it")
	}
	require.ErrorIs(t, s.Fence(t.Context(), h.db(), grant), store.ErrInvalid)
}
