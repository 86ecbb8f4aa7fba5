package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

// state is the state of a lock. It doubles as a class name in page.css.
type state string

const (
	held     state = "held"
	expiring state = "expiring"
	broken   state = "broken"
	failed   state = "failed"
	done     state = "done"
	paused   state = "paused"
	expired  state = "expired"
)

// overdue is the fraction of a lease below which its renewal is overdue. With any settings, a holder renews while about
// half of the lease is left, or earlier.
const overdue = 0.4

// status is derived from a snapshot. It has the state of every lock and job, in the order of urgency, and their counts.
type status struct {
	locks []lock     // most urgent first
	jobs  []jobs.Job // most urgent first

	Locks, Held, Awaited, Expiring, Broken count
	Jobs, Failing, Paused, PartlyPaused    count
}

// count is a number of locks or jobs.
type count struct {
	N       int
	AtLeast bool // not all of them were read
}

// countOf counts the items that match. more says that the items are incomplete.
func countOf[T any](items []T, more bool, matches func(T) bool) count {
	c := count{AtLeast: more}
	for _, item := range items {
		if matches(item) {
			c.N++
		}
	}
	return c
}

// lock is a lease and its state.
type lock struct {
	store.Lease             // as it is stored
	Next        store.Lease // the next-waiter row, or the zero Lease
	State       state
	Label       string // the word for the state of a job's lock; see [jobs.History.Label]
}

func (l lock) awaited() bool { return l.Next.Owner != "" }

// judge returns the status of the names in a snapshot that start with prefix.
func judge(snap snapshot, prefix string) status {
	var s status
	for _, l := range snap.leases {
		if strings.HasPrefix(l.Name, prefix) {
			label := labelOf(l, snap.overview)
			s.locks = append(s.locks, lock{Lease: l, Next: snap.nextWaiters[l.Name], State: stateOf(l, label), Label: label})
		}
	}
	for _, job := range snap.overview.Jobs {
		if strings.HasPrefix(job.Name, prefix) {
			s.jobs = append(s.jobs, job)
		}
	}

	// The snapshot is sorted by name, and equally urgent rows stay in that order.
	slices.SortStableFunc(s.locks, func(a, b lock) int { return cmp.Compare(lockRank(a), lockRank(b)) })
	slices.SortStableFunc(s.jobs, func(a, b jobs.Job) int { return cmp.Compare(jobRank(a), jobRank(b)) })

	more := snap.moreLeases
	s.Locks = count{N: len(s.locks), AtLeast: more}
	s.Held = countOf(s.locks, more, func(l lock) bool { return l.State == held || l.State == expiring })
	s.Awaited = countOf(s.locks, more, lock.awaited)
	s.Expiring = countOf(s.locks, more, func(l lock) bool { return l.State == expiring })
	s.Broken = countOf(s.locks, more, func(l lock) bool { return l.State == broken })

	more = snap.overview.More
	s.Jobs = count{N: len(s.jobs), AtLeast: more}
	s.Failing = countOf(s.jobs, more, jobs.Job.NeedsAttention)
	s.Paused = countOf(s.jobs, more, jobs.Job.Paused)
	s.PartlyPaused = countOf(s.jobs, more, jobs.Job.PartlyPaused)
	return s
}

func labelOf(l store.Lease, overview jobs.Overview) string {
	history, known := overview.ByLock[l.Name]
	label := history.Label(l)
	if label == store.Finished && !known && overview.More {
		return jobs.Ended // the unread history may say that the work has failed
	}
	return label
}

func stateOf(l store.Lease, label string) state {
	switch {
	case l.Left <= 0:
		return expired
	case jobs.IsPause(l):
		return paused
	case label == store.Finished, label == jobs.Ended:
		return done
	case label != "":
		return failed
	case store.IsBroken(l.Owner):
		return broken
	case humanize.Remaining(l) < overdue && !handle.KindOf(l.Owner).HasHandle(): // a handle needs no renewal
		return expiring
	}
	return held
}

// lockRank returns a lower number for a more urgent lock.
func lockRank(l lock) int {
	switch {
	case l.State == broken:
		return 0
	case l.State == expiring:
		return 1
	case l.awaited():
		return 2
	case l.State == held: // the locks below belong to jobs, which also have rows in the table of jobs
		return 3
	case l.State == failed:
		return 4
	case l.State == paused:
		return 5
	case l.State == done:
		return 6
	}
	return 7
}

// jobRank returns a lower number for a more urgent job.
func jobRank(job jobs.Job) int {
	switch {
	case job.NeedsAttention():
		return 0
	case job.Current.Outcome != jobs.Succeeded, job.PartlyPaused(): // it is paused or running, for example
		return 1
	}
	return 2
}
