package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// TestNoCallerIsForgotten reports random events in a random order. After each event, either a request must be in
// flight, or Next must have returned a later time at which to call it again.
func TestNoCallerIsForgotten(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { play(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func play(t *testing.T, rng *rand.Rand) {
	q := Queue{NextWaiters: rng.IntN(2) == 0}
	now, wake := start, time.Time{}
	var callers []*Caller
	grants := 0
	over := func(list ...*Caller) {
		for _, c := range list {
			i := slices.Index(callers, c)
			require.GreaterOrEqual(t, i, 0, "a caller gets two results")
			callers = slices.Delete(callers, i, i+1)
		}
	}
	for range 2000 {
		switch n := rng.IntN(10); {
		case n < 2:
			c := &Caller{Claim: Claim{TTL: time.Duration(1+rng.IntN(2)) * time.Second}}
			if rng.IntN(2) == 0 {
				c.Until, c.Grace = now.Add(max(0, rng.N(3*time.Second)-time.Second)), rng.N(time.Second)
			}
			if rng.IntN(3) == 0 {
				c.Ends = now.Add(rng.N(10 * time.Second))
			}
			q.Join(now, c)
			callers = append(callers, c)
		case n < 3 && len(callers) > 0:
			c := callers[rng.IntN(len(callers))]
			require.True(t, q.Leave(c))
			over(c)
		case n < 4:
			q.ReleasedElsewhere(now)
		case q.state == asking:
			switch rng.IntN(9) {
			case 0, 1:
				if c := q.Granted(now); c != nil {
					over(c)
					grants++
				}
			case 2, 3, 4, 5:
				q.Refused(now, now, &store.HeldError{Lease: store.Lease{Owner: "a/b", Left: rng.N(time.Minute)}, Next: rng.IntN(2) == 0, Again: rng.N(time.Second)})
			case 6:
				q.Failed(now, 0)
			case 7:
				q.Unusable(now)
			case 8:
				over(q.FailedForGood()...)
			}
		case q.state == cleaning:
			q.Cleaned()
		case q.state == held:
			switch rng.IntN(4) {
			case 0:
				q.Lost(now)
			case 1:
				q.Successor(now) // other events may come before the release ends
			default:
				q.Released(now)
			}
		case !wake.IsZero():
			now = wake
		}
		s := q.Next(now)
		over(s.Over...)
		wake = s.At
		require.True(t, wake.IsZero() || wake.After(now), "Next wants to be called again at once")
		require.True(t, q.state != idle || !wake.IsZero() || len(callers) == 0 && s.Do == Done, "nothing will happen: %d callers wait", len(callers))
		for _, c := range callers {
			require.True(t, c.Until.IsZero() || !wake.IsZero() && !wake.After(c.Until.Add(c.Grace)), "a caller would wait too long")
		}
		now = now.Add(rng.N(10 * time.Millisecond))
	}
	require.Greater(t, grants, 20)
}
