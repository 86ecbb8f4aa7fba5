package sqlpool

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store/internal/budget"
)

func TestWaitForTheBudgetCountsOnlyWhileSessionsAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g growth
		g.end(g.begin(), maxStall, nil) // an expensive first login
		responded := time.Now()
		delay := func(p budget.Priority) time.Duration {
			return g.delay(newDemand(t.Context(), Call{Priority: p, waited: maxStall}), responded)
		}

		time.Sleep(time.Second)
		assert.Equal(t, maxStall-time.Second, delay(budget.Ordinary), "the call has mostly waited for that login")
		assert.Negative(t, delay(budget.Renewing), "a renewal has no time left")

		time.Sleep(maxStall)
		assert.Zero(t, delay(budget.Ordinary), "the session was silent during the whole wait")
	})
}

func TestSecondSessionFollowsSoonOnlyAfterABearableLogin(t *testing.T) {
	backoffAfter := func(cost time.Duration) time.Duration {
		var g growth
		g.end(g.begin(), cost, nil)
		return g.backoffEnd.Sub(g.ended)
	}

	unlockWait := limits.Release(time.Minute)
	assert.Less(t, backoffAfter(unlockWait/2-time.Millisecond), unlockWait)
	assert.Greater(t, backoffAfter(unlockWait/2), time.Minute)
}
