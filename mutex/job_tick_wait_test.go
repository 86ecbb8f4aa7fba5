package mutex

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

func TestTickWaitDecides(t *testing.T) {
	const noOption, takeLimit = -1, 9 * time.Second
	began := time.Date(2027, time.March, 1, 12, 0, 0, 0, time.UTC)
	tick := jobs.Tick{At: began, Next: began.Add(time.Hour)}

	// heldFor returns the refusal by a holder whose row lasts for 30 minutes.
	heldFor := func(d time.Duration) *HeldError {
		const length = 30 * time.Minute
		return &HeldError{Lease: store.Lease{
			Owner: "web1/aaaaaaaaaaaaaaaa", Acquired: began, Renewed: began.Add(d), Expires: began.Add(length), Left: length - d,
		}}
	}
	down := &UnavailableError{Op: "acquire"}
	young, old := heldFor(takeLimit-1), heldFor(takeLimit)
	readers := heldFor(takeLimit)
	readers.Lease.Metadata = forReaders

	for name, c := range map[string]struct {
		wait        tickWait
		err         error
		after       time.Duration
		retries     bool
		inLineUntil time.Time
	}{
		"the tick is taken":              {tickWait{wait: time.Hour}, tick.TakenBy("job", young.Lease), 0, false, time.Time{}},
		"another error":                  {tickWait{wait: time.Hour}, ErrInvalid, 0, false, time.Time{}},
		"a short outage":                 {tickWait{wait: noOption}, down, 5*time.Minute - 1, true, time.Time{}},
		"a long outage":                  {tickWait{wait: noOption}, down, 5 * time.Minute, false, time.Time{}},
		"an outage of half a hold":       {tickWait{wait: noOption, minHold: time.Minute}, down, 30 * time.Second, false, time.Time{}},
		"an outage beyond WithWait":      {tickWait{wait: time.Second}, down, time.Second, false, time.Time{}},
		"the holder may take the tick":   {tickWait{}, young, takeLimit - 1, true, time.Time{}},
		"new holders keep coming":        {tickWait{}, young, takeLimit, false, time.Time{}},
		"the holder would have taken it": {tickWait{wait: noOption}, old, 0, false, time.Time{}},
		"within WithWait":                {tickWait{wait: time.Minute}, old, time.Minute - 1, true, began.Add(time.Minute)},
		"beyond WithWait":                {tickWait{wait: time.Minute}, old, time.Minute, false, began.Add(time.Minute)},
		"readers have the name":          {tickWait{wait: noOption, hasReaders: true}, readers, 0, true, tick.Next},
		"readers, and no wait":           {tickWait{hasReaders: true}, readers, 0, false, time.Time{}},
		"readers of another lock":        {tickWait{wait: noOption}, readers, 0, false, time.Time{}},
		"another writer has the name":    {tickWait{wait: noOption, hasReaders: true}, old, 0, false, time.Time{}},
	} {
		w := c.wait
		w.tick = tick
		w.began = began
		w.takeLimit = takeLimit

		err := w.verdict(c.err, began.Add(c.after))
		if c.retries {
			assert.NoError(t, err, name)
		} else {
			assert.Equal(t, c.err, err, name)
		}
		assert.Equal(t, c.inLineUntil, w.inLineUntil, name)
	}

	for minHold, want := range map[time.Duration]time.Time{0: began.Add(time.Hour), time.Minute: {}} {
		w := tickWait{tick: tick, began: began, wait: time.Hour, minHold: minHold, takeLimit: takeLimit}
		for range 2 {
			assert.NoError(t, w.verdict(young, began))
			assert.Zero(t, w.inLineUntil, "the same holder may still take the tick")
		}

		next := heldFor(0)
		next.Lease.Owner = "web2/bbbbbbbbbbbbbbbb"
		assert.NoError(t, w.verdict(next, began))
		assert.Equal(t, want, w.inLineUntil, "a second new holder, with a minimum hold of %v", minHold)
	}

	w := tickWait{tick: tick, began: began, wait: time.Hour, minHold: 30 * time.Minute, takeLimit: takeLimit}
	var taken *jobs.TickTakenError
	assert.ErrorAs(t, w.verdict(old, began.Add(takeLimit)), &taken, "a minimum hold has taken the tick")
}

func TestTickWaitCountsOnlyAnOutageAsLateness(t *testing.T) {
	began := time.Date(2027, time.March, 1, 12, 0, 0, 0, time.UTC)
	w := tickWait{began: began, wait: time.Hour}
	assert.Zero(t, w.lateness(began.Add(time.Second)))

	assert.NoError(t, w.verdict(&UnavailableError{Op: "acquire"}, began.Add(2*time.Second)))
	assert.Equal(t, 3*time.Second, w.lateness(began.Add(3*time.Second)))

	assert.NoError(t, w.verdict(&HeldError{}, began.Add(3*time.Second)))
	assert.Equal(t, 2*time.Second, w.lateness(began.Add(time.Minute)), "the wait in line does not count")
}
