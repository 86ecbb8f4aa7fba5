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
	State, Why   string      // see stateOf
	Label        string
	Bar, FullBar int64 // in milliseconds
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

// stateOf returns the class in page.css of a row that has this label in its job's history, and explains it.
func stateOf(l store.Lease, label string) (state, why string) {
	switch {
	case l.Left <= 0:
		return "expired", "The holder has stopped renewing. Anybody can take the lock."
	case jobs.IsPause(l):
		return "paused", "An operator has paused the job. No run begins until the lease ends."
	case label == store.Finished, label == jobs.Ended:
		return "done", "The work is finished. The name stays closed for its minimum hold."
	case label != "":
		return "failed", "The work has not succeeded. The name stays closed for its minimum hold."
	case store.IsBroken(l.Owner):
		return "broken", "An operator has taken the lock from its holder. It is free when the holder has stopped."
	case humanize.Remaining(l) < 0.4: // every setting renews with about half of the lease left, or more
		return "expiring", "The holder should have renewed the lease by now."
	}
	return "held", ""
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
			Lease: l, Next: snap.places[l.Name], Label: label,
			Bar:     max(l.Left-time.Since(snap.at), 0).Milliseconds(), // or an earlier reading would look like a renewal
			FullBar: max(l.Expires.Sub(l.Renewed).Milliseconds(), 1),
		}
		if r.State, r.Why = stateOf(stored, label); label == "" || l.Left <= 0 {
			r.Label = r.State
		}
		if r.Next.Owner != "" {
			p.Awaited++
		}
		if r.State == "held" || r.State == "expiring" {
			p.Held++
		}
		if r.State == "expiring" {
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
