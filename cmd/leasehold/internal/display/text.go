package display

import (
	"fmt"
	"regexp"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// Stamp formats a time in the local time zone, with the zone's offset.
func Stamp(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -0700") }

// Span formats a duration, such as "250ms" or "3m12s".
func Span(d time.Duration) string { return humanize.Span(d) }

// aside returns a text in parentheses with a leading space, or "" if the text is empty.
func aside(text string) string {
	if text == "" {
		return ""
	}
	return " (" + Plain(text) + ")"
}

// Instance returns the instance's name in an owner ID, escaped for display.
func Instance(owner string) string { return humanize.Instance(owner) }

// RefusedBy describes who holds the lock, or for whom it is reserved.
func RefusedBy(err *store.HeldError) string {
	if jobs.IsPausing(err) {
		return fmt.Sprintf("%s is about to be paused by %s", Quote(err.Lease.Name), Instance(err.Lease.Owner))
	}
	if err.Reserved {
		return fmt.Sprintf("%s is reserved for %s, which has waited longer",
			Quote(err.Lease.Name), Instance(err.Lease.Owner))
	}
	return HeldBy(err.Lease)
}

// HeldBy describes who holds a lease, and since when.
func HeldBy(l store.Lease) string {
	name := Quote(l.Name)
	holder := Instance(l.Owner)
	switch {
	case jobs.IsPause(l):
		return PausedBy(l)
	case store.IsFinished(l.Owner): // the row does not show whether the work succeeded
		return fmt.Sprintf("%s stays locked: the run of %s ended at %s; it is free again in %s",
			name, holder, Stamp(l.Renewed), Span(l.Left))
	case store.IsBroken(l.Owner):
		return fmt.Sprintf("%s was taken from %s by an operator; it is free at the latest in %s",
			name, holder, Span(l.Left))
	}

	return fmt.Sprintf("%s is held by %s since %s%s", name, holder, Stamp(l.Acquired), aside(l.Metadata))
}

// Plain escapes text from the store, so that it cannot control the terminal.
func Plain(s string) string { return humanize.Text(s) }

// Quote is like [Plain], but adds quotation marks. Unlike %q, it does not escape backslashes and joiners, so users can
// copy the text.
func Quote(s string) string { return `"` + Plain(s) + `"` }

var withinLine = regexp.MustCompile(`[^\n\t]+`)

// Printable is like [Plain], but keeps line breaks and tabs. It is for whole messages, which may quote text from the
// store.
func Printable(s string) string { return withinLine.ReplaceAllStringFunc(s, Plain) }
