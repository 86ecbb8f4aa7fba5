// Package situations tests a store on a server under the conditions of real operation, such as backups, a limit on
// connections, processes that wait for months, and short scheduled runs. The tests of every kind of server run all
// situations, so a fault that was fixed in one store is also tried on the others.
package situations

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Store lists the methods that the stores for database servers have in common.
type Store interface {
	store.Store
	store.Diagnoser
	store.LineInspector
	store.Inspector
	EnsureSchema(ctx context.Context) error
	CheckBlocked(ctx context.Context, name string) error
	CloseIdleConnections()
	Close() error
}

// Site is an empty table of leases that no other test uses, with the means to reach it and to disturb it.
type Site struct {
	// Open returns a store with its own connections, as another process would have. It is closed when the test ends.
	Open func() Store

	// OpenRemote is like Open, but the store connects through a network that can fail, and keeps its surplus connections.
	OpenRemote func() (Store, Network)

	// OpenIdle is like Open, but the store closes a connection after it has been idle for the given time.
	OpenIdle func(maxIdle time.Duration) Store

	// OpenUnknownUser is like Open, but the server rejects the credentials.
	OpenUnknownUser func() Store

	// Settle waits until a store has finished its sweep and the logins that it runs in the background.
	Settle func(Store)

	// FakeTime is true if the test runs in a synctest bubble, where waiting costs nothing.
	FakeTime bool

	// Backdate moves the grant and the expiry of a name's row into the past.
	Backdate func(name string, by time.Duration)

	// Connections returns how many connections the site's stores have open. Cut returns how many of their connections
	// were closed without the protocol's goodbye message, which makes a server log a warning.
	Connections, Cut func() int

	// Bystander leaves a transaction open on another table, and returns the statement that would kill its session.
	Bystander func() (kill string)

	// Hold runs statements in a session that stays open until the test ends, and returns the statement that would kill
	// that session.
	Hold func(statements string) (kill string)
}

// Block is a way in which another session keeps a store from writing the row "job".
type Block struct {
	Statements string // for [Site.Hold]
	Table      bool   // the block affects all names, not just one row
	Remedy     string // a part of the remedy that the error must contain

	// Silent says that the store's calls hang instead of failing. Only CheckBlocked and Diagnose can then name the
	// blocker.
	Silent bool
}

// Server is a kind of server.
type Server struct {
	// Run calls f with a new site, in a subtest.
	Run    func(t *testing.T, name string, f func(*testing.T, Site))
	Blocks map[string]Block
}

// Test runs all situations.
func Test(t *testing.T, s Server) {
	s.Run(t, "many waiting runs keep no connection", manyWaitingRuns)
	s.Run(t, "a long waiter polls slowly and stays next", idleStandby)
	s.Run(t, "waiters poll one step apart", pacedPolls)
	s.Run(t, "short runs log out", cleanExit)
	s.Run(t, "the server starts after the client", serverStartsLate)
	s.Run(t, "the server resumes from a pause", serverResumes)
	s.Run(t, "a wrong password fails at once", wrongPassword)
	s.Run(t, "dropped connections cost one request", droppedConnections)
	s.Run(t, "a slow server keeps its connections", slowServerKeepsConnections)
	s.Run(t, "an idle client closes all connections", idleClient)
	for name, b := range s.Blocks {
		s.Run(t, "the blocker is named: "+name, b.isNamed)
	}
}

func claim(name string) store.Claim {
	return store.Claim{Name: name, Owner: store.NewOwner("test"), TTL: time.Hour}
}

func grant(t *testing.T, st Store, c store.Claim) store.Claim {
	t.Helper()
	_, err := st.Acquire(t.Context(), c)
	require.NoError(t, err)
	return c
}

func refusal(t *testing.T, st Store, c store.Claim) *store.HeldError {
	t.Helper()
	_, err := st.Acquire(t.Context(), c)
	held, ok := errors.AsType[*store.HeldError](err)
	require.True(t, ok, "not refused: %v", err)
	return held
}

func waiter(waited time.Duration) store.Claim {
	c := claim("job")
	c.Waits, c.Waited = true, waited
	return c
}

// hangUp closes the idle connections of stores until they have none. It has to retry, because a sweep may still be running or a connection may still be opening.
func hangUp(t *testing.T, site Site, stores ...Store) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, st := range stores {
			st.CloseIdleConnections()
		}
		return site.Connections() == 0
	}, time.Minute, 10*time.Millisecond)
}

func manyWaitingRuns(t *testing.T, site Site) {
	runs := []Store{site.Open(), site.Open(), site.Open(), site.Open()}
	grant(t, runs[0], claim("job"))
	for range 2 { // in the second round they have to reconnect
		for _, st := range runs {
			_ = refusal(t, st, waiter(0))
		}
		require.GreaterOrEqual(t, site.Connections(), len(runs))
		hangUp(t, site, runs...)
	}
}

func idleStandby(t *testing.T, site Site) {
	st, standby := site.Open(), waiter(time.Hour)
	holder := grant(t, st, claim("job"))
	site.Backdate("job", 2*limits.SlowAfter)
	require.Zero(t, refusal(t, st, waiter(time.Second)).Again, "it has not waited for long")

	// On a very slow machine the next-waiter row expires between two steps, which the server's times reveal.
	var until time.Time
	for range 2 { // the claim takes the next-waiter row, and then renews it
		next := refusal(t, st, standby)
		require.True(t, next.Next)
		require.Equal(t, limits.SlowPause, next.Again)
		until = next.Lease.Expires.Add(limits.LongestWaiterTTL - next.Lease.Left)
	}
	nextWaiters, err := st.NextInLine(t.Context(), []string{"job"})
	require.NoError(t, err)
	behind := refusal(t, st, waiter(time.Minute))
	if behind.Lease.Expires.Add(-behind.Lease.Left).Before(until) {
		require.Equal(t, standby.Owner, nextWaiters["job"].Owner)
		require.False(t, behind.Next)
		require.GreaterOrEqual(t, behind.Again, limits.SlowPause)
	}
	results, err := st.Release(t.Context(), []store.Claim{holder})
	require.NoError(t, errors.Join(err, results[0].Err))
	newcomer := claim("job")
	if lease, err := st.Acquire(t.Context(), newcomer); err == nil {
		require.False(t, lease.Acquired.Before(until), "a newcomer has overtaken it")
		return
	}
	grant(t, st, standby)
	require.Zero(t, refusal(t, st, waiter(2*time.Hour)).Again, "the name has not been held for long")
}

func cleanExit(t *testing.T, site Site) {
	before, slow := site.Cut(), false
	for i := range 8 {
		st := site.Open()
		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(t, err)
		err = locks.Do(t.Context(), fmt.Sprint("job ", i/2), func(context.Context) error { return nil }, mutex.WithMinHold(time.Hour))
		require.Equal(t, i%2 == 1, errors.Is(err, mutex.ErrHeld), "each second run skips its tick: %v", err)
		require.NoError(t, locks.Close(t.Context()))
		closing := time.Now()
		require.NoError(t, st.Close())
		slow = slow || time.Since(closing) >= time.Second // the machine is so busy that Close has given up
	}
	hangUp(t, site)
	require.True(t, slow || site.Cut() == before, "%d connections were cut", site.Cut()-before)
}

func (b Block) isNamed(t *testing.T, site Site) {
	ctx, st, first := t.Context(), site.Open(), site.Open()
	held := grant(t, first, claim("held"))
	grant(t, first, claim("job"))

	// A sweep would delete the expired row. Close alone does not prevent that, because a busy server may still execute
	// a statement that the client has abandoned.
	site.Settle(first)
	require.NoError(t, first.Close())
	site.Backdate("job", 2*time.Hour)
	innocent := site.Bystander()
	require.NoError(t, st.CheckBlocked(ctx, "job"))
	kill := site.Hold(b.Statements)

	var checked error
	require.Eventually(t, func() bool { checked = st.CheckBlocked(ctx, "job"); return checked != nil }, time.Minute, 10*time.Millisecond)
	check := func(who string, said any) {
		text := fmt.Sprint(said) + " "
		assert.Regexp(t, `\Q`+kill+`\E\D`, text, who)
		assert.NotRegexp(t, `\Q`+innocent+`\E\D`, text, who)
		assert.Contains(t, text, b.Remedy, who)
		assert.Equal(t, b.Table, strings.Contains(text, "the table is blocked"), "%s: %s", who, text)
	}
	check("CheckBlocked", checked)

	// The calls overlap only if the whole table is blocked. Otherwise one of them may be committing another row, and the
	// MySQL store would list its session too, because it cannot see which rows a transaction has locked.
	var calls sync.WaitGroup
	defer calls.Wait()
	start := func(call func()) {
		calls.Go(call)
		if !b.Table {
			calls.Wait()
		}
	}
	start(func() { check("Diagnose", st.Diagnose(ctx)) })
	if b.Silent {
		return
	}
	start(func() {
		_, err := st.Acquire(ctx, claim("job"))
		check("Acquire", err)
	})
	if _, err := st.Renew(ctx, []store.Claim{held}); b.Table {
		check("Renew", err)
	} else {
		assert.NoError(t, err)
	}
}
