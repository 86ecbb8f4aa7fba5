package display

import (
	"fmt"
	"regexp"
	"time"

	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/internal/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// Stamp formats a time for people, with its time zone.
func Stamp(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -0700") }

// Span formats a duration for people: "250ms", "3m12s".
func Span(d time.Duration) string { return humanize.Span(d) }

// aside returns a text in parentheses, to follow another one. An empty text stays empty.
func aside(text string) string {
	if text == "" {
		return ""
	}
	return " (" + Plain(text) + ")"
}

// Instance returns the part of an owner that people need.
func Instance(owner string) string { return humanize.Instance(owner) }

// RefusedBy says who holds the lock, or is next in line.
func RefusedBy(err *store.HeldError) string {
	if jobs.IsPausing(err) {
		return fmt.Sprintf("%s is about to be paused by %s", Quote(err.Lease.Name), Instance(err.Lease.Owner))
	}
	if err.Reserved {
		return fmt.Sprintf("%s is reserved for %s, which has waited longer", Quote(err.Lease.Name), Instance(err.Lease.Owner))
	}
	return HeldBy(err.Lease)
}

// HeldBy says who holds a lease, and since when.
func HeldBy(l store.Lease) string {
	name, holder := Quote(l.Name), Instance(l.Owner)
	switch {
	case jobs.IsPause(l):
		return PausedBy(l)
	case store.IsFinished(l.Owner): // the row does not say whether the work has succeeded
		return fmt.Sprintf("%s is closed: the run of %s ended at %s; it is free again in %s", name, holder, Stamp(l.Renewed), Span(l.Left))
	case store.IsBroken(l.Owner):
		return fmt.Sprintf("%s was taken from %s by an operator; it is free at the latest in %s", name, holder, Span(l.Left))
	}
	return fmt.Sprintf("%s is held by %s since %s%s", name, holder, Stamp(l.Acquired), aside(l.Metadata))
}

// Plain makes text from the store safe to print. Other programs wrote it, and it must not control this terminal.
func Plain(s string) string { return humanize.Text(s) }

// Quote is [Plain] in quotation marks. Unlike %q it leaves backslashes and joiners alone, so the text can be copied.
func Quote(s string) string { return `"` + Plain(s) + `"` }

var withinLine = regexp.MustCompile(`[^\n\t]+`)

// Printable is [Plain] for whole messages, which may quote such text. It keeps line breaks and tabs.
func Printable(s string) string { return withinLine.ReplaceAllStringFunc(s, Plain) }
