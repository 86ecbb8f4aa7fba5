package queue

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestPollsOfManyNamesGoTogether(t *testing.T) {
	const names, lasts = 200, 20 * time.Second
	for name, c := range map[string]struct {
		why       store.HeldError
		notified  bool
		pause     time.Duration
		perSecond int
	}{
		"next in line":           {store.HeldError{Next: true}, true, notifiedNext, 3},
		"without notifications":  {store.HeldError{Next: true}, false, maxNext, 9},
		"behind other processes": {store.HeldError{Again: time.Second}, true, time.Second, 2},
	} {
		t.Run(name, func(t *testing.T) {
			rng, start := rand.New(rand.NewPCG(1, 2)), time.Unix(1e9, 0)
			c.why.Lease = store.Lease{Acquired: start.Add(-time.Hour), Expires: start.Add(time.Hour), Left: time.Hour}
			var beat Beat
			queues, due := make([]Queue, names), make([]time.Time, names)
			for i := range queues {
				due[i] = start.Add(rng.N(time.Second))
				queues[i] = Queue{NextWaiters: true, Notified: c.notified, Beat: &beat}
				queues[i].Join(due[i], &Caller{})
			}
			bursts := map[time.Time]bool{}
			for {
				sent := slices.MinFunc(due, time.Time.Compare)
				if sent.Sub(start) > 2*time.Second+lasts {
					break
				}
				if sent.Sub(start) > 2*time.Second {
					bursts[sent] = true
				}
				for i := range queues {
					if due[i].Equal(sent) {
						require.Equal(t, Ask, queues[i].Next(sent).Do)
						responded := sent.Add(time.Duration(i+1) * 10 * time.Microsecond)
						queues[i].Refused(responded, sent, &c.why)
						due[i] = queues[i].Next(responded).At
						require.WithinRange(t, due[i], responded.Add(c.pause/8), responded.Add(c.pause))
					}
				}
			}
			assert.LessOrEqual(t, len(bursts), c.perSecond*int(lasts.Seconds()))
			assert.Less(t, len(beat.planned), 5)
		})
	}
}
