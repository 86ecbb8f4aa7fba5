package display

import (
	"bufio"
	"io"
	"slices"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/store"
)

// Format selects how a list is printed.
type Format int

// The formats of a list.
const (
	Short     Format = iota // a table that fits the terminal
	Wide                    // a table with full names, owner IDs and times
	JSONLines               // one Row per line
)

// listBlock is the number of rows that are aligned and printed together.
const listBlock = 500

// listColumns describes the columns of the short list: name, holder, age, expiry and note.
var listColumns = []column{{cutMiddles, 10}, {cutHolders, 14}, {}, {}, {cutEnds, 4}}

// List prints leases in blocks as they arrive, so a long list needs no more memory than a short one.
type List struct {
	Jobs Jobs

	// Next returns the next-waiter rows of the given locks, by name. If a process is waiting, the short list gets a
	// column for them.
	Next func([]store.Lease) map[string]store.Lease

	out    *bufio.Writer
	format Format
	table  table
	leases []store.Lease // in the short list, the leases of the rows that are not printed yet
}

// NewList returns an empty list that prints to w. A width of 0 means no limit.
func NewList(w io.Writer, format Format, width int) *List {
	list := &List{out: bufio.NewWriter(w), format: format}
	switch format {
	case Short:
		list.table = table{width: width, columns: listColumns, fair: true, rows: [][]cell{listHeadings()}}
	case Wide:
		headings := cells("NAME", "OWNER", "SINCE", "EXPIRES", "", "NOTE")
		list.table = table{columns: make([]column, len(headings)), rows: [][]cell{headings}}
	case JSONLines:
	}

	return list
}

// Add appends a lease.
func (list *List) Add(l store.Lease) error {
	t := &list.table
	switch list.format {
	case Short:
		t.rows = append(t.rows, list.Jobs.cells(l, expiry(l)))
		list.leases = append(list.leases, l)
	case Wide:
		row := cells(Plain(l.Name), list.Jobs.owner(l), Stamp(l.Acquired), Stamp(l.Expires), expiry(l), Plain(l.Metadata))
		t.rows = append(t.rows, row)
	case JSONLines:
		return JSON(list.out, list.Jobs.Row(l))
	}

	if len(t.rows) < listBlock {
		return nil
	}
	return list.Flush()
}

// Flush prints the leases that Add has buffered.
func (list *List) Flush() error {
	list.addNext()
	for _, line := range list.table.lines() {
		_, _ = list.out.WriteString(line + "\n") // Flush returns the error below
	}

	list.table.rows = nil
	list.leases = nil
	return list.out.Flush()
}

// addNext inserts the NEXT column before the notes. The column appears with the first block in which a process is
// waiting.
func (list *List) addNext() {
	if list.Next == nil || len(list.leases) == 0 {
		return
	}

	t := &list.table
	nextWaiters := list.Next(list.leases)
	notes := len(listColumns) - 1
	rows := t.rows[len(t.rows)-len(list.leases):]

	if len(t.columns) == len(listColumns) {
		if !slices.ContainsFunc(list.leases, func(l store.Lease) bool { return nextWaiters[l.Name].Owner != "" }) {
			return
		}
		t.columns = slices.Insert(slices.Clone(listColumns), notes, column{cut: cutMiddles, least: 8})
		t.longest = nil
		t.rows = append([][]cell{slices.Insert(listHeadings(), notes, cell{text: "NEXT"})}, rows...)
		rows = t.rows[1:]
	}

	for i, l := range list.leases {
		rows[i] = slices.Insert(rows[i], notes, cell{text: Instance(nextWaiters[l.Name].Owner)})
	}
}

func listHeadings() []cell { return cells("NAME", "HOLDER", "HELD FOR", "EXPIRES", "NOTE") }

// Details returns the fields of one lease as rows for [Align]. next is its next-waiter row, or the zero Lease.
func Details(l, next store.Lease) [][]string {
	rows := [][]string{
		{"Name", Plain(l.Name)},
		{"Owner", Plain(l.Owner)},
		{"Since", Stamp(l.Acquired) + " (" + humanize.Age(l, l.Acquired) + " ago)"},
		{"Renewed", Stamp(l.Renewed) + " (" + humanize.Age(l, l.Renewed) + " ago)"},
		{"Expires", Stamp(l.Expires) + " (" + expiry(l) + ")"},
	}

	if l.Metadata != "" {
		rows = append(rows, []string{"Note", Plain(l.Metadata)})
	}
	if next.Owner != "" {
		waited := humanize.Age(next, next.Acquired)
		rows = append(rows, []string{"Next", Instance(next.Owner) + " (waiting for " + waited + ")"})
	}

	return rows
}

func expired(l store.Lease) bool { return l.Left <= 0 }

// expiry describes how long a lease is still valid, or how long ago it expired.
func expiry(l store.Lease) string {
	if expired(l) {
		return "expired " + humanize.Age(l, l.Expires) + " ago"
	}
	return "in " + humanize.Left(l)
}
