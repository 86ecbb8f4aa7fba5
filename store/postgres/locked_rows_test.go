package postgres_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func claim(name string, ttl time.Duration) store.Claim {
	return store.Claim{Name: name, Owner: store.NewOwner("test"), TTL: ttl}
}

// session is another session with an open transaction.
type session struct {
	*testing.T
	conn  *pgx.Conn
	table string
}

func begin(t *testing.T, h home) *session {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), h.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	s := &session{t, conn, quote(h.cfg.Schema, h.cfg.Table)}
	s.exec("BEGIN")
	return s
}

func (s *session) exec(statement string, args ...any) {
	s.Helper()
	_, err := s.conn.Exec(s.Context(), statement, args...)
	require.NoError(s, err)
}

// blocked waits until another session waits for this one.
func (s *session) blocked(dsn string) {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), dsn)
	require.NoError(s, err)
	defer conn.Close(s.Context())
	pid := s.conn.PgConn().PID()
	require.Eventually(s, func() bool {
		var n int
		err := conn.QueryRow(s.Context(), "SELECT count(*) FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))", int32(pid)).Scan(&n)
		return err == nil && n > 0
	}, time.Minute, time.Millisecond)
}

// ownTable runs the test in parallel, and returns a store with a table of its own on the shared server.
func ownTable(t *testing.T) (home, *postgres.Store) {
	t.Helper()
	t.Parallel()
	dsn := pgtest.Shared(t)
	h := home{dsn, newTable(t, dsn)}
	return h, ready(t, dsn, h.cfg)
}

func TestLockedRows(t *testing.T) {
	t.Parallel()
	t.Run("a locked row does not affect the results for other claims", func(t *testing.T) {
		h, s := ownTable(t)
		var claims []store.Claim
		for i := range 20 {
			claims = append(claims, claim(fmt.Sprint("job ", i), time.Hour))
			_, err := s.Acquire(t.Context(), claims[i])
			require.NoError(t, err)
		}
		claims = append(claims, claim("job 3", time.Minute), claim("free", time.Minute))
		other := begin(t, h)
		other.exec("SELECT FROM " + other.table + " WHERE name = 'job 7' FOR UPDATE")
		for _, op := range []string{"renew", "release"} {
			call := s.Renew
			if op == "release" {
				call, claims = s.Release, claims[5:9]
			}
			results, err := call(t.Context(), claims)
			require.NoError(t, err)
			for i, r := range results {
				switch claims[i].Name {
				case "job 7":
					unavailable := &store.UnavailableError{}
					require.ErrorAs(t, r.Err, &unavailable)
					assert.True(t, unavailable.Busy, "%s: %v", op, r.Err)
					assert.False(t, unavailable.Unclear, "%s: %v", op, r.Err)
				case "free":
					assert.ErrorIs(t, r.Err, store.ErrLost)
				default:
					if i == 20 {
						assert.ErrorIs(t, r.Err, store.ErrLost)
						assert.Equal(t, claims[3].Owner, r.Lease.Owner)
						break
					}
					assert.NoError(t, r.Err, op)
				}
			}
		}
	})

	t.Run("the row's state after the wait counts", func(t *testing.T) {
		h, s := ownTable(t)
		for i, change := range []struct {
			set     string
			renews  error
			expires time.Duration // the expiry of the renewed row, counted from the acquisition
		}{
			{"expires = expires + interval '50 s'", nil, 110 * time.Second},
			{"expires = acquired", store.ErrLost, 0},
			{"owner = 'another/1'", store.ErrLost, 0},
		} {
			for _, many := range []bool{false, true} {
				c := claim(fmt.Sprint("job ", i, many), time.Minute)
				granted, err := s.Acquire(t.Context(), c)
				require.NoError(t, err)
				other := begin(t, h)
				other.exec("UPDATE "+other.table+" SET "+change.set+" WHERE name = $1", c.Name)
				outcome := make(chan store.Result, 1)
				go func() {
					claims := []store.Claim{c}
					if many {
						claims = append(claims, claim("nothing", time.Minute))
					}
					results, err := s.Renew(t.Context(), claims)
					if err != nil {
						outcome <- store.Result{Err: err}
						return
					}
					outcome <- results[0]
				}()
				other.blocked(h.dsn)
				other.exec("COMMIT")
				r := <-outcome
				if change.renews != nil {
					require.ErrorIs(t, r.Err, change.renews, change.set)
					continue
				}
				require.NoError(t, r.Err)
				assert.Equal(t, granted.Acquired.Add(change.expires), r.Lease.Expires, "a renewal never shortens a lease")
			}
		}
	})
}

func TestRefusalDoesNotWaitForLockedRows(t *testing.T) {
	t.Parallel()

	t.Run("a locked next-waiter row changes neither a refusal nor a grant", func(t *testing.T) {
		h, s := ownTable(t)
		holder, next, last := claim("job", time.Minute), claim("job", time.Second), claim("job", time.Second)
		next.Waits, last.Waits, last.Waited = true, true, time.Minute
		_, err := s.Acquire(t.Context(), holder)
		require.NoError(t, err)
		_, err = s.Acquire(t.Context(), next)
		require.ErrorIs(t, err, store.ErrHeld)
		other := begin(t, h)
		other.exec("SELECT FROM "+other.table+" WHERE name = $1 FOR UPDATE", store.Place("job"))

		refusal := &store.HeldError{}
		_, err = s.Acquire(t.Context(), last)
		require.ErrorAs(t, err, &refusal)
		assert.Equal(t, holder.Owner, refusal.Lease.Owner)
		assert.Positive(t, refusal.Again)
		results, err := s.Release(t.Context(), []store.Claim{holder})
		require.NoError(t, first(results, err))
		_, err = s.Acquire(t.Context(), next)
		require.NoError(t, err)
	})

	t.Run("a held name is refused at once, even if its row is locked", func(t *testing.T) {
		h, s := ownTable(t)
		_, err := s.Acquire(t.Context(), claim("job", time.Minute))
		require.NoError(t, err)
		other := begin(t, h)
		other.exec("SELECT FROM " + other.table + " FOR UPDATE")
		_, err = s.Acquire(t.Context(), claim("job", time.Minute))
		require.ErrorIs(t, err, store.ErrHeld)
	})
}

// TestRenewalsAreCheap checks that renewals do not change indexes.
func TestRenewalsAreCheap(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	h := home{dsn, newTable(t, dsn)}
	s := ready(t, dsn, h.cfg)
	c := claim("job", time.Minute)
	_, err := s.Acquire(t.Context(), c)
	require.NoError(t, err)
	for range 100 {
		results, err := s.Renew(t.Context(), []store.Claim{c})
		require.NoError(t, err)
		require.NoError(t, results[0].Err)
	}
	require.NoError(t, s.Close()) // a session reports its statistics when it ends
	other := begin(t, h)
	var updates, hot int
	require.Eventually(t, func() bool {
		err := other.conn.QueryRow(t.Context(), "SELECT n_tup_upd, n_tup_hot_upd, pg_stat_clear_snapshot()::text FROM pg_stat_user_tables WHERE schemaname = $1",
			h.cfg.Schema).Scan(&updates, &hot, new(string))
		return err == nil && updates == 100
	}, time.Minute, 10*time.Millisecond)
	assert.Greater(t, hot, updates/2, "other sessions can delay the clean-up of a page, but not of most pages")
}
