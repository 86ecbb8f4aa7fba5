package sqlite

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// together makes ten calls, and keeps the connection from them until all of them wait.
func together(s *Store, call func(store.Claim) (store.Lease, error)) []store.Result {
	<-s.turn
	results := make([]store.Result, 10)
	var all sync.WaitGroup
	for i := range results {
		all.Go(func() {
			results[i].Lease, results[i].Err = call(store.Claim{Name: fmt.Sprint(i), Owner: "me/1", TTL: time.Hour})
		})
	}
	synctest.Wait()
	s.turn <- struct{}{}
	all.Wait()
	return results
}

func TestWaitingCallsAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := newFakeClock("a")
		s := openStore(t, newPath(t), func() reading { clock.pass(time.Millisecond); return clock.read() })
		acquire := func(c store.Claim) (store.Lease, error) { return s.Acquire(t.Context(), c) }
		end := func(c store.Claim) (store.Lease, error) {
			if c.Name < "2" {
				return s.Finish(t.Context(), c, c.TTL)
			}
			results, err := s.Release(t.Context(), []store.Claim{c})
			if err != nil {
				return store.Lease{}, err
			}
			return results[0].Lease, results[0].Err
		}
		for _, results := range [][]store.Result{together(s, acquire), together(s, end)} {
			readings := map[time.Time]bool{}
			for i, r := range results {
				require.NoError(t, r.Err)
				assert.Equal(t, fmt.Sprint(i), r.Lease.Name)
				readings[r.Lease.Expires.Add(-r.Lease.Left)] = true
			}
			assert.Len(t, readings, 1, "each transaction has a time of its own")
		}
		assert.Equal(t, []string{"0", "1"}, names(t, s))
	})
}

func TestOneClaimDoesNotFailItsNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, newPath(t), newFakeClock("a").read)
		grant(t, s, claim("1", time.Hour))
		require.NoError(t, s.conn.exec(`CREATE TRIGGER refuse BEFORE INSERT ON leases WHEN new.name = '0' BEGIN SELECT RAISE(ABORT, 'no'); END`))
		results := together(s, func(c store.Claim) (store.Lease, error) { return s.Acquire(t.Context(), c) })
		require.ErrorIs(t, results[0].Err, store.ErrMisconfigured)
		require.ErrorIs(t, results[1].Err, store.ErrHeld)
		for _, r := range results[2:] {
			require.NoError(t, r.Err)
		}
	})
}

// A trigger sees the setting with which each change is committed.
func TestOnlyTheReleaseOfAShortLeaseDoesNotWaitForTheDisk(t *testing.T) {
	s := openStore(t, newPath(t), newFakeClock("a").read)
	require.NoError(t, s.conn.exec(`PRAGMA trusted_schema = ON; CREATE TEMP TABLE commits (modes TEXT); INSERT INTO commits VALUES ('')`))
	for _, change := range []string{"INSERT", "DELETE"} {
		require.NoError(t, s.conn.exec(`CREATE TEMP TRIGGER on`+change+` AFTER `+change+` ON leases BEGIN
			UPDATE commits SET modes = modes || (SELECT iif(synchronous = 2, 'F', '-') FROM pragma_synchronous); END`))
	}
	release := func(claims ...store.Claim) {
		for _, c := range claims {
			grant(t, s, c)
		}
		_, err := s.Release(t.Context(), claims)
		require.NoError(t, err)
	}
	release(claim("a", time.Minute))
	release(claim("a", time.Hour))
	release(claim("a", time.Minute), claim("b", time.Minute))
	release(claim("a", time.Minute), claim("b", time.Hour))
	held := claim("a", time.Minute)
	grant(t, s, held)
	_, err := s.Finish(t.Context(), held, time.Minute)
	require.NoError(t, err)

	var modes string
	require.NoError(t, s.conn.c.QueryRowContext(t.Context(), `SELECT modes FROM commits`).Scan(&modes))
	assert.Equal(t, "F-"+"FF"+"FF--"+"FFFF"+"FF", modes)
}

func TestARenewalWaitsForOneCallOfEachKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := newFakeClock("a")
		s := openStore(t, newPath(t), func() reading { clock.pass(time.Millisecond); return clock.read() })
		held := claim("held", time.Hour)
		granted := grant(t, s, held)
		<-s.turn
		var all sync.WaitGroup
		for i := range 100 {
			c := claim(fmt.Sprint(i), time.Hour)
			all.Go(func() { _, _ = s.Release(t.Context(), []store.Claim{c, claim(c.Place(), time.Hour)}) })
			all.Go(func() { _, _ = s.Get(t.Context(), c.Name) })
		}
		synctest.Wait()
		all.Go(func() {
			results, err := s.Renew(t.Context(), []store.Claim{held})
			if assert.NoError(t, err) {
				assert.Less(t, results[0].Lease.Renewed.Sub(granted.Renewed), 10*time.Millisecond, "each call reads the clock")
			}
		})
		synctest.Wait()
		s.turn <- struct{}{}
		all.Wait()
	})
}
