package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/store"
)

func at(d time.Duration) time.Time { return start.Add(d) }

// join puts callers in line, and returns them.
func join(q *Queue, now time.Time, callers ...Caller) (all []*Caller) {
	for _, c := range callers {
		q.Join(now, &c)
		all = append(all, &c)
	}
	return all
}

func TestOrder(t *testing.T) {
	t.Run("first come, first served", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		all := join(q, start, Caller{}, Caller{}, Caller{})
		for _, c := range all {
			require.Equal(t, Ask, q.Next(start).Do)
			require.Same(t, c, q.Granted(start))
			require.NotEqual(t, Ask, q.Next(start).Do, "no request while the name is held")
			q.Released(start)
		}
		require.Equal(t, Done, q.Next(start).Do)
	})

	t.Run("a grant goes to the caller who is first when it arrives", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		all := join(q, start, Caller{}, Caller{})
		require.Equal(t, Ask, q.Next(start).Do)
		require.True(t, q.Leave(all[0]))
		require.Same(t, all[1], q.Granted(start))
		require.False(t, q.Leave(all[1]), "the caller has the name already")
	})

	t.Run("a caller without time for the work lets others go first", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		all := join(q, start, Caller{}, Caller{Ends: at(1050 * time.Millisecond)}, Caller{Ends: at(1090 * time.Millisecond)}, Caller{Ends: at(2 * time.Second)})
		for i, want := range []int{0, 3, 2, 1} { // without enough time, the one that has most of it
			now := at(time.Second)
			if i == 0 {
				now = start
			}
			require.Equal(t, Ask, q.Next(now).Do)
			require.Same(t, all[want], q.Granted(now), "the caller needs time for a hold of 100 ms, like the last one")
			if i == 0 {
				q.Released(at(100 * time.Millisecond))
			} else {
				q.granted = at(900 * time.Millisecond)
				q.Released(at(time.Second))
			}
		}
	})

	t.Run("a caller without a deadline does not overtake", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		all := join(q, start, Caller{}, Caller{Ends: at(1050 * time.Millisecond)}, Caller{})
		require.Equal(t, Ask, q.Next(start).Do)
		require.Same(t, all[0], q.Granted(start))
		q.Released(at(time.Second))
		require.Equal(t, Ask, q.Next(at(time.Second)).Do)
		require.Same(t, all[1], q.Granted(at(time.Second)), "it has 50 ms, and the last hold took a second")
	})

	t.Run("nobody overtakes a caller without a deadline", func(t *testing.T) {
		for _, last := range []time.Duration{90 * time.Millisecond, time.Hour} {
			q := &Queue{NextWaiters: true, hold: time.Second}
			all := join(q, start, Caller{Ends: at(50 * time.Millisecond)}, Caller{}, Caller{Ends: at(last)})
			for _, c := range all {
				require.Equal(t, Ask, q.Next(start).Do)
				require.Same(t, c, q.Granted(start))
				q.granted = at(-time.Second)
				q.Released(start)
			}
		}
	})

	t.Run("another TTL needs another owner id", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		all := join(q, start, Caller{Claim: Claim{TTL: 1}}, Caller{Claim: Claim{TTL: 2}})
		require.Equal(t, Claim{TTL: 1}, q.Next(start).Claim)
		require.True(t, q.Leave(all[0]))
		require.Nil(t, q.Granted(start), "no caller wants this grant any more")
		require.Equal(t, CleanUp, q.Next(start).Do)
		q.Cleaned()
		s := q.Next(start)
		require.Equal(t, Ask, s.Do)
		require.Equal(t, Claim{TTL: 2}, s.Claim)
		require.Same(t, all[1], q.Granted(start))
	})

	t.Run("a new owner id takes the next-waiter row before the name is released", func(t *testing.T) {
		q := &Queue{NextWaiters: true, Notified: true}
		all := join(q, start, Caller{Claim: Claim{Metadata: "a"}}, Caller{Claim: Claim{Metadata: "b"}})
		require.Equal(t, Ask, q.Next(start).Do)
		q.Refused(start, start, &store.HeldError{Lease: store.Lease{Left: time.Hour}, Next: true})
		require.Equal(t, Wait, q.Next(start).Do)
		require.True(t, q.Leave(all[0]))
		s := q.Next(start)
		require.Equal(t, at(minNext), s.At, "not at once: the first caller may change often")
		require.Equal(t, CleanUp, q.Next(s.At).Do)
		q.Cleaned()
		s = q.Next(s.At)
		require.Equal(t, Ask, s.Do)
		require.Equal(t, Claim{Metadata: "b"}, s.Claim)

		q.Refused(s.At, s.At, &store.HeldError{Lease: store.Lease{Left: time.Hour}, Next: true})
		join(q, s.At, Caller{Claim: Claim{Metadata: "c"}})
		require.True(t, q.Leave(all[1]))
		require.Equal(t, Wait, q.Next(s.At).Do)
		q.ReleasedElsewhere(s.At)
		require.Equal(t, CleanUp, q.Next(s.At).Do, "the name is free")
	})
}

func TestTries(t *testing.T) {
	try := Caller{Until: start, Grace: grace}
	t.Run("ten tries share one request while another process holds the name", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		join(q, start, try)
		s := q.Next(start)
		require.Equal(t, Ask, s.Do)
		require.False(t, s.Waits, "a try takes no next-waiter row")
		join(q, start, try, try, try, try, try, try, try, try, try)
		require.Empty(t, q.Next(start).Over, "the response is on its way")
		q.Refused(start, start, refusal(start, false, 0))
		s = q.Next(start)
		require.Len(t, s.Over, 1)
		require.Equal(t, Ask, s.Do, "the name may have become free before the others came")
		q.Refused(start, start, refusal(start, false, 0))
		require.Len(t, q.Next(start).Over, 9)
	})

	t.Run("a try does not overtake a waiter", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		join(q, start, Caller{})
		require.True(t, q.Next(start).Waits)
		q.Refused(start, start, refusal(start, true, 0))
		require.Equal(t, Wait, q.Next(start).Do)
		join(q, start, try)
		require.Len(t, q.Next(start).Over, 1)
	})

	t.Run("a grant that nobody wants is no response for a try", func(t *testing.T) {
		for _, others := range [][]Caller{{try}, {{}, try}} {
			q := &Queue{NextWaiters: true}
			gone := join(q, start, Caller{Claim: Claim{Metadata: "other"}})[0]
			require.Equal(t, Ask, q.Next(start).Do)
			join(q, start, others...)
			q.Leave(gone)
			require.Nil(t, q.Granted(start))
			require.Equal(t, Step{Do: CleanUp, At: at(grace)}, q.Next(start))
			q.Cleaned()
			s := q.Next(start)
			require.Equal(t, Ask, s.Do)
			require.Empty(t, s.Over)
		}
	})

	t.Run("a store that does not respond", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		join(q, start, try)
		require.Equal(t, at(grace), q.Next(start).At)
		s := q.Next(at(grace))
		require.Len(t, s.Over, 1)
		require.Equal(t, at(grace+minLinger), s.At)
		require.Equal(t, Cancel, q.Next(s.At).Do)
		require.Equal(t, Wait, q.Next(s.At).Do, "once")
		q.Failed(s.At, 0)
		require.Equal(t, CleanUp, q.Next(s.At).Do)
	})
}

// TestPolls checks when the store is asked again.
func TestPolls(t *testing.T) {
	held := func(since, left time.Duration) *store.HeldError {
		return &store.HeldError{Lease: store.Lease{Owner: "other", Acquired: start, Expires: at(since + left), Left: left}}
	}
	pause := func(q *Queue, why *store.HeldError) time.Duration {
		q.Refused(start, start, why)
		return q.poll.askAt.Sub(start)
	}

	t.Run("next in line", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		for since, want := range map[time.Duration]time.Duration{
			0: minNext, 20 * time.Millisecond: minNext, 200 * time.Millisecond: 50 * time.Millisecond, time.Second: maxNext, time.Hour: maxNext,
		} {
			why := held(since, time.Minute)
			why.Next = true
			require.Equal(t, want, pause(q, why))
		}
		why := held(time.Hour, 3*time.Millisecond)
		why.Next = true
		require.GreaterOrEqual(t, pause(q, why), 3*time.Millisecond, "the request is timed for the expiry")
		require.Less(t, pause(q, why), 3*time.Millisecond+aimJitter)
	})

	t.Run("not next", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		why := held(time.Hour, time.Minute)
		why.Again = 300 * time.Millisecond
		require.Equal(t, why.Again, pause(q, why))
		why.Again = time.Hour
		require.Equal(t, maxAgain, pause(q, why), "even if the store names a later time")
	})

	t.Run("without next-waiter rows, the back-off restarts with each holder", func(t *testing.T) {
		q := &Queue{}
		for _, ms := range []int{25, 50, 100, 200, 400, 800, 1000, 1000} {
			most := time.Duration(ms) * time.Millisecond
			wait := pause(q, held(time.Hour, time.Hour))
			require.GreaterOrEqual(t, wait, most/2)
			require.Less(t, wait, most)
		}
		why := held(time.Hour, time.Hour)
		why.Lease.Owner = "third"
		require.Less(t, pause(q, why), backoff.Retries.Min)
	})

	t.Run("a refusal without the time left", func(t *testing.T) {
		q := &Queue{}
		for range 10 {
			q.Refused(start, start, &store.HeldError{})
		}
		require.GreaterOrEqual(t, q.poll.askAt, at(backoff.Retries.Max/2))
	})

	t.Run("no response", func(t *testing.T) {
		q := &Queue{}
		q.Failed(start, 0)
		require.Less(t, q.poll.askAt, at(backoff.Retries.Min))
		q.Failed(start, 10*time.Second)
		require.Equal(t, at(10*time.Second), q.poll.askAt)
	})

	t.Run("the store says that the name may be free", func(t *testing.T) {
		q := &Queue{NextWaiters: true}
		join(q, start, Caller{})
		q.Next(start)
		q.MayBeFree(start)
		q.Refused(start, start, held(time.Hour, time.Hour))
		require.Equal(t, Ask, q.Next(start).Do, "the refusal may be older than the release")
		q.Refused(start, start, held(time.Hour, time.Hour))
		require.Equal(t, Wait, q.Next(start).Do)
		q.MayBeFree(start)
		require.Equal(t, Ask, q.Next(start).Do)
	})
}

// TestNotified checks a store that reports releases.
func TestNotified(t *testing.T) {
	q := &Queue{NextWaiters: true, Notified: true}
	join(q, start, Caller{})
	q.Next(start)
	next := &store.HeldError{Lease: store.Lease{Left: time.Hour}, Next: true}
	q.Refused(start, start, next)
	require.LessOrEqual(t, q.poll.askAt, at(maxNext), "the name may have been released just before the next-waiter row was taken")
	q.Next(at(maxNext))
	q.Refused(start, start, next)
	require.Equal(t, at(notifiedNext), q.poll.askAt)
	q.ReleasedElsewhere(start)
	require.Equal(t, Ask, q.Next(start).Do, "the name is free, and this process is next")

	other := &store.HeldError{Lease: store.Lease{Left: time.Hour}, Again: time.Second}
	q.Refused(start, start, other)
	q.ReleasedElsewhere(start)
	require.Equal(t, Wait, q.Next(start).Do, "another process is next")
}

// TestPause checks that a process sometimes leaves the name free for others if the store has no next-waiter rows.
func TestPause(t *testing.T) {
	q := &Queue{}
	join(q, start, Caller{})
	released := func(now time.Time) time.Duration {
		q.Released(now)
		return q.poll.askAt.Sub(now)
	}
	require.Zero(t, released(start), "a single release causes no pause")
	require.Zero(t, released(at(999*time.Millisecond)))
	require.Equal(t, 60*time.Millisecond, released(at(1200*time.Millisecond)), "5 % of the run")
	require.Zero(t, released(at(2200*time.Millisecond)), "after the pause, the time starts anew")
	require.Equal(t, time.Second, released(at(time.Hour)), "at most a second")

	q = &Queue{NextWaiters: true}
	join(q, start, Caller{})
	released(start)
	require.Zero(t, released(at(time.Hour)), "with next-waiter rows, no pause is needed")
}

// TestRun checks that a process may take the name several times before it goes to the end of the line.
func TestRun(t *testing.T) {
	q := &Queue{NextWaiters: true}
	join(q, start, Caller{})
	require.Equal(t, Ask, q.Next(start).Do)
	q.Refused(start, start, refusal(start, true, 0))
	now := at(time.Second)
	const trip, work = 4 * time.Millisecond, 26 * time.Millisecond
	for i := range 4 {
		s := q.Next(now)
		require.Equal(t, Ask, s.Do)
		require.Equal(t, now.Sub(start), s.Waited, "the process keeps its waiting time, use %d", i)
		require.NotNil(t, q.Granted(now.Add(trip)))
		now = now.Add(trip + work)
		q.Released(now)
		s = q.Next(now)
		if i < 3 {
			require.Equal(t, now.Add(maxWindowIdle), s.At, "no caller waits, but the run may continue")
		} else {
			require.Equal(t, Done, s.Do, "the run is over after 120 ms")
		}
		now = now.Add(time.Millisecond)
		join(q, now, Caller{})
	}
	s := q.Next(now)
	require.Equal(t, Ask, s.Do)
	require.Zero(t, s.Waited, "the process is last in line")

	q = &Queue{NextWaiters: true}
	join(q, start, Caller{})
	q.Next(start)
	require.NotNil(t, q.Granted(start))
	q.Released(start)
	require.Equal(t, Done, q.Next(start).Do, "without other processes there are no runs")
}
