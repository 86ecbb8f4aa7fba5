package jobs

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// historyWith returns a history that has the run, or no history if the run has no outcome.
func historyWith(r Run) History {
	if r.Outcome == "" {
		return nil
	}
	return History{r}
}

func TestExplainSkip(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	const hold, ttl = time.Hour, 30 * time.Second
	done, broken := store.FinishedOwner(owner), store.BrokenOwner(owner)

	// row returns a row that was acquired and last renewed so long ago, and lasts for two holds.
	row := func(owner string, acquired, renewed time.Duration) *store.HeldError {
		return &store.HeldError{Lease: store.Lease{
			Name: "report", Owner: owner, Acquired: noon.Add(-acquired), Renewed: noon.Add(-renewed),
			Expires: noon.Add(2*hold - acquired), Left: 2*hold - acquired,
		}}
	}
	plain := row(owner, time.Minute, 0)
	plain.Lease.Expires, plain.Lease.Left = noon.Add(ttl), ttl
	paused := row(done, 0, 0)
	paused.Lease.Metadata = "[paused by ada]"
	reserved := row(owner, hold, 0)
	reserved.Reserved = true
	pausing := row(done, 0, 0)
	pausing.Reserved = true
	taken := func(held *store.HeldError) error { return Tick{}.TakenBy("report", held.Lease) }

	once := Start{MinHold: hold}
	slots := Start{MinHold: hold, Slots: 2}
	thorough := Start{MinHold: hold, Thorough: true}
	scheduled := Start{Scheduled: true}
	both := Start{Scheduled: true, MinHold: hold}

	for name, c := range map[string]struct {
		start    Start
		err      error
		recorded Outcome
		want     Reason
		looksUp  bool
	}{
		"a run is working":              {once, row(owner, hold-1, ttl-1), "", SkipTaken, false},
		"a run has ended":               {once, row(done, hold-1, time.Minute), "", SkipTaken, false},
		"an earlier run is working":     {once, row(owner, hold, 0), "", SkipOverdue, false},
		"an earlier run has ended":      {once, row(done, hold, 0), "", SkipEarlierHold, false},
		"an earlier run fills a slot":   {slots, row(owner, hold, 0), "", SkipTaken, false},
		"an earlier hold fills a slot":  {slots, row(done, hold, 0), "", SkipEarlierHold, false},
		"no renewal and no record":      {once, row(owner, ttl, ttl), "", SkipCrashed, true},
		"a run with a longer TTL":       {once, row(owner, ttl, ttl), Running, SkipTaken, true},
		"a run that could not release":  {once, row(owner, ttl, ttl), Failed, SkipTaken, true},
		"a plain lock":                  {once, plain, "", SkipOtherWork, true},
		"a run with a shorter hold":     {once, plain, Running, SkipTaken, true},
		"a crash with a shorter hold":   {once, plain, Unfinished, SkipCrashed, true},
		"a waiter is next":              {once, reserved, "", SkipOtherWork, true},
		"a pause":                       {thorough, paused, "", SkipOperator, false},
		"a pause is next":               {once, pausing, "", SkipOperator, false},
		"a broken lock":                 {once, row(broken, 0, 0), "", SkipOperator, false},
		"a crash with a shorter TTL":    {thorough, row(owner, 0, 0), Unfinished, SkipCrashed, true},
		"an end that was not recorded":  {thorough, row(done, 0, 0), Unfinished, SkipTaken, true},
		"an overdue run has crashed":    {thorough, row(owner, hold, 0), Unfinished, SkipOverdue, true},
		"the tick's run is working":     {both, taken(row(owner, hold, 0)), "", SkipTaken, false},
		"the tick's run has ended":      {both, taken(row(done, hold, hold)), "", SkipTaken, false},
		"the tick's run has crashed":    {scheduled, taken(row(owner, ttl, ttl)), Unfinished, SkipCrashed, true},
		"no tick, but a run is working": {scheduled, row(owner, 0, 0), Running, SkipOverdue, true},
		"no tick, but a run has ended":  {scheduled, row(done, 0, 0), "", SkipEarlierHold, true},
		"no tick, and no run":           {scheduled, plain, "", SkipOtherWork, true},
		"the tick has succeeded":        {scheduled, &TickOverError{Succeeded: true}, "", SkipTaken, false},
		"the tick is over":              {scheduled, &TickOverError{}, "", SkipTooLate, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lookedUp := false
				c.start.TTL = ttl
				c.start.HistoryOf = func(context.Context, store.Lease) History {
					lookedUp = true
					return historyWith(Run{Owner: owner, Outcome: c.recorded})
				}

				skip, refused := c.start.Explain(t.Context(), c.err)
				require.True(t, refused)
				assert.Equal(t, c.want, skip.Reason)
				assert.Equal(t, c.looksUp, lookedUp)
			})
		})
	}

	_, refused := once.Explain(t.Context(), store.ErrUnavailable)
	assert.False(t, refused)
}

func TestStartIsToldOnlyWhatIsKnownAboutThePreviousRun(t *testing.T) {
	const ttl = 30 * time.Second
	for _, c := range []struct {
		recorded  Outcome
		unrenewed time.Duration
		want      string
	}{
		{Running, 0, "is still working"},
		{Succeeded, 0, "still held the lock"},
		{Failed, ttl, "still held the lock"},
		{Unfinished, ttl - 1, "still held the lock"}, // it has released the lock, and is about to record its outcome
		{Unfinished, ttl, "probably crashed"},
		{"", 0, "it is unknown"},
	} {
		start := Start{Scheduled: true, TTL: ttl, HistoryOf: func(context.Context, store.Lease) History {
			return historyWith(Run{Owner: "web1/aaaaaaaaaaaaaaaa", Outcome: c.recorded, TTL: ttl})
		}}
		skip, _ := start.Explain(t.Context(), &store.HeldError{Lease: store.Lease{
			Owner: "web1/aaaaaaaaaaaaaaaa", Acquired: noon.Add(-time.Hour), Renewed: noon.Add(-c.unrenewed),
			Expires: noon.Add(ttl), Left: ttl,
		}})
		assert.False(t, skip.Routine())
		assert.Contains(t, skip.Why(), c.want, "%+v", c)
	}
}

func TestStartDoesNotBlameAPreviousRunForItsOwnTick(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	const ttl = 30 * time.Second
	own, earlier := noon.Add(-time.Hour), noon.Add(-2*time.Hour)

	for name, c := range map[string]struct {
		holder    string
		unrenewed time.Duration
		tick      time.Time
		outcome   Outcome
		want      Reason
	}{
		"its run is working":                {owner, 0, own, Running, SkipTaken},
		"its run has just succeeded":        {owner, 0, own, Succeeded, SkipTaken},
		"its run has just failed":           {owner, 0, own, Failed, SkipTaken},
		"its run is recording its outcome":  {owner, ttl - 1, own, Unfinished, SkipTaken},
		"its run has crashed":               {owner, ttl, own, Unfinished, SkipCrashed},
		"its run has left a minimum hold":   {store.FinishedOwner(owner), ttl, own, Failed, SkipTaken},
		"other work follows its success":    {"web2/bbbbbbbbbbbbbbbb", 0, own, Succeeded, SkipTaken},
		"other work follows its failure":    {"web2/bbbbbbbbbbbbbbbb", 0, own, Failed, SkipOtherWork},
		"an earlier run is working":         {owner, 0, earlier, Running, SkipOverdue},
		"an earlier run has a minimum hold": {store.FinishedOwner(owner), 0, earlier, Succeeded, SkipEarlierHold},
	} {
		start := Start{Scheduled: true, TTL: ttl, HistoryOf: func(context.Context, store.Lease) History {
			return History{{Owner: owner, Tick: c.tick, Outcome: c.outcome, TTL: ttl}}
		}}
		refusal := &NameHeldError{Tick: Tick{At: own}, Err: &store.HeldError{Lease: store.Lease{
			Owner: c.holder, Acquired: own, Renewed: noon.Add(-c.unrenewed), Expires: noon.Add(ttl), Left: ttl,
		}}}

		skip, _ := start.Explain(t.Context(), refusal)
		assert.Equal(t, c.want, skip.Reason, name)
		assert.Equal(t, c.want == SkipTaken || c.want == SkipCrashed, skip.TakenBy == owner, name)

		refusal.Repeat = true
		skip, _ = start.Explain(t.Context(), refusal)
		assert.False(t, skip.Routine(), name)
		assert.Contains(t, skip.Why(), "the tick of "+TickTime(own)+" is not repeated", name)
		assert.Equal(t, store.IsFinished(c.holder), strings.Contains(skip.Why(), "minimum hold"), name)
	}
}

func TestOnlyAManualRunLeavesItsTickFree(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	held := &store.HeldError{Lease: store.Lease{Owner: owner, Acquired: noon.Add(-time.Minute), Renewed: noon, Expires: noon}}

	for origin, want := range map[Origin]string{
		Repeated: "",
		Manual:   "a manual run is still working, so this tick is skipped",
	} {
		start := Start{Scheduled: true, TTL: time.Minute, HistoryOf: func(context.Context, store.Lease) History {
			return History{{Owner: owner, Tick: noon, Origin: origin, Outcome: Running}}
		}}
		skip, _ := start.Explain(t.Context(), &NameHeldError{Tick: Tick{At: noon}, Err: held})
		assert.Equal(t, want, skip.Why())
		assert.Equal(t, want == "", skip.Routine())
	}
}

func TestHolderOfTheNameAndTheTick(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	const hold, takeLimit = 30 * time.Minute, 9 * time.Second
	tick := Tick{At: noon, Next: noon.Add(time.Hour)}
	now := noon.Add(time.Second)

	for name, c := range map[string]struct {
		owner, metadata   string
		heldFor, lastsFor time.Duration
		mayTake, taken    bool
	}{
		"a new plain lock":           {owner, "", takeLimit - 1, time.Minute, true, false},
		"an older plain lock":        {owner, "", takeLimit, time.Minute, false, false},
		"a run with a hold":          {owner, "", time.Minute + time.Second, hold, false, true},
		"a run of the previous tick": {owner, "", time.Minute + time.Second + 1, hold, false, false},
		"a run that has ended":       {store.FinishedOwner(owner), "", 0, hold, false, true},
		"a pause":                    {store.FinishedOwner(owner), "[paused by ada]", 0, hold, false, false},
		"a broken lock":              {store.BrokenOwner(owner), "", 0, hold, false, false},
	} {
		acquired := now.Add(-c.heldFor)
		held := &store.HeldError{Lease: store.Lease{
			Owner: c.owner, Metadata: c.metadata, Acquired: acquired, Renewed: now,
			Expires: acquired.Add(c.lastsFor), Left: c.lastsFor - c.heldFor,
		}}
		assert.Equal(t, c.mayTake, MayTakeTick(held, takeLimit), name)
		assert.Equal(t, c.taken, tick.TakenByHold(held, hold, now) != nil, name)
		assert.NoError(t, tick.TakenByHold(held, 0, now), "%s, for a job without a hold", name)
	}
}
