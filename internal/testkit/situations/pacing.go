package situations

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// pacedPolls checks that each waiter delays the poll of the following one by one step, and by no more if several waiters
// arrive at once.
func pacedPolls(t *testing.T, site Site) {
	const inTurn, atOnce = 20, 8
	step := limits.Step(limits.ShortestPause)
	st := site.Open()
	grant(t, st, claim("job"))
	site.Backdate("job", -30*time.Minute) // the hold stays short, however long the test takes

	began := time.Now()
	_ = refusal(t, st, waiter(time.Hour)) // this waiter is next
	for i := range inTurn {
		got := refusal(t, st, waiter(0)).Again
		elapsed := time.Since(began)
		if elapsed < store.PlaceRenew { // otherwise the next-waiter row may have expired
			assert.InDelta(t, limits.ShortestPause+time.Duration(i)*step, got, float64(elapsed+step), "waiter %d", i)
		}
	}

	var burst sync.WaitGroup
	for range atOnce {
		burst.Go(func() {
			_, err := st.Acquire(t.Context(), waiter(0))
			held, refused := errors.AsType[*store.HeldError](err)
			if assert.True(t, refused, "not refused: %v", err) {
				assert.Less(t, held.Again, limits.ShortestPause+(inTurn+atOnce)*step+time.Since(began))
			}
		})
	}
	burst.Wait()
}
