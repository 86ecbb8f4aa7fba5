package jobs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// The stored format of a pause. It must never change, because all releases share the table; compat_test has a sample.
//
// A pause is a finished row (see [store.Finisher]) whose metadata is "[paused by WHO] NOTE". If a minimum hold is in
// force when the pause begins, the pause reuses that run's row and owner, so the name is never free in between. The
// metadata then ends with the time at which the hold ends, so that Resume can restore it.
const (
	pausedBy   = "[paused by "
	holdFormat = " (minimum hold until %s)"
)

var holdSuffix = regexp.MustCompile(` \(minimum hold until (\S+)\)$`)

// AsShown returns a row in the form in which it is displayed. For a pause, it sets Owner to who paused the job,
// Acquired to when, and Metadata to the note. It returns other rows unchanged.
func AsShown(l store.Lease) store.Lease {
	held := store.HeldError{Lease: l}
	if !held.Paused() {
		return l
	}

	text := holdSuffix.ReplaceAllString(l.Metadata, "")
	text = strings.TrimPrefix(text, pausedBy)
	who, note, _ := strings.Cut(text+" ", "] ") // without a note, the stored text ends with the bracket

	l.Owner = who
	l.Metadata = strings.TrimSpace(note)
	l.Acquired = l.Renewed
	return l
}

// holdEnd returns when the minimum hold in a finished row ends. It returns the zero time for a pause that covers no
// hold.
func holdEnd(l store.Lease) time.Time {
	if !IsPause(l) {
		return l.Expires
	}

	var end time.Time
	if found := holdSuffix.FindStringSubmatch(l.Metadata); found != nil {
		end, _ = time.Parse(time.RFC3339Nano, found[1])
	}
	return end
}

// holdLeft returns the time until [holdEnd] as a valid TTL, or zero if the hold is over.
func holdLeft(l store.Lease) time.Duration {
	return limits.WholeMillis(min(max(holdEnd(l).Sub(clock.DatabaseTime(l)), 0), store.MaxHold))
}

// Pause is a request to keep a name locked.
type Pause struct {
	Name     string
	Instance string
	Note     string
	For      time.Duration
	Slot     int // see [Run]
}

func (p Pause) claim() store.Claim {
	text := strings.TrimSpace(pausedBy + p.Instance + "] " + p.Note)
	return store.Claim{
		Name:     p.Name,
		Owner:    store.FinishedOwner(store.NewOwner(p.Instance)),
		TTL:      limits.WholeMillis(p.For),
		Metadata: text,
	}
}

// Validate checks the request. Its errors match [store.ErrInvalid].
func (p Pause) Validate() error {
	if p.For <= 0 || p.For > store.MaxHold {
		return fmt.Errorf("%w pause of %v: it must be from 1ms to 35 days", store.ErrInvalid, humanize.Exact(p.For))
	}
	if !utf8.ValidString(p.Note) {
		return fmt.Errorf("%w note: it must be valid UTF-8", store.ErrInvalid)
	}

	longest := p.claim()
	longest.Metadata += fmt.Sprintf(holdFormat, time.RFC3339Nano)
	return errors.Join(store.ValidateInstance(p.Instance), longest.Validate())
}

// pauseOver returns the claim that turns a finished row into the pause c. If the row's minimum hold lasts longer than
// the pause, the claim lasts until the end of the hold.
func pauseOver(row store.Lease, c store.Claim) store.Claim {
	c.Owner = row.Owner
	c.Waits = false
	if rest := holdLeft(row); rest > 0 {
		c.TTL = max(c.TTL, rest)
		c.Metadata += fmt.Sprintf(holdFormat, holdEnd(row).UTC().Format(time.RFC3339Nano))
	}
	return c
}
