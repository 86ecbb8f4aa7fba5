package mssql_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// withNextWaiter returns a store on which one claim holds "job", and another one is next.
func withNextWaiter(t *testing.T, sim *mssqlsim.Server) (st *mssql.Store, holder, next store.Claim) {
	st, holder, next = ready(t, sim), claim("job", time.Minute), waiter(time.Second)
	grant(t, st, holder)
	require.True(t, refused(t, st, next).Next)
	synctest.Wait() // for the sweep
	return st, holder, next
}

func TestTheTurnOfTheNextClaim(t *testing.T) {
	bubble(t, "takes one round trip and one commit", func(t *testing.T) {
		sim := server(t)
		st, holder, next := withNextWaiter(t, sim)
		require.NoError(t, release(t, st, holder).Err)
		assert.True(t, refused(t, st, store.Claim{Name: "job", Owner: "late/1", TTL: time.Minute, Waited: time.Millisecond}).Reserved)
		before := sim.Node.Work()
		assert.Equal(t, 1, requests(sim, func() { grant(t, st, next) }))
		assert.EqualValues(t, 1, sim.Node.Work().Sub(before).Commits)
		require.NoError(t, release(t, st, next).Err)
		assert.Equal(t, 1, requests(sim, func() { grant(t, st, claim("job", time.Minute)) }), "the next-waiter row is gone")
	})

	bubble(t, "is not lost to a next-waiter row that cannot be deleted", func(t *testing.T) {
		sim := server(t)
		st, holder, next := withNextWaiter(t, sim)
		require.NoError(t, release(t, st, holder).Err)
		locked := sim.Node.Fail(engine.BeforeStatement, engine.Match{Contains: "WHERE LeaseName = @waiter_row\n\t\tAND ("}, -1, sqlerr.LockTimeout())
		grant(t, st, next)
		assert.Equal(t, 2, locked.Hits())
	})

	// The claim sees the name free, because it reads without locks.
	for name, waited := range map[string]time.Duration{"insertAfterWaitSQL": time.Second, "takeOverSQL": 0} {
		bubble(t, "waits for the commit of the release, with optimized locking: "+name, func(t *testing.T) {
			sim := server(t)
			sim.Node.SetOptimizedLocking(true)
			st, holder, next := withNextWaiter(t, sim)
			other := ready(t, sim)
			gate := sim.Node.Gate(engine.BeforeCommit, engine.Match{Contains: "DELETE"})
			var releasing sync.WaitGroup
			defer releasing.Wait()
			releasing.Go(func() { done(t, []store.Claim{holder}, other.Release) })
			<-gate.Arrived()
			time.AfterFunc(20*time.Millisecond, gate.Open)
			next.Waited = waited
			assert.LessOrEqual(t, requests(sim, func() { grant(t, st, next) }), 2)
		})
	}
}

func TestHandoff(t *testing.T) {
	bubble(t, "a fence delays it only briefly, and nothing changes", func(t *testing.T) {
		sim := server(t)
		st, holder, next := ready(t, sim), claim("job", time.Hour), claim("job", time.Hour)
		lease := grant(t, st, holder)
		tx := begin(t, database(t, sim), sql.LevelReadCommitted)
		require.NoError(t, st.Fence(t.Context(), tx, lease))
		next.Predecessor = holder.Owner
		began := time.Now()
		_, err := st.Acquire(t.Context(), next)
		require.Error(t, err)
		assert.Equal(t, 50*time.Millisecond, time.Since(began))
		require.NoError(t, tx.Commit())
		require.NoError(t, release(t, st, holder).Err)
	})

	bubble(t, "it does not wait for a session behind other claims, because an Unlock waits for it", func(t *testing.T) {
		sim := server(t)
		st, holder, next := ready(t, sim), claim("job", time.Hour), claim("job", time.Hour)
		grant(t, st, holder)
		var others sync.WaitGroup
		defer others.Wait()
		tx := begin(t, database(t, sim), sql.LevelReadCommitted)
		for i := range sqlpool.DefaultMaxConns { // each waits for an expired row that a fence has locked
			name := fmt.Sprint("fenced ", i)
			require.NoError(t, st.Fence(t.Context(), tx, grant(t, st, claim(name, time.Second))))
			others.Go(func() {
				time.Sleep(2 * time.Second)
				_, _ = st.Acquire(t.Context(), claim(name, time.Hour))
			})
		}
		time.Sleep(3500 * time.Millisecond)
		require.NoError(t, renew(t, st, holder).Err) // if the claims have all sessions, the budget grows now
		next.Predecessor = holder.Owner
		began := time.Now()
		grant(t, st, next)
		assert.Less(t, time.Since(began), 100*time.Millisecond)
		require.NoError(t, tx.Commit())
	})

	bubble(t, "it has the priority of a release when acquisitions hang", func(t *testing.T) {
		sim := server(t)
		st, holder, next := ready(t, sim), claim("job", time.Hour), claim("job", time.Hour)
		grant(t, st, holder)
		synctest.Wait() // for the sweep
		var others sync.WaitGroup
		defer others.Wait()
		hanging := sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtRequest, Effect: tds.Silence(), Times: 2})
		defer hanging.Off()
		for i := range 2 { // the first has the only session, and the second is the budget's probe
			others.Go(func() { _, _ = st.Acquire(t.Context(), claim(fmt.Sprint("hanging ", i), time.Hour)) })
			require.NoError(t, hanging.Reached(t.Context(), i+1))
		}
		next.Predecessor = holder.Owner
		began := time.Now()
		grant(t, st, next)
		assert.Equal(t, budget.LongStall, time.Since(began))
	})

	bubble(t, "the token is drawn when the row is locked", func(t *testing.T) {
		sim := server(t)
		st, other, holder, next := ready(t, sim), ready(t, sim), claim("job", time.Hour), claim("job", time.Hour)
		grant(t, st, holder)
		next.Predecessor = holder.Owner
		gate := sim.Node.Gate(engine.RowVersionDrawn, engine.Match{Contains: "@before"})
		handedOff := make(chan store.Lease)
		go func() {
			lease, err := st.Acquire(t.Context(), next)
			assert.NoError(t, err)
			handedOff <- lease
		}()
		<-gate.Arrived()
		late := grant(t, other, holder) // a late request of the predecessor
		gate.Open()
		assert.Greater(t, (<-handedOff).Token, late.Token)
	})
}

func TestBatchedStatementsForContendedNames(t *testing.T) {
	bubble(t, "with exact times", func(t *testing.T) {
		r := newBatching(t)
		r.sim.SetPace(mssqlsim.Pace{Request: time.Millisecond})
		assert.Less(t, requests(r.sim, func() { contendedCases(t, r.Store) }), 150, "for 480 claims")
	})
	bubble(t, "with the rounded times of strict encryption", func(t *testing.T) {
		sim := simulated(t, mssqlsim.Options{Node: engine.Config{OffsetMinutes: 330}}) // such times have no offset either
		sim.SetPace(mssqlsim.Pace{Request: time.Millisecond})
		st := ready(t, sim, append(trust(t, sim), "encrypt=strict")...)
		assert.Less(t, requests(sim, func() { contendedCases(t, st) }), 150, "for 480 claims")
	})
}

// contendedCases sends the same kind of call for many names at once. It also runs on real servers, where next-waiter
// rows may expire between two steps.
func contendedCases(t *testing.T, st *mssql.Store) {
	const n = 60
	var holders, nextWaiters [n]store.Claim
	var leases [n]store.Lease
	ask := func(c store.Claim) (held *store.HeldError) {
		_, err := st.Acquire(t.Context(), c)
		assert.ErrorAs(t, err, &held)
		return held
	}
	atOnce(n, func(i int) {
		var err error
		holders[i] = claim(fmt.Sprint("größe 😼 ", i), time.Hour)
		leases[i], err = st.Acquire(t.Context(), holders[i])
		assert.NoError(t, err)
	})
	began := time.Now()
	atOnce(n, func(i int) {
		nextWaiters[i] = claim(holders[i].Name, time.Hour)
		nextWaiters[i].Waits, nextWaiters[i].Waited = true, time.Duration(i%2)*store.MaxHold+time.Minute
		assert.True(t, ask(nextWaiters[i]).Next)
	})
	var others [n]*store.HeldError
	atOnce(n, func(i int) {
		c := claim(holders[i].Name, time.Hour)
		c.Waits, c.Waited = true, time.Second
		others[i] = ask(c)
	})
	var errs [n]error
	atOnce(n, func(i int) { // some have waited longer than the claim that is next
		c := claim(holders[i].Name, store.MaxHold-time.Duration(i)*time.Millisecond)
		c.Predecessor, c.Metadata = holders[i].Owner, fmt.Sprint("successor ", i)
		if i%6 == 0 {
			c.Waited = time.Hour
		}
		var lease store.Lease
		if lease, errs[i] = st.Acquire(t.Context(), c); errs[i] == nil {
			assert.Equal(t, []any{c.Owner, c.Metadata, c.TTL}, []any{lease.Owner, lease.Metadata, lease.Expires.Sub(lease.Acquired)})
			assert.Greater(t, lease.Token, leases[i].Token)
			holders[i] = c
		}
	})
	live := time.Since(began) < store.PlaceTTL
	for i := range n {
		if i%6 == 0 {
			assert.NoError(t, errs[i])
		} else if live {
			assert.ErrorIs(t, errs[i], store.ErrHeld)
		}
		assert.True(t, !live || !others[i].Next && others[i].Again >= 99*time.Millisecond, "%+v", others[i])
	}
	done(t, holders[:], st.Renew)
	done(t, holders[:], st.Release)
	atOnce(n, func(i int) {
		_, err := st.Acquire(t.Context(), nextWaiters[i])
		assert.NoError(t, err)
	})
	done(t, nextWaiters[:], st.Release)
}

// near returns a server whose requests take a millisecond.
func near(t *testing.T) *mssqlsim.Server {
	sim := server(t)
	sim.SetPace(mssqlsim.Pace{Request: time.Millisecond})
	return sim
}

// lockLater calls Lock in the background. The channel gets the time of the grant, after Unlock.
func lockLater(ctx context.Context, t *testing.T, locks *mutex.Client, name string) <-chan time.Time {
	got := make(chan time.Time, 1)
	go func() {
		var at time.Time
		assert.NoError(t, locks.Do(ctx, name, func(context.Context) error {
			at = time.Now()
			return nil
		}))
		got <- at
	}()
	return got
}

func TestNextWaiterGetsTheLockWithinATwentiethOfTheHold(t *testing.T) {
	for _, hold := range []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, time.Second} {
		bubble(t, hold.String(), func(t *testing.T) {
			sim := near(t)
			a, b := client(t, ready(t, sim), mutex.Config{}), client(t, ready(t, sim), mutex.Config{})
			for range 3 {
				g, err := a.Lock(t.Context(), "job")
				require.NoError(t, err)
				got := lockLater(t.Context(), t, b, "job")
				time.Sleep(hold)
				released := time.Now()
				require.NoError(t, g.Unlock())
				assert.LessOrEqual(t, (<-got).Sub(released), hold/20+6*time.Millisecond)
			}
		})
	}
}

func TestManyAwaitedNamesAreBatched(t *testing.T) {
	n := pace.UsualOrShort(200, 50)
	for _, processes := range []int{1, 2} { // one of two is not next
		if processes > 1 && !pace.Full() {
			continue
		}
		bubble(t, fmt.Sprint(processes, " waiting processes"), func(t *testing.T) {
			sim := near(t)
			holder, claims := ready(t, sim), make([]store.Claim, n)
			atOnce(n, func(i int) {
				claims[i] = claim(fmt.Sprint("name ", i), time.Hour)
				_, err := holder.Acquire(t.Context(), claims[i])
				assert.NoError(t, err)
			})
			time.Sleep(time.Minute)
			var got []<-chan time.Time
			for range processes {
				locks := client(t, ready(t, sim), mutex.Config{})
				for _, c := range claims {
					got = append(got, lockLater(t.Context(), t, locks, c.Name))
				}
				time.Sleep(time.Second)
			}
			perSecond := requests(sim, func() { time.Sleep(2 * time.Second) }) / 2
			t.Log(perSecond, "statements a second")
			assert.LessOrEqual(t, perSecond, 50*processes)
			done(t, claims, holder.Release)
			released := time.Now()
			for _, at := range got[:n] {
				assert.Less(t, (<-at).Sub(released), 400*time.Millisecond, "the process has kept its next-waiter rows")
			}
			for _, at := range got[n:] {
				<-at
			}
		})
	}
}

// A .NET client does not wait in line, so it gets a name only if it finds it free. Go processes hand the lock to each
// other, but must not do so for long. TestRealServer measures the wait.
func TestDotNetClientGetsABusyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		sim.SetPace(mssqlsim.Pace{Request: 3 * time.Millisecond})
		s := &site{db: database(t, sim), cfg: mssql.Config{Schema: "lease", Table: "Leases"}}
		s.dotnetWaits(t, func() *mssql.Store { return ready(t, sim) }, 3)
	})
}

// dotnetWaits logs how long a .NET client waits for a name each time, if it asks every 100 ms. Meanwhile two Go
// processes with four callers each want the name all the time, for 10 ms of work.
func (s *site) dotnetWaits(t *testing.T, open func() *mssql.Store, times int) {
	const name = "busy job"
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var inside sync.Mutex
	work := func(context.Context) error {
		if assert.True(t, inside.TryLock(), "two holders") {
			time.Sleep(9*time.Millisecond + rand.N(2*time.Millisecond))
			inside.Unlock()
		}
		return nil
	}
	for range 2 {
		locks := client(t, open(), mutex.Config{})
		require.NoError(t, locks.Do(ctx, name, work))
		for range 4 {
			callers.Go(func() {
				for ctx.Err() == nil {
					_ = locks.Do(ctx, name, work)
				}
			})
		}
	}
	var waits []time.Duration
	for range times {
		began, got := time.Now(), false
		for !got {
			time.Sleep(100 * time.Millisecond)
			require.Less(t, time.Since(began), time.Minute, "the .NET client starves")
			_ = s.db.QueryRowContext(ctx, s.sql(dotnetAcquire), name, "dotnet").Scan(&got) // it may lose a race
		}
		waits = append(waits, time.Since(began)-100*time.Millisecond)
		_ = work(ctx)
		exec(t, s.db, s.sql(dotnetRelease), name, "dotnet")
	}
	slices.Sort(waits)
	t.Logf("the .NET client has waited %d times: median %v, longest %v", times, waits[times/2].Round(time.Millisecond), waits[times-1].Round(time.Millisecond))
}
