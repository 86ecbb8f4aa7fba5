package storetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	ruleReserved    = "next-waiter-first rule: a free name is refused while its next-waiter row is live and belongs to another owner that has waited at least as long"
	ruleFreeName    = "next-waiter-first rule: a next-waiter row does not count when it has expired, or when the clock was set back"
	ruleNoGrant     = "next-waiter-first rule: a next-waiter row is never a reason to grant a name"
	ruleGivenUp     = "longest-waiter-is-next rule: a grant deletes the claim's own next-waiter row"
	ruleNext        = "longest-waiter-is-next rule: a refused claim that waits takes the next-waiter row if it is free, or if its owner has waited for less time"
	ruleKept        = "longest-waiter-is-next rule: a claim renews its own next-waiter row"
	rulePauses      = "paced-polling rule: a refusal says whether a waiting claim is next, or when it should ask again"
	ruleUnseen      = "paced-polling rule: Get and List leave next-waiter rows out"
	ruleNextWaiters = "NextInLine returns the live next-waiter rows of these names"
)

// waitingCases check the rules for fair waiting.
var waitingCases = []testCase{
	{name: "one claim is next, and the others ask again later", run: func(s *suite) {
		holder := s.take("job")
		first := waiter(time.Minute)
		s.next(first, ruleNext)
		l := s.holds(holder, ruleNoGrant)

		refusal, _ := s.ask(claim("job", long), ruleRefused)
		require.False(s, refusal.Next || refusal.Again != 0, "%s: this one does not wait", rulePauses)

		last := l.Acquired
		for range 20 {
			s.next(first, ruleKept) // on a slow server its next-waiter row would expire meanwhile
			at := s.notNext(waiter(0), rulePauses)
			require.True(s, at.After(last), "%s: later than the claim before it", rulePauses)
			last = at
		}
		require.Less(s, last.Sub(l.Acquired), time.Minute, rulePauses)
		s.next(first, ruleKept)
		s.sameRow(l, s.refuse(claim("job", long)), ruleNoGrant)
		s.grant(holder) // a next-waiter row never refuses the holder's own live row
	}},
	{name: "the claim that has waited longest is next", run: func(s *suite) {
		s.grant(claim("job", long))
		short, longer := waiter(time.Second), waiter(time.Hour)
		s.next(short, ruleNext)
		s.next(longer, ruleNext)
		s.notNext(short, ruleNext)
		s.next(longer, ruleKept)
		s.notNext(waiter(time.Minute), ruleNext)
	}},
	{name: "a free name is reserved for the claim that is next", run: func(s *suite) {
		for {
			next := waiter(time.Minute)
			until := s.reserve(next).Add(store.PlaceTTL)
			if s.refusedAsReserved(claim("job", long), next, until) == nil {
				continue
			}
			younger := waiter(time.Second)
			refusal := s.refusedAsReserved(younger, next, until)
			if refusal == nil {
				continue
			}
			require.False(s, refusal.Next, ruleNext)
			require.Positive(s, refusal.Again, rulePauses)

			older := waiter(time.Hour)
			s.grant(older)
			s.mustRelease(older)
			s.grant(next)
			return
		}
	}},
	{name: "a next-waiter row is renewed", needs: exact, run: func(s *suite) {
		holder, next := s.take("job"), waiter(time.Minute)
		for range 10 {
			s.next(next, ruleKept)
			s.elapse(store.PlaceRenew - time.Millisecond)
		}
		s.mustRelease(holder)
		refusal, _ := s.ask(claim("job", long), ruleKept)
		require.True(s, refusal.Reserved, ruleKept)
		s.grant(next)
	}},
	{name: "a next-waiter row expires", run: func(s *suite) {
		s.reserve(waiter(time.Minute))
		s.elapse(store.PlaceTTL + s.h.Slack)
		require.NoError(s, s.try(claim("job", long)), ruleFreeName)
	}},
	{name: "a grant deletes the next-waiter row", run: func(s *suite) {
		next := waiter(time.Minute)
		s.reserve(next)
		s.grant(next)
		s.mustRelease(next)
		require.NoError(s, s.try(claim("job", long)), ruleGivenUp)
	}},
	{name: "a next-waiter row can be released", run: func(s *suite) {
		const rule = "a next-waiter row can be released by its owner"
		next := waiter(time.Minute)
		s.reserve(next)
		s.lost(s.releaseNextWaiter(waiter(time.Minute)), ruleScoped)
		if r := s.releaseNextWaiter(next); r.Err != nil {
			s.lost(r, rule) // the next-waiter row had expired
		}
		require.NoError(s, s.try(claim("job", long)), rule)
	}},
	{name: "a next-waiter row and the clock set back", needs: steps, run: func(s *suite) {
		holder, next := s.take("job"), waiter(time.Minute)
		s.next(next, ruleNext)
		s.step(-10 * time.Minute)
		s.mustRelease(holder)
		require.NoError(s, s.try(claim("job", long)), ruleFreeName)
		s.next(waiter(0), "longest-waiter-is-next rule: the owner of a next-waiter row from the future counts as the one that has waited least")
	}},
	{name: "a next-waiter row is not a lease", run: func(s *suite) {
		for _, name := range []string{store.Place("job"), store.Place("")} {
			c := claim(name, long)
			s.class(s.try(c), store.ErrInvalid, ruleValidated)
			s.class(s.renew(c).Err, store.ErrInvalid, ruleValidated)
		}
	}},
	{name: "operators see no next-waiter rows", needs: inspector, run: func(s *suite) {
		s.take("job")
		next := waiter(time.Minute)
		s.next(next, ruleNext)
		require.Equal(s, []string{"job"}, names(s.list("")), ruleUnseen)
		require.Empty(s, s.list(store.Place("")), ruleUnseen)
		s.class(s.tryGet(store.Place("job")), store.ErrNotFound, ruleUnseen)
		s.class(s.tryBreak(store.Place("job"), next.Owner), store.ErrNotFound, ruleUnseen)
		s.next(next, ruleKept)
	}},
	{name: "operators see who is next", run: func(s *suite) {
		inspector, ok := store.As[store.LineInspector](s.st)
		if !ok {
			s.Skip("the store is not a store.LineInspector")
		}
		for _, name := range []string{"job é", strings.Repeat("j", 200)} {
			next := waiter(time.Minute)
			next.Name = s.take(name).Name
			becameNext := s.next(next, ruleNext)
			rows, err := inspector.NextInLine(s.Context(), []string{name, "job è"})
			require.NoError(s, err, ruleNextWaiters)
			if _, now := s.ask(claim(name, long), ruleNext); now.Sub(becameNext) < store.PlaceRenew { // else it may have expired
				require.Len(s, rows, 1, ruleNextWaiters)
				require.Equal(s, next.Owner, rows[name].Owner, ruleNextWaiters)
			}
		}
	}},
	{name: "one holder at a time", run: func(s *suite) { s.turns("job", 5*s.h.Rounds, true) }},
}

// waiter returns a claim of a new owner that has waited this long.
func waiter(waited time.Duration) store.Claim {
	c := claim("job", long)
	c.Waits, c.Waited = true, waited
	return c
}

// ask sends a claim that must be refused. It returns the refusal and the store's time.
func (s *suite) ask(c store.Claim, rule string) (*store.HeldError, time.Time) {
	s.Helper()
	return s.refusal(s.try(c), rule)
}

func (s *suite) refusal(err error, rule string) (*store.HeldError, time.Time) {
	s.Helper()
	shown := s.held(err, rule)
	held, _ := errors.AsType[*store.HeldError](err)
	return held, shown.Expires.Add(-shown.Left)
}

func (s *suite) next(c store.Claim, rule string) time.Time {
	s.Helper()
	refusal, at := s.ask(c, rule)
	require.False(s, refusal.Reserved, rule)
	require.True(s, refusal.Next, rule)
	require.Zero(s, refusal.Again, rulePauses)
	return at
}

// notNext returns the time at which the claim should ask again.
func (s *suite) notNext(c store.Claim, rule string) time.Time {
	s.Helper()
	refusal, at := s.ask(c, rule)
	require.False(s, refusal.Next, rule)
	require.Positive(s, refusal.Again, rulePauses)
	return at.Add(refusal.Again)
}

// reserve releases a name while a claim is next. It returns when the claim took the next-waiter row.
func (s *suite) reserve(next store.Claim) (taken time.Time) {
	s.Helper()
	holder := s.take(next.Name)
	taken = s.next(next, ruleNext)
	s.mustRelease(holder)
	return taken
}

// refusedAsReserved checks that a claim is refused until another owner's next-waiter row has expired. On a very slow
// machine that row may have expired already, which proves nothing. In that case refusedAsReserved cleans up and returns
// nil.
func (s *suite) refusedAsReserved(c, next store.Claim, until time.Time) *store.HeldError {
	s.Helper()
	l, err := s.st.Acquire(s.Context(), c)
	if err == nil {
		require.False(s, l.Acquired.Before(until.Add(-s.h.Granularity)), ruleReserved)
		s.mustRelease(c)
		s.releaseNextWaiter(next)
		return nil
	}
	refusal, _ := s.refusal(err, ruleReserved)
	require.True(s, refusal.Reserved, "%s: the refusal says that the name is reserved, not held", ruleReserved)
	require.Empty(s, refusal.Lease.Metadata, "%s: the refusal has only the owner and the times of the next-waiter row", ruleReserved)
	require.Equal(s, next.Name, refusal.Lease.Name, ruleReserved)
	require.Equal(s, next.Owner, refusal.Lease.Owner, "%s: the refusal shows who is next", ruleReserved)
	require.LessOrEqual(s, refusal.Lease.Left, store.PlaceTTL+s.h.Granularity, ruleReserved)
	return refusal
}

// releaseNextWaiter releases a claim's next-waiter row.
func (s *suite) releaseNextWaiter(c store.Claim) store.Result {
	s.Helper()
	return s.release(store.Claim{Name: store.Place(c.Name), Owner: c.Owner})
}

const ruleNotified = "notify-on-release rule: a release is reported to the listeners of the store that is next in line for the name"

// listenCases check the notify-on-release rule.
var listenCases = []testCase{
	// Two stores listen, and are next in line in turn. A release without a waiting claim is not reported.
	{name: "a release is reported", needs: notifier | queuer, run: func(s *suite) {
		ctx, cancel := context.WithCancel(s.Context())
		var listeners sync.WaitGroup
		defer listeners.Wait()
		defer cancel()
		var heard []chan string
		for _, st := range s.clients() {
			names := make(chan string, 100)
			heard = append(heard, names)
			n, _ := store.As[store.Notifier](st)
			listeners.Go(func() {
				assert.NoError(s, n.Listen(ctx, func(name string) { names <- name }), "Listen ends with its context")
			})
		}
		hear := func(names chan string, limit time.Duration) (name string, ok bool) {
			select {
			case name := <-names:
				return name, true
			case <-time.After(limit):
				return "", false
			}
		}
		for _, names := range heard {
			name, ok := hear(names, time.Minute)
			require.True(s, ok && name == "", "notify-on-release rule: Listen calls freed with no name when it starts to receive reports")
		}
		quiet := s.take("no waiter")
		s.mustRelease(quiet)
		for i, st := range s.clients() {
			reported := false
			for try := 0; try < 10 && !reported; try++ { // on a slow machine the next-waiter row may expire before the release
				holder, next := s.take(fmt.Sprint("job ", i)), waiter(time.Minute)
				next.Name = holder.Name
				s.held(errorOf(st.Acquire(s.Context(), next)), ruleNext)
				s.mustRelease(holder)
				for name, ok := hear(heard[i], time.Second); ok; name, ok = hear(heard[i], time.Second) {
					require.NotEqual(s, quiet.Name, name, ruleNotified)
					if reported = name == holder.Name; reported {
						break
					}
				}
				s.releaseNextWaiter(next)
			}
			require.True(s, reported, ruleNotified)
		}
	}},
}
