package mutex

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
)

func TestWriterWatchEndsTheWaitIfAnotherWriterMayHaveRun(t *testing.T) {
	const hold = time.Minute
	const owner = "web1/aaaaaaaaaaaaaaaa"
	origin := time.Date(2027, time.March, 1, 12, 0, 0, 0, time.UTC)

	// refusal returns a refusal by a row that was acquired and read at the given times on the store's clock.
	refusal := func(owner, metadata string, acquired, read time.Duration) *HeldError {
		return &HeldError{Lease: store.Lease{
			Owner: owner, Metadata: metadata, Acquired: origin.Add(acquired), Expires: origin.Add(read + time.Second), Left: time.Second,
		}}
	}
	readers := func(acquired, read time.Duration) error { return refusal(owner, forReaders, acquired, read) }
	reserved := func(read time.Duration) error {
		held := refusal(owner, "", 0, read)
		held.Reserved = true
		return held
	}
	writer := refusal(owner, "", 0, 0)
	finished := refusal(store.FinishedOwner(owner), forReaders, 0, 0)
	down := &UnavailableError{Op: "acquire"}

	for name, c := range map[string]struct {
		after   time.Duration
		reasons []error // all but the last one keep the writer waiting
		want    error
	}{
		"the same readers stay":          {0, []error{readers(0, 10*hold)}, nil},
		"readers take turns":             {0, []error{readers(hold-1, hold-1), readers(2*hold-2, 2*hold)}, nil},
		"a response is out of date":      {0, []error{readers(0, hold), readers(0, 0), readers(hold, hold)}, nil},
		"a hold fits before new readers": {0, []error{readers(hold, hold)}, errMayHaveRun},
		"the name is reserved":           {0, []error{reserved(hold - 1)}, nil},
		"a hold fits before that":        {0, []error{reserved(hold)}, errMayHaveRun},
		"a writer has the name":          {0, []error{writer}, writer},
		"a minimum hold has the name":    {0, []error{finished}, finished},
		"a short outage":                 {hold / 2, []error{down}, nil},
		"a long outage":                  {hold/2 + 1, []error{down}, down},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := writerWatch{minHold: hold}
				w.saw(refusal(owner, forReaders, 0, 0))
				time.Sleep(c.after)

				last := len(c.reasons) - 1
				for _, why := range c.reasons[:last] {
					assert.NoError(t, w.verdict(why))
				}
				assert.Equal(t, c.want, w.verdict(c.reasons[last]))
			})
		})
	}
}
