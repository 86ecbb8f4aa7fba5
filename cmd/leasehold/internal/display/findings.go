package display

import (
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

// FindingRow is the JSON form of one of doctor's findings.
type FindingRow struct {
	Check  string `json:"check"`
	State  string `json:"state"`
	Found  string `json:"found"`
	Remedy string `json:"remedy"`
}

// NewFindingRow returns the FindingRow of a finding.
func NewFindingRow(f store.Finding) FindingRow {
	row := FindingRow{f.Check, "ok", f.Found, f.Remedy}
	if f.Problem {
		row.State = "problem"
	} else if f.Remedy != "" {
		row.State = "advice"
	}
	return row
}

// Findings returns doctor's findings as a table, with each remedy on lines of its own.
func (t Terminal) Findings(findings []store.Finding) string {
	styles := map[string]string{"ok": green, "advice": yellow, "problem": red}

	stateWidth := len("problem")
	checkWidth := 0
	for _, f := range findings {
		checkWidth = max(checkWidth, widthOf(Plain(f.Check)))
	}

	width := t.Width() - stateWidth - checkWidth - 2*columnGap
	out := table{columns: make([]column, 3), longest: []int{stateWidth, checkWidth, 0}, plain: t.plain()}
	for _, f := range findings {
		texts := wrap(Printable(f.Found), width)
		if f.Remedy != "" {
			texts = append(texts, wrap("→ "+Printable(f.Remedy), width)...)
		}
		state := NewFindingRow(f).State
		out.rows = append(out.rows, []cell{{state, styles[state]}, {text: Plain(f.Check)}, {text: texts[0]}})
		for _, text := range texts[1:] {
			out.rows = append(out.rows, cells("", "", text))
		}
	}

	return strings.Join(out.lines(), "\n") + "\n"
}
