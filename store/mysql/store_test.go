package mysql_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// counting opens a store that counts its requests, except those of the sweep.
func (h *home) counting() (*mysql.Store, *atomic.Int64) {
	var texts atomic.Int64
	return h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		if !strings.Contains(text, "@more") {
			texts.Add(1)
		}
		return text
	})), &texts
}

func TestOnlyAPollLooksForItsNextWaiterRow(t *testing.T) {
	h := newHome(t)
	var looked atomic.Bool
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		if strings.Contains(text, "INTO @next_waiters") {
			looked.Store(true)
		}
		return text
	}))
	for _, waited := range []time.Duration{50 * time.Microsecond, time.Second} { // the first request of a Lock, and a later one
		c := claim(waited.String())
		c.Waits, c.Waited = true, waited
		_, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		require.Equal(t, waited == time.Second, looked.Load(), waited)
	}
}

func TestRefusedPollDoesNotSendTheGrantBatch(t *testing.T) {
	h := newHome(t)
	h.grant(h.open(), "job")
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		assert.NotContains(t, text, "leasehold_leases_tokens")
		return text
	}))
	for _, waited := range []time.Duration{time.Hour, time.Second} { // the next waiter, and one behind it
		c := claim("job")
		c.Waits, c.Waited = true, waited
		_, err := s.Acquire(t.Context(), c)
		require.ErrorIs(t, err, store.ErrHeld)
	}
}

func TestEachUsualCallIsOneRoundTrip(t *testing.T) {
	h := newHome(t)
	s, texts := h.counting()
	held, _ := h.grant(s, "job")
	_, err := s.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrHeld)
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})))
	successor := claim("job")
	successor.Predecessor = held.Owner
	_, err = s.Acquire(t.Context(), successor)
	require.NoError(t, err)
	require.NoError(t, one(s.Release(t.Context(), []store.Claim{successor})))
	require.EqualValues(t, 5, texts.Load())
}

// A full statement of such claims takes the server half a second of CPU time, which a busy machine may not have within the
// store's timeout. So the server checks that the request and the response for one claim would fit that many times.
func TestFullStatementOfTheLargestClaimsFits(t *testing.T) {
	h := newHome(t)
	fits := fmt.Sprintf(", IF(%d * GREATEST(LENGTH(@claims), LENGTH(@rows)) < LEAST(@@group_concat_max_len, @@max_allowed_packet), @rows, NULL)", store.MaxBatch)
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string { return strings.Replace(text, "@chosen, @rows", "@chosen"+fits, 1) }))
	s.UseLists()
	c := store.Claim{Name: strings.Repeat("名", 200), Owner: strings.Repeat("主", 128), Metadata: strings.Repeat("注", 1024), TTL: 35 * 24 * time.Hour}
	lease, err := s.Acquire(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, c.TTL, lease.Left)
	results, err := s.Renew(t.Context(), []store.Claim{c})
	require.NoError(t, one(results, err))
	require.Equal(t, c.Metadata, results[0].Lease.Metadata)
	left, err := s.Finish(t.Context(), c, c.TTL)
	require.NoError(t, err)
	require.Equal(t, left.Acquired.Add(c.TTL), left.Expires)
}

func TestCallersAreBatched(t *testing.T) {
	h := newHome(t)
	s, texts := h.counting()
	var all sync.WaitGroup
	for i := range store.MaxBatch {
		all.Go(func() {
			_, err := s.Acquire(t.Context(), claim(fmt.Sprint("job", i)))
			assert.NoError(t, err)
		})
	}
	all.Wait()
	require.Less(t, texts.Load(), int64(store.MaxBatch))
}

func TestAnswerThatTheServerHasCutIsNoLoss(t *testing.T) {
	h := newHome(t)
	held, _ := h.grant(h.open(), "job")
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		return strings.Replace(text, "@chosen, @rows", "@chosen, LEFT(@rows, 40)", 1)
	}))
	require.ErrorIs(t, one(s.Renew(t.Context(), []store.Claim{held})), store.ErrUnclear)
}

func TestMaxConnsLimitsTheConnections(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	var logins atomic.Int64
	s := h.openAt(address, mysql.Config{MaxConns: 2, Password: func(context.Context) (string, error) {
		logins.Add(1)
		return "", nil
	}})
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			c := claim(fmt.Sprint(i))
			_, err := s.Acquire(t.Context(), c)
			assert.NoError(t, err)
			assert.NoError(t, one(s.Renew(t.Context(), []store.Claim{c})))
		})
	}
	all.Wait()
	require.LessOrEqual(t, logins.Load(), int64(2), user)

	_, err := mysql.Open(address, mysql.Config{MaxConns: -1})
	require.ErrorIs(t, err, store.ErrInvalid)
}

// The trigger stops one grant in the statement that draws its token.
func TestGrantThatStallsAtItsTokenBlocksNoOtherName(t *testing.T) {
	h := newHome(t)
	h.ask(`CREATE TRIGGER stall AFTER INSERT ON leasehold_leases_tokens FOR EACH ROW SET @stalled = IF(@name = 'slow', GET_LOCK(DATABASE(), 600), 0)`)
	blocker, slow, other := h.begin("DO GET_LOCK(DATABASE(), 600)"), h.open(), h.open()
	outcome := later(func() error {
		_, err := slow.Acquire(t.Context(), claim("slow"))
		return err
	})
	h.await("SELECT COUNT(*) FROM information_schema.processlist WHERE db = DATABASE() AND state = 'User lock'")
	h.grant(other, "job")
	_, err := blocker.ExecContext(t.Context(), "DO RELEASE_LOCK(DATABASE())")
	require.NoError(t, err)
	require.NoError(t, <-outcome)
}

// The trigger's log has the order in which the grants have locked the row.
func TestTokensGrowInARaceOfTakeovers(t *testing.T) {
	h := newHome(t)
	h.ask(`CREATE TABLE log (n INT AUTO_INCREMENT PRIMARY KEY, owner VARBINARY(384));
		CREATE TRIGGER inserted AFTER INSERT ON leasehold_leases FOR EACH ROW INSERT INTO log (owner) VALUES (NEW.owner);
		CREATE TRIGGER updated AFTER UPDATE ON leasehold_leases FOR EACH ROW INSERT INTO log (owner) SELECT NEW.owner FROM DUAL WHERE NEW.owner <> OLD.owner`)
	var tokens sync.Map
	var all sync.WaitGroup
	for range 6 {
		s := h.open()
		all.Go(func() {
			for range 25 {
				c := claim("job")
				c.TTL = time.Millisecond
				if lease, err := s.Acquire(t.Context(), c); err == nil {
					tokens.Store(c.Owner, lease.Token)
				}
			}
		})
	}
	all.Wait()
	var last uint64
	for owner := range strings.SplitSeq(h.ask("SELECT owner FROM log ORDER BY n"), "\n") {
		token, granted := tokens.Load(owner)
		require.True(t, granted, "a call that has failed must not have written")
		require.Greater(t, token, last)
		last = token.(uint64)
	}
	require.Equal(t, "0", h.ask("SELECT COUNT(*) FROM leasehold_leases_tokens"))
}
