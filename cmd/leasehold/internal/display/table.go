package display

import (
	"slices"
	"strings"
)

// cell is a text and its style: the parameters of a terminal's SGR sequence, such as "1;33", or "".
type cell struct{ text, style string }

// Styles are parameters of SGR sequences, so they use the terminal's own colours.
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

// table prints text in columns. If it is wider than the terminal, it shortens some of them.
type table struct {
	width   int // the terminal's width; 0: no limit
	columns []column
	rows    [][]cell
	fair    bool  // a few long texts in the first column give way before all else
	plain   bool  // leave the styles out
	longest []int // for each column; it includes rows that were printed before, so later ones stay aligned
}

// column says how a column may be shortened. The zero value never is.
type column struct {
	cut   func(texts []string, width int)
	least int
}

const columnGap = 2

// Align returns rows of equal length as lines with aligned columns.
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

// Fit is like [Align], but breaks the last column into lines that fit a width. 0 means no limit.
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
	lines, texts := make([]string, len(t.rows)), make([]string, len(t.rows))
	for x, width := range t.widths() {
		for y, row := range t.rows {
			texts[y] = row[x].text
		}
		if width < t.longest[x] {
			t.columns[x].cut(texts, width)
		}
		for y, text := range texts {
			lines[y] += t.paint(t.rows[y][x].style, text) + strings.Repeat(" ", max(width-widthOf(text), 0)+columnGap)
		}
	}
	for y, line := range lines {
		lines[y] = strings.TrimRight(line, " ")
	}
	return lines
}

// widths divides the terminal's width among the columns. They give way from the right, so names are cut last. In a
// very narrow terminal the lines stay too long.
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
	if t.fair && t.width > 0 && excess > 0 && len(t.rows) > 0 {
		less := min(excess, max(widths[0]-t.usual(), 0))
		widths[0] -= less
		excess -= less
	}
	for x, c := range slices.Backward(t.columns) {
		if less := min(excess, widths[x]-c.least); t.width > 0 && c.cut != nil && less > 0 {
			widths[x] -= less
			excess -= less
		}
	}
	return widths
}

// usual returns a width that half of the texts in the first column fit, within a third and a half of the terminal.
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
