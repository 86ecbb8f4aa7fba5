package store_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	mine, other = "me/1", "other/1"
	ttl         = 30 * time.Second

	slowPoll, longestNextWaiter = 4 * time.Second, 4400 * time.Millisecond
)

var now = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

// situation is the input of Decide.
type situation struct {
	claim           store.Claim
	row, nextWaiter store.Lease
}

func (s situation) String() string {
	return fmt.Sprintf("waits %v, has waited %v; row of %q, %v left; next-waiter row of %q, %v left, since %v, asked again in %v", s.claim.Waits,
		s.claim.Waited, s.row.Owner, s.row.Left, s.nextWaiter.Owner, s.nextWaiter.Left, now.Sub(s.nextWaiter.Acquired), s.nextWaiter.Renewed.Sub(now))
}

// situations returns all combinations of inputs that matter.
func situations() (all []situation) {
	row := func(name, owner string, acquired, renewed, left time.Duration) store.Lease {
		if owner == "" {
			return store.Lease{}
		}
		return store.Lease{
			Name: name, Owner: owner, Acquired: now.Add(-acquired), Renewed: now.Add(renewed), Expires: now.Add(left), Left: max(left, 0),
		}
	}
	rows := []store.Lease{{}}
	for _, owner := range []string{mine, other, "third/1"} {
		for _, left := range []time.Duration{-time.Second, 0, 1, ttl, 2 * ttl, time.Hour} {
			for _, held := range []time.Duration{-time.Hour, 0, 300 * time.Millisecond, time.Hour} {
				rows = append(rows, row("job", owner, held, 0, left))
			}
		}
	}
	nextWaiters := []store.Lease{{}}
	for _, owner := range []string{mine, other} {
		for _, left := range []time.Duration{0, 1, store.PlaceRenew - 1, store.PlaceRenew, store.PlaceTTL, longestNextWaiter, longestNextWaiter + 1, time.Hour} {
			for _, waited := range []time.Duration{-time.Hour, 0, 5*time.Second - 1, 5 * time.Second, time.Hour} {
				for _, again := range []time.Duration{-time.Hour, 0, 2 * time.Second, time.Hour} {
					nextWaiters = append(nextWaiters, row(store.Place("job"), owner, waited, again, left))
				}
			}
		}
	}
	for _, waits := range []bool{false, true} {
		for _, waited := range []time.Duration{-time.Second, 0, 5 * time.Second, time.Minute} {
			c := store.Claim{Name: "job", Owner: mine, TTL: ttl, Metadata: "note", Waits: waits, Waited: waited}
			for _, r := range rows {
				for _, p := range nextWaiters {
					all = append(all, situation{c, r, p})
				}
			}
		}
	}
	return all
}

// TestDecide checks each rule in every situation.
func TestDecide(t *testing.T) {
	grants, reserved, nexts, again := 0, 0, 0, 0
	for _, s := range situations() {
		c, row, nextWaiter := s.claim, s.row, s.nextWaiter
		d := store.Decide(c, now, row, nextWaiter)
		check := func(ok bool, rule string) {
			if !ok {
				t.Helper()
				require.Fail(t, rule, "%v\n%+v\n%+v", s, d, d.Refusal)
			}
		}
		live, own := row.Left > 0, row.Owner == mine
		waited := max(c.Waited, 0)
		older := !nextWaiter.Acquired.After(now.Add(-waited))
		hasNext := nextWaiter.Left > 0 && nextWaiter.Left <= longestNextWaiter // otherwise the clock was set back
		hasNext = hasNext && (!live || nextWaiter.Owner != row.Owner)          // otherwise the holder has left it behind
		barred := !live && hasNext && nextWaiter.Owner == other && older

		check((d.Refusal == nil) == (live && own || !live && !barred), "atomic-grant and next-waiter-first rules: which claims are granted")
		if d.Refusal == nil {
			grants++
			check(d.Row.Name == "job" && d.Row.Owner == mine && d.Row.Metadata == "note", "the row is the claim's")
			check(d.Row.Renewed.Equal(now) && d.Row.Expires.Equal(now.Add(d.Row.Left)), "the times are the store's")
			switch {
			case !live:
				check(d.Row.Acquired.Equal(now) && d.Row.Left == ttl, "database-clock rule: a new grant")
			case row.Left > ttl && row.Left <= 2*ttl:
				check(d.Row.Acquired.Equal(row.Acquired) && d.Row.Left == row.Left, "never-shorten rule: a late request does not shorten")
			default:
				check(d.Row.Acquired.Equal(row.Acquired) && d.Row.Left == ttl, "never-shorten rule: the row is extended")
			}
			check(d.DropPlace == (nextWaiter.Owner == mine) && d.Place == nil, "longest-waiter-is-next rule: a grant deletes the claim's own next-waiter row, no other")
			continue
		}

		r := d.Refusal
		check(!d.DropPlace, "a refusal deletes no next-waiter row")
		check(r.Reserved == !live, "the refusal is Reserved if and only if the name is free")
		if r.Reserved {
			reserved++
			check(r.Lease.Name == "job" && r.Lease.Owner == other && r.Lease.Acquired.Equal(nextWaiter.Acquired) && r.Lease.Left == nextWaiter.Left,
				"a reserved name: who is next, and since when it has waited")
		} else {
			check(r.Lease == row, "the refusal shows the holder")
		}
		if !c.Waits {
			check(!r.Next && r.Again == 0 && d.Place == nil, "a claim that does not wait has no next-waiter row")
			continue
		}
		check(r.Next == (!hasNext || nextWaiter.Owner == mine || !older), "longest-waiter-is-next rule: who is next")
		pollsSlowly := live && waited >= time.Minute && now.Sub(row.Acquired) >= time.Minute
		check(pollsSlowly || r.Next == (r.Again == 0), "paced-polling rule: next, or when to ask again")
		check(!pollsSlowly || r.Again == slowPoll || !r.Next && r.Again > slowPoll, "paced-polling rule: a claim that polls slowly")
		if !r.Next {
			again++
			check(r.Again >= 100*time.Millisecond && r.Again <= 15*time.Second, "paced-polling rule: a pause that a clock step cannot make long")
			check(d.Place != nil && d.Place.Renewed.Equal(now.Add(r.Again)), "paced-polling rule: the next claim gets a later time")
			check(r.Again == 15*time.Second || d.Place.Renewed.After(nextWaiter.Renewed), "paced-polling rule: later than the claim before")
			check(d.Place.Owner == other && d.Place.Left == nextWaiter.Left && d.Place.Acquired.Equal(nextWaiter.Acquired), "the next-waiter row stays as it was")
			continue
		}
		nexts++
		kept := hasNext && nextWaiter.Owner == mine && nextWaiter.Left >= store.PlaceRenew && !pollsSlowly
		check(kept == (d.Place == nil), "longest-waiter-is-next rule: a next-waiter row is renewed when little is left of it")
		if kept {
			continue
		}
		lasts := map[bool]time.Duration{false: store.PlaceTTL, true: longestNextWaiter}[pollsSlowly]
		check(d.Place.Name == store.Place("job") && d.Place.Owner == mine && d.Place.Left == lasts, "longest-waiter-is-next rule: how long a next-waiter row lasts")
		check(d.Place.Expires.Equal(now.Add(lasts)) && !d.Place.Renewed.IsZero(), "the next-waiter row has all its times")
		check(d.Place.Acquired.Equal(now.Add(-waited)), "the next-waiter row says since when its owner has waited")
	}
	for _, n := range []int{grants, reserved, nexts, again} {
		require.Greater(t, n, 100, "there are fewer situations than expected")
	}
}

// TestPauses checks how many requests per second waiting claims send if they are not next.
func TestPauses(t *testing.T) {
	for _, tc := range []struct {
		held    time.Duration
		waiting int
		most    int
	}{
		{time.Minute, 1, 1},
		{time.Minute, 5, 5},
		{time.Minute, 10, 8},
		{time.Minute, 100, 8},
		{50 * time.Millisecond, 1, 10},
		{50 * time.Millisecond, 100, 71},
	} {
		t.Run(fmt.Sprintf("%d after %v", tc.waiting, tc.held), func(t *testing.T) {
			nextWaiter := store.Lease{Owner: other, Acquired: now.Add(-time.Hour), Left: store.PlaceTTL}
			due := make([]time.Time, tc.waiting)
			for i := range due {
				due[i] = now
			}
			asked := 0
			const seconds = 60
			for at := now; at.Before(now.Add(seconds * time.Second)); at = at.Add(time.Millisecond) {
				for i := range due {
					if due[i].After(at) {
						continue
					}
					row := store.Lease{Owner: mine, Acquired: at.Add(-tc.held), Left: time.Minute}
					d := store.Decide(store.Claim{Name: "job", Owner: fmt.Sprint(i), Waits: true}, at, row, nextWaiter)
					nextWaiter, due[i] = *d.Place, at.Add(d.Refusal.Again)
					asked++
				}
			}
			require.LessOrEqual(t, asked, tc.most*seconds+tc.waiting, "all ask at once in the beginning")
		})
	}
}

func TestPlace(t *testing.T) {
	for _, name := range []string{"job", strings.Repeat("a", 185), strings.Repeat("a", 200), strings.Repeat("🔒", 100)} {
		nextWaiter := store.Place(name)
		require.True(t, store.IsPlace(nextWaiter))
		require.NoError(t, store.Claim{Name: nextWaiter, Owner: mine}.ValidateKey(), "it can be released")
		require.ErrorIs(t, store.Claim{Name: nextWaiter, Owner: mine, TTL: ttl}.Validate(), store.ErrInvalid, "it cannot be acquired")
		require.NotEqual(t, nextWaiter, store.Place(name[:len(name)-1]+"x"))
	}
	require.True(t, store.IsPlace("Leasehold/Next/job"), "a collation may treat it as equal")
	require.False(t, store.IsPlace("leasehold/nextjob"))
	require.False(t, store.IsPlace("leasehold"))
}

func ExampleDecide() {
	now := time.Date(2026, 12, 1, 2, 0, 0, 0, time.UTC)
	held := store.Lease{Name: "nightly", Owner: "web-1:42/k2a", Acquired: now.Add(-time.Minute), Left: 23 * time.Second}
	claim := store.Claim{Name: "nightly", Owner: "web-2:17/x9c", TTL: 30 * time.Second, Waits: true}

	d := store.Decide(claim, now, held, store.Lease{})
	fmt.Println(d.Refusal.Next, "write", d.Place.Name, "for", d.Place.Left)

	// The holder releases the name. It is granted, and the next-waiter row is no longer needed.
	d = store.Decide(claim, now.Add(time.Second), store.Lease{}, *d.Place)
	fmt.Println(d.Refusal == nil, d.DropPlace)
	// Output:
	// true write leasehold/next/nightly for 800ms
	// true true
}

// TestDone checks that no claim waits in line for a finished row.
func TestDone(t *testing.T) {
	row := store.Lease{Name: "job", Owner: store.FinishedOwner(mine), Renewed: now, Left: 1500 * time.Millisecond}
	claim := store.Claim{Name: "job", Owner: mine, TTL: ttl, Waits: true, Waited: time.Hour}
	d := store.Decide(claim, now, row, store.Lease{})
	require.Equal(t, store.Decision{Refusal: &store.HeldError{Lease: row, Again: time.Second}}, d)
	require.True(t, d.Refusal.Done())
	require.EqualError(t, d.Refusal, `"job" stays locked: the run of me/1 ended at 2026-05-01T12:00:00Z; it is free again in 1.5s`)
	row.Left = 200 * time.Millisecond
	require.Equal(t, row.Left, store.Decide(claim, now, row, store.Lease{}).Refusal.Again)
	require.ErrorIs(t, store.ValidateInstance(store.Finished), store.ErrInvalid)
}
