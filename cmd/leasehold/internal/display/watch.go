package display

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

// WatchInterval is how often list --watch reads the store.
const WatchInterval = time.Second

const (
	maxWatched = 10_000           // the maximum number of rows that the screen reads
	maxChanges = 8                // the number of changes that are shown below the list
	freshFor   = 10 * time.Second // how long a new holder is highlighted
	gaugeWidth = 10
)

// reading is the result of one read of the store.
type reading struct {
	leases []store.Lease
	jobs   Jobs
	unread string // the first name that was left out, if any
	err    error
}

func read(leases iter.Seq2[store.Lease, error]) (r reading) {
	for l, err := range leases {
		if err != nil || len(r.leases) == maxWatched {
			r.unread = l.Name
			r.err = err
			break
		}
		r.leases = append(r.leases, l)
	}
	return r
}

// covers reports whether the read got far enough to include the given name.
func (r reading) covers(name string) bool { return r.unread == "" || name < r.unread }

// watch is the state of list --watch. It does no I/O, so that tests can check each frame.
type watch struct {
	store   string
	explain func(error) string
	plain   bool

	reading      // the last successful read, but with the error of the most recent one
	known   bool // at least one read has succeeded
	tracker Tracker
	changes []Change
}

// look updates the state with a new read.
func (w *watch) look(r reading, now time.Time) {
	w.err = r.err
	if r.err != nil {
		return
	}

	// Only the first maxWatched rows are read. A name that merely moves into or out of that range has not changed.
	w.tracker.Begin()
	for _, l := range r.leases {
		c, changed := w.tracker.See(l, now)
		if changed && w.known && w.covers(c.name) {
			w.changes = append(w.changes, c)
		}
	}

	for _, c := range w.tracker.Missing(now) {
		if r.covers(c.name) {
			w.changes = append(w.changes, c)
		}
	}

	w.changes = w.changes[max(0, len(w.changes)-maxChanges):]
	w.reading = r
	w.known = true
}

// over returns "over " if rows were left out, to be printed before the number of locks.
func (w *watch) over() string {
	if w.unread != "" {
		return "over "
	}
	return ""
}

// frame returns the lines to draw on a terminal of the given size.
func (w *watch) frame(width, height int, now time.Time) []string {
	lines := w.head(width, now)
	var log []string
	if len(w.changes) > 0 {
		log = append([]string{""}, w.log(width)...)
	}

	shown := w.leases
	room := height - len(lines) - 1 - len(log)
	if len(shown) > room {
		shown = shown[:max(room-1, 1)]
	}

	lines = append(lines, w.list(shown, width).lines()...)
	if hidden := len(w.leases) - len(shown); hidden > 0 {
		lines = append(lines, w.paint(faint, fmt.Sprintf("and %s%d more", w.over(), hidden)))
	}
	return append(lines, log...)
}

// head returns the header, with the store on the left, and the number of locks and the time on the right.
func (w *watch) head(width int, now time.Time) []string {
	locks := fmt.Sprint(w.over(), len(w.leases), " locks")
	if len(w.leases) == 1 {
		locks = "1 lock"
	}

	right := "q quits  " + locks + "  " + now.Format(time.TimeOnly)
	left := cutMiddle(w.store, max(width-len(right)-columnGap, 8))
	gap := strings.Repeat(" ", max(width-len(right)-widthOf(left), 1))
	lines := []string{w.paint(bold, left) + gap + w.paint(faint, right)}
	if w.err != nil {
		text := strings.Join(strings.Fields(Printable(w.explain(w.err))), " ")
		lines = append(lines, w.paint(red, cutEnd(text, width)))
	}

	return append(lines, "")
}

func (w *watch) list(leases []store.Lease, width int) *table {
	t := &table{width: width, columns: listColumns, fair: true, plain: w.plain}
	head := cells("NAME", "HOLDER", "HELD FOR", "LEASE", "NOTE")
	for i := range head {
		head[i].style = faint
	}

	t.rows = append(t.rows, head)
	for _, l := range leases {
		row := w.jobs.cells(l, gauge(l))
		row[0].style = bold
		row[3].style = gaugeStyle(l)
		if expired(l) {
			row[1].style = faint
		} else if clock.Since(l, l.Acquired) < freshFor {
			row[1].style = newer
		}
		t.rows = append(t.rows, row)
	}

	return t
}

func (w *watch) log(width int) []string {
	t := &table{width: width, columns: []column{{}, {cutMiddles, 10}, {cutEnds, 44}}, plain: w.plain}
	for _, c := range w.changes {
		row := cells(c.at.Format(time.TimeOnly), Plain(c.name), c.text)
		row[0].style = faint
		if c.takeover {
			row[2].style = notable
		}
		t.rows = append(t.rows, row)
	}

	return t.lines()
}

func (w *watch) paint(style, text string) string { return (&table{plain: w.plain}).paint(style, text) }

// gauge draws a bar for the part of a lease that is left.
func gauge(l store.Lease) string {
	if expired(l) {
		return "expired"
	}
	full := int(humanize.Remaining(l)*gaugeWidth + 0.5)
	return strings.Repeat("━", full) + strings.Repeat("─", gaugeWidth-full) + " " + humanize.Left(l)
}

func gaugeStyle(l store.Lease) string {
	left := humanize.Remaining(l)
	heldByHandle := !expired(l) && handle.KindOf(l.Owner).HasHandle() // The lock of a handle needs no renewals.

	switch {
	case left > 0.5, heldByHandle:
		return green
	case left > 0.25:
		return yellow
	}
	return red
}
