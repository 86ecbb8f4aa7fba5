package display

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// JSON writes a value as one line of JSON. Characters that could control a terminal are written as JSON escapes, so the
// output is safe to print, and a parser still gets every string unchanged.
func JSON(w io.Writer, value any) error {
	var encoded strings.Builder
	enc := json.NewEncoder(&encoded)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(value); err != nil {
		return err
	}

	line := make([]byte, 0, encoded.Len())
	for _, r := range encoded.String() {
		if r == '\n' || !humanize.NeedsEscape(r) {
			line = utf8.AppendRune(line, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			line = fmt.Appendf(line, `\u%04x`, unit)
		}
	}

	_, err := w.Write(line)
	return err
}

// Row is the JSON form of a lease. It has no fencing token, because only the holder may use that.
type Row struct {
	Name        string    `json:"name"`
	Owner       string    `json:"owner"`
	Metadata    string    `json:"metadata"`
	Acquired    time.Time `json:"acquired"`
	Renewed     time.Time `json:"renewed"`
	Expires     time.Time `json:"expires"`
	LeftSeconds float64   `json:"left_seconds"`
	Expired     bool      `json:"expired"`
	Next        string    `json:"next,omitempty"` // the owner that is next in line; only show sets it

	Outcome jobs.Outcome `json:"outcome,omitempty"` // the outcome of the run that wrote the row
}

// Row returns the Row of a lease.
func (j Jobs) Row(l store.Lease) Row {
	row := Row{
		Name:        l.Name,
		Owner:       l.Owner,
		Metadata:    l.Metadata,
		Acquired:    l.Acquired.UTC(),
		Renewed:     l.Renewed.UTC(),
		Expires:     l.Expires.UTC(),
		LeftSeconds: l.Left.Seconds(),
		Expired:     expired(l),
	}

	if run, ok := j[l.Name].Behind(l); ok {
		row.Outcome = run.Outcome
	}
	if jobs.IsPause(l) {
		row.Outcome = jobs.Paused
	}
	return row
}
