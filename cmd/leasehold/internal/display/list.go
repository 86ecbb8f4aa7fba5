package display

import (
	"bufio"
	"io"
	"slices"

	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/store"
)

// Format is the form of a list.
type Format int

// The forms of a list.
const (
	Short     Format = iota // a table that fits the terminal
	Wide                    // a table with whole texts, owners and times
	JSONLines               // a [Row] on each line
)

// listBlock is how many rows are aligned and printed together.
const listBlock = 500

// listColumns are those of name, holder, age, expiry and note.
var listColumns = []column{{cutMiddles, 10}, {cutHolders, 14}, {}, {}, {cutEnds, 4}}

// List prints leases as they come, so a long list needs no more memory than a short one.
type List struct {
	Jobs Jobs

	// Next returns the places in line of some locks, by name. The short list has a column for them, if a process waits.
	Next func([]store.Lease) map[string]store.Lease

	out    *bufio.Writer
	format Format
	table  table
	leases []store.Lease // of the table's last rows, in the short list
}

// NewList begins a list. A width of 0 means no limit.
func NewList(w io.Writer, format Format, width int) *List {
	list := &List{out: bufio.NewWriter(w), format: format}
	switch format {
	case Short:
		list.table = table{width: width, columns: listColumns, fair: true, rows: [][]cell{listHeadings()}}
	case Wide:
		list.table = table{columns: make([]column, 6), rows: [][]cell{cells("NAME", "OWNER", "SINCE", "EXPIRES", "", "NOTE")}}
	case JSONLines:
	}
	return list
}

// Add appends a lease.
func (list *List) Add(l store.Lease) error {
	t := &list.table
	switch list.format {
	case Short:
		t.rows, list.leases = append(t.rows, list.Jobs.cells(l, expiry(l))), append(list.leases, l)
	case Wide:
		t.rows = append(t.rows, cells(Plain(l.Name), list.Jobs.owner(l), Stamp(l.Acquired), Stamp(l.Expires), expiry(l), Plain(l.Metadata)))
	case JSONLines:
		return JSON(list.out, list.Jobs.Row(l))
	}
	if len(t.rows) < listBlock {
		return nil
	}
	return list.Flush()
}

// Flush prints the leases that Add has kept back.
func (list *List) Flush() error {
	list.addNext()
	for _, line := range list.table.lines() {
		_, _ = list.out.WriteString(line + "\n") // the writer keeps the error
	}
	list.table.rows, list.leases = nil, nil
	return list.out.Flush()
}

// addNext puts the column NEXT before the notes, from the first block on in which a process waits.
func (list *List) addNext() {
	if list.Next == nil || len(list.leases) == 0 {
		return
	}
	t, places, notes := &list.table, list.Next(list.leases), len(listColumns)-1
	rows := t.rows[len(t.rows)-len(list.leases):]
	if len(t.columns) == len(listColumns) {
		if !slices.ContainsFunc(list.leases, func(l store.Lease) bool { return places[l.Name].Owner != "" }) {
			return
		}
		t.columns, t.longest = slices.Insert(slices.Clone(listColumns), notes, column{cut: cutMiddles, least: 8}), nil
		t.rows = append([][]cell{slices.Insert(listHeadings(), notes, cell{text: "NEXT"})}, rows...)
		rows = t.rows[1:]
	}
	for i, l := range list.leases {
		rows[i] = slices.Insert(rows[i], notes, cell{text: Instance(places[l.Name].Owner)})
	}
}

func listHeadings() []cell { return cells("NAME", "HOLDER", "HELD FOR", "EXPIRES", "NOTE") }

// Details returns the facts about one lease, as rows for [Align]. next is the place in line, or zero.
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
		rows = append(rows, []string{"Next", Instance(next.Owner) + " (waiting for " + humanize.Age(next, next.Acquired) + ")"})
	}
	return rows
}

func expired(l store.Lease) bool { return l.Left <= 0 }

// expiry says how long a lease is still valid, or how long ago it expired.
func expiry(l store.Lease) string {
	if expired(l) {
		return "expired " + humanize.Age(l, l.Expires) + " ago"
	}
	return "in " + humanize.Left(l)
}
