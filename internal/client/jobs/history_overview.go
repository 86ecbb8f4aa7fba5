package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Overview holds the jobs whose names start with a prefix.
type Overview struct {
	Jobs   []Job              // sorted by name; a name that has never run is a job only while it is paused
	ByLock map[string]History // the history of each lock name, so every slot has its own
	More   bool               // a [Limit] was reached, so jobs may be missing
}

// Limit says when [ReadOverview] stops, and returns only some of the jobs. A field that is zero sets no limit.
type Limit struct {
	Jobs    int       // the number of jobs, however many slots they have
	Listing time.Time // when to stop listing records
	Lookups time.Time // when to start leaving out the jobs whose state requires a look at their locks
}

// alwaysListed is the number of rows that are listed even after [Limit].Listing. Otherwise a slow login could truncate
// the list of even the smallest table.
const alwaysListed = 2 * smallPage

// ReadOverview returns the jobs whose names start with prefix. Each has the history that [ReadSlots] returns, because a
// job is left out if the limit cuts off any of its records.
func ReadOverview(ctx context.Context, st store.Inspector, prefix string, limit Limit) (Overview, error) {
	byName, unread, err := listFrom(ctx, st, prefix, limit)
	if err != nil {
		return Overview{}, err
	}

	overview := Overview{ByLock: map[string]History{}, More: unread != ""}
	further := groupByJob(byName)
	for _, name := range slices.Sorted(maps.Keys(further)) {
		if strings.HasPrefix(unread, rowsFrom(name+" ")) { // the rows of all its slots begin like this
			continue
		}

		slots, err := settleSlots(ctx, lookupsUntil{st, limit.Lookups}, name, further[name], byName)
		if errors.Is(err, errTooLate) {
			overview.More = true
			continue
		}
		if err != nil {
			return Overview{}, err
		}
		maps.Copy(overview.ByLock, slots)

		// A prefix such as "export (" selects slots, but not their job.
		job := joinSlots(name, slots)
		if job.Current.Outcome != "" && strings.HasPrefix(name, prefix) {
			overview.Jobs = append(overview.Jobs, job)
		}
	}
	return overview, nil
}

// listFrom returns the records of the lock names that start with prefix. If the limit stops it, unread is the name of the
// first row that it has left out.
func listFrom(
	ctx context.Context, st store.Inspector, prefix string, limit Limit,
) (byName map[string][]Run, unread string, _ error) {
	byName = map[string][]Run{}
	counted := map[string]bool{}
	rows := 0
	for row, err := range st.List(ctx, rowsFrom(prefix)) {
		if err != nil {
			return nil, "", err
		}
		if !strings.Contains(row.Name, store.Records) {
			// The store does not support records, or a wrapper escapes their names. The records of a single job can still
			// be read.
			break
		}

		rows++
		if rows > alwaysListed && hasPassed(limit.Listing) {
			return byName, row.Name, nil
		}

		r, ok := parse(row)
		if !ok || !strings.HasPrefix(r.Name, prefix) {
			continue
		}

		endedPause := r.Outcome == Paused && r.Took <= r.Age
		if !endedPause {
			counted[r.job()] = true
		}
		if limit.Jobs > 0 && len(counted) > limit.Jobs {
			return byName, row.Name, nil
		}
		byName[r.Name] = append(byName[r.Name], r)
	}
	return byName, "", nil
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && time.Now().After(deadline) }

var errTooLate = errors.New("no time is left to look at the lock")

// lookupsUntil is a store whose Get sends no request after a deadline.
type lookupsUntil struct {
	store.Inspector
	deadline time.Time
}

func (l lookupsUntil) Get(ctx context.Context, name string) (store.Lease, error) {
	if hasPassed(l.deadline) {
		return store.Lease{}, errTooLate
	}
	return l.Inspector.Get(ctx, name)
}
