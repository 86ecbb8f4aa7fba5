package scenario_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/breaker"
)

func TestOutageLogsItsStartAndItsEnd(t *testing.T) {
	bubble(t, "while the hook sees every probe", func(t *testing.T) {
		r := newRig(t)
		log, lines := logged()
		changes := 0
		c := r.client(mutex.Config{Logger: log, Hooks: mutex.Hooks{Breaker: func(breaker.State) { changes++ }}})

		for range 2 {
			before := len(lines())
			changes = 0
			r.outage(errDown)
			time.AfterFunc(45*time.Second, r.faults.Clear)

			require.NoError(t, c.Do(t.Context(), "job", workFor(time.Minute)))

			outage := lines()[before:]
			require.Len(t, outage, 4)
			require.Regexp(t, `WARN[^\n]*locks cannot be taken`, outage[:2])
			require.Regexp(t, `WARN[^\n]*store is open`, outage[:2])
			require.Regexp(t, `INFO[^\n]*locks can be taken again`, outage[2:])
			require.Regexp(t, `INFO[^\n]*store is closed`, outage[2:])
			require.Greater(t, changes, 20)
		}
	})
}

// A change passes through the breaker's queue before it reaches the client's. Whether it is still there at Close depends
// on the scheduler, so the test has many rounds.
func TestCloseWaitsForTheLastChangeOfTheBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()

		for _, ctx := range slices.Repeat([]context.Context{t.Context(), canceled}, 200) {
			r := newRig(t)
			var last breaker.Phase
			c := r.client(mutex.Config{Hooks: mutex.Hooks{Breaker: func(s breaker.State) { last = s.Phase }}})
			r.outage(errDown)
			time.AfterFunc(5*time.Second, r.faults.Clear)
			require.NoError(t, mustLock(t, c, "job").Unlock())

			_ = c.Close(ctx) // Even without time to wait for locks, it gives the hooks a moment.

			require.Equal(t, breaker.Closed, last)
		}
	})
}
