package postgres

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/store"
)

// Old is the age at which a connection is old after [Age].
const Old = 100 * time.Millisecond

// Age makes the store's connections count as old soon, and forget that their login has succeeded.
func Age(s *Store) {
	s.pool.logins.maxAge = Old
	s.pool.logins.last.Store(0)
}

// Calm makes the number of statements predictable: there are no sweeps, and one batched statement of a kind at a time.
func Calm(s *Store) {
	s.sweeper.Stop()
	q := s.queues
	for _, queue := range []*batch.Queue[store.Claim, claimResult]{q.inserts, q.grants, q.polls, q.handoffs} {
		queue.Slots, queue.Overdue = 1, 0
	}
	for _, queue := range []*batch.Queue[store.Claim, outcome]{q.releases.first, q.releases.again, q.finishes.first} {
		queue.Slots, queue.Overdue = 1, 0
	}
}

// Queued returns the number of calls that are queued for a batched statement, while none of them has a connection.
func Queued(s *Store) int {
	q := s.queues
	return q.inserts.Len() + q.grants.Len() + q.polls.Len() + q.handoffs.Len() + q.releases.first.Len() + q.finishes.first.Len()
}

// LetStatementsEnd keeps the store from giving up on a statement on its last connection, however busy the machine is.
func LetStatementsEnd(s *Store) { s.pool.grace = time.Hour }

// StopPings keeps the store from pinging its idle connections, however busy the machine is.
func StopPings(s *Store) { s.pool.monitor.Stop() }

// Connections returns how many connections the store's pool has or is opening.
func Connections(s *Store) int { return int(s.pool.Stat().TotalConns()) }

// AwaitScan waits until every host has responded to the running scan.
func AwaitScan(s *Store) {
	for s.pool.hosts.Scanning() {
		time.Sleep(time.Millisecond)
	}
}

// CheckIdle pings the idle connections as the liveness check does, and returns their number.
func CheckIdle(s *Store) int {
	pings, _ := s.pool.takeIdle(time.Now())
	for _, ping := range pings {
		ping(s.pool.life)
	}
	return len(pings)
}

// AwaitSweep waits until the running sweep has ended.
func AwaitSweep(s *Store) { s.sweeper.Wait() }

// KeepSurplus makes a new store keep the connections that it no longer needs.
func KeepSurplus(s *Store) *Store {
	s.pool.budget.KeepSurplus()
	return s
}

// Settle waits until the sweep and the logins of a store have ended.
func Settle(s *Store) {
	s.sweeper.Wait()
	for s.pool.Stat().ConstructingConns() > 0 {
		time.Sleep(time.Millisecond)
	}
}

// AwaitWaiters waits until earlier calls have stopped looking for a connection. Their search can outlast them, and then
// takes an idle connection for a moment. No call may be running.
func AwaitWaiters(s *Store) { s.pool.waiters.running.Wait() }

// LeaveOneConnection keeps all other connections of the store busy until the test ends.
func LeaveOneConnection(t *testing.T, s *Store) {
	t.Helper()
	for range poolSize - 1 {
		conn, err := s.pool.Acquire(t.Context())
		require.NoError(t, err)
		t.Cleanup(conn.Release)
	}
}

// OpenIdle opens a store that closes its idle connections after maxIdle.
func OpenIdle(t *testing.T, dsn string, maxIdle time.Duration) *Store {
	t.Helper()
	at, err := parseAddress(dsn, Config{})
	require.NoError(t, err)
	at.maxIdle = maxIdle
	table, err := Config{}.table()
	require.NoError(t, err)
	p, err := openPrimary(at, 0, table)
	require.NoError(t, err)
	s, err := newStore(p, &address{}, nil, Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// Channel returns the name of the store's notification channel.
func Channel(s *Store) string { return s.channel }

// Encryption returns what Diagnose finds out about the encryption.
func Encryption(t *testing.T, s *Store) string { return s.pool.encryption(t.Context())[0].Found }

// ReadExpiry sends the statement of a confirmation to the store's own server.
func ReadExpiry(ctx context.Context, s *Store, c store.Claim) (time.Time, error) {
	seen, err := node{s.pool, s.sql.readExpiries}.ReadExpiries(ctx, []store.Lease{{Name: c.Name, Owner: c.Owner}}, true)
	return seen.Expires[0], err
}
