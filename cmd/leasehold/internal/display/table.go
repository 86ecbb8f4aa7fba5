package display

import (
	"slices"
	"strings"
)

// cell is a text with a style. The style is empty, or has the parameters of an ANSI SGR sequence, such as "1;33".
type cell struct {
	text  string
	style string
}

// The styles are SGR parameters, so they use the terminal's own color scheme.
const (
	bold    = "1"
	faint   = "2"
	red     = "31"
	green   = "32"
	yellow  = "33"
	newer   = "1;32"
	notable = "1;33"
)

func cells(texts ...string) []cell {
	row := make([]cell, len(texts))
	for i, text := range texts {
		row[i].text = text
	}
	return row
}

// table prints text in columns, and shortens some of them if it is wider than the terminal.
type table struct {
	width   int // the terminal's width, or 0 for no limit
	columns []column
	rows    [][]cell
	fair    bool  // shorten unusually long texts in the first column before anything else
	plain   bool  // print no styles
	longest []int // the longest text of each column, including earlier blocks, so that blocks stay aligned
}

// column describes how a column is shortened, and to what minimum width. With the zero value, it is never shortened.
type column struct {
	cut   func(texts []string, width int)
	least int
}

const columnGap = 2

// Align formats rows as lines with aligned columns. All rows must have the same number of columns.
func Align(rows [][]string) string {
	if len(rows) == 0 {
		return ""
	}
	t := table{columns: make([]column, len(rows[0]))}
	for _, row := range rows {
		t.rows = append(t.rows, cells(row...))
	}
	return strings.Join(t.lines(), "\n") + "\n"
}

// Fit is like [Align], but wraps the last column so that the lines fit into width. A width of 0 means no limit.
func Fit(rows [][]string, width int) string {
	if width == 0 {
		return Align(rows)
	}

	last := len(rows[0]) - 1
	for x := range last {
		widest := slices.MaxFunc(rows, func(a, b []string) int { return widthOf(a[x]) - widthOf(b[x]) })
		width -= widthOf(widest[x]) + columnGap
	}

	var broken [][]string
	for _, row := range rows {
		begin := row[:last:last]
		for _, line := range wrap(row[last], width) {
			broken = append(broken, append(begin, line))
			begin = make([]string, last)
		}
	}

	return Align(broken)
}

func (t *table) lines() []string {
	lines := make([]string, len(t.rows))
	texts := make([]string, len(t.rows))
	for x, width := range t.widths() {
		for y, row := range t.rows {
			texts[y] = row[x].text
		}
		if width < t.longest[x] {
			t.columns[x].cut(texts, width)
		}

		for y, text := range texts {
			padding := strings.Repeat(" ", max(width-widthOf(text), 0)+columnGap)
			lines[y] += t.paint(t.rows[y][x].style, text) + padding
		}
	}

	for y, line := range lines {
		lines[y] = strings.TrimRight(line, " ")
	}
	return lines
}

// widths divides the terminal's width among the columns. Columns are shortened from right to left, so names are
// shortened last. In a very narrow terminal, the lines remain too long.
func (t *table) widths() []int {
	if t.longest == nil {
		t.longest = make([]int, len(t.columns))
	}

	excess := -columnGap - t.width
	for x := range t.columns {
		for _, row := range t.rows {
			t.longest[x] = max(t.longest[x], widthOf(row[x].text))
		}
		excess += t.longest[x] + columnGap
	}

	widths := slices.Clone(t.longest)
	if t.width <= 0 || excess <= 0 {
		return widths
	}

	if t.fair && len(t.rows) > 0 {
		less := min(excess, max(widths[0]-t.usual(), 0))
		widths[0] -= less
		excess -= less
	}

	for x, c := range slices.Backward(t.columns) {
		less := min(excess, widths[x]-c.least)
		if c.cut != nil && less > 0 {
			widths[x] -= less
			excess -= less
		}
	}

	return widths
}

// usual returns the median width of the first column, limited to between a third and a half of the terminal's width.
func (t *table) usual() int {
	var widths []int
	for _, row := range t.rows {
		widths = append(widths, widthOf(row[0].text))
	}
	slices.Sort(widths)
	return max(min(widths[len(widths)/2], t.width/2), t.width/3, t.columns[0].least)
}

func (t *table) paint(style, text string) string {
	if style == "" || t.plain {
		return text
	}
	return "\x1b[" + style + "m" + text + "\x1b[m"
}
