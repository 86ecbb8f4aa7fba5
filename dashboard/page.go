package dashboard

import (
	"html/template"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/internal/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// page is what page.html shows.
type page struct {
	Title, Prefix string
	Problem       string // why the store cannot be read
	Rows          []row
	More          bool

	Held, Awaited, Expiring int // numbers of rows

	Slots []string // how full each semaphore is

	Jobs            []jobRow
	MoreJobs        bool
	Failing, Paused int // numbers of jobs
}

// row is a lock on the page.
type row struct {
	store.Lease              // as people should see it
	Next         store.Lease // the place in line, or zero
	State        state
	Label        string
	Why          string // explains every state but held
	Bar, FullBar int64  // in milliseconds
}

// jobRow is a job on the page. The Outcome of a run is its class in page.css.
type jobRow struct {
	Now       jobs.Run   // the pause that is in force, or else the last run
	Runs      []jobs.Run // oldest first
	Took      string
	Succeeded string
}

// formats are the functions of page.html.
var formats = template.FuncMap{
	"text": humanize.Text, "instance": humanize.Instance,
	"age": humanize.Age, "ago": humanize.Ago, "left": humanize.Left, "stamp": stamp,
}

func stamp(t time.Time) string { return t.UTC().Format("Jan 2, 15:04:05 UTC") }

// state is a row's class in page.css.
type state string

const (
	held     state = "held"
	expiring state = "expiring"
	expired  state = "expired"
	broken   state = "broken"
	done     state = "done"
	failed   state = "failed"
	paused   state = "paused"
)

var explanations = map[state]string{
	expiring: "The holder should have renewed the lease by now.",
	expired:  "The holder has stopped renewing. Anybody can take the lock.",
	broken:   "An operator has taken the lock from its holder. It is free when the holder has stopped.",
	done:     "The work is finished. The name stays closed for its minimum hold.",
	failed:   "The work has not succeeded. The name stays closed for its minimum hold.",
	paused:   "An operator has paused the job. No run begins until the lease ends.",
}

// stateOf returns the state of a row that has this label in its job's history.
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
	case humanize.Remaining(l) < 0.4: // every setting renews with about half of the lease left, or more
		return expiring
	}
	return held
}

func (p *page) fill(snap snapshot) {
	p.More, p.MoreJobs = snap.more, snap.moreJobs
	for _, slots := range humanize.SlotsIn(snap.leases) {
		if len(slots.Taken) > 1 && !snap.more { // one such name may be chance, and a part of the rows gives a wrong count
			p.Slots = append(p.Slots, humanize.Text(slots.Name)+": "+slots.Count())
		}
	}
	for _, h := range snap.jobs {
		p.addJob(h)
	}
	for _, stored := range snap.leases {
		l, label := jobs.AsShown(stored), snap.histories[stored.Name].Label(stored)
		r := row{
			Lease: l, Next: snap.places[l.Name], State: stateOf(stored, label), Label: label,
			Bar:     max(l.Left-time.Since(snap.at), 0).Milliseconds(), // or an earlier reading would look like a renewal
			FullBar: max(l.Expires.Sub(l.Renewed).Milliseconds(), 1),
		}
		if r.Why = explanations[r.State]; label == "" || r.State == expired {
			r.Label = string(r.State)
		}
		if r.Next.Owner != "" {
			p.Awaited++
		}
		if r.State == held || r.State == expiring {
			p.Held++
		}
		if r.State == expiring {
			p.Expiring++
		}
		p.Rows = append(p.Rows, r)
	}
}

func (p *page) addJob(h jobs.History) {
	now := h.Current()
	row := jobRow{Now: now, Runs: slices.Clone(h[:min(len(h), jobs.Kept)]), Took: now.Length(), Succeeded: "none known"}
	slices.Reverse(row.Runs)
	if success, ok := h.Success(); ok {
		row.Succeeded = humanize.Ago(success.Ended())
	}
	switch now.Outcome {
	case jobs.Running:
		row.Took += " so far"
	case jobs.Succeeded:
	case jobs.Paused:
		row.Took = "until " + stamp(now.Began.Add(now.Took))
		p.Paused++
	default:
		p.Failing++
	}
	p.Jobs = append(p.Jobs, row)
}
