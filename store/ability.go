package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Finisher is implemented by stores that can keep a name locked for a while after the work is done. Such a minimum hold
// lets a short scheduled job run only once per tick, even if the clocks of its instances differ.
//
// The Acquire and every renewal make the row last until the end of the hold, so even a crash does not free the name early.
// The finished row is an ordinary one, so it also excludes clients that know nothing about minimum holds.
type Finisher interface {
	// Finish ends a live lease of exactly the claim's owner. If less than hold has passed since the lease was acquired,
	// the row stays. Its owner becomes the [FinishedOwner], and it expires hold after Acquired, or hold after now if
	// the store's clock was set back. Otherwise Finish deletes the row, as Release does.
	//
	// Finish returns the row that it left or deleted. It also succeeds if an earlier Finish, whose response was lost,
	// has already left the row. Its errors are those of Release. hold must be a whole number of milliseconds, and at
	// most [MaxHold].
	Finish(ctx context.Context, c Claim, hold time.Duration) (Lease, error)
}

// ValidateHold checks the hold argument of [Finisher.Finish]. Its errors match [ErrInvalid].
func ValidateHold(hold time.Duration) error {
	if hold < 0 || hold > MaxHold || hold%time.Millisecond != 0 {
		return fmt.Errorf("%w hold %v: it must be a whole number of milliseconds, at most 35 days", ErrInvalid, hold)
	}
	return nil
}

// Fencer is implemented by stores that can tie a transaction in the same database to a lease, so that the transaction
// commits only while the lease is held.
type Fencer interface {
	// Fence checks inside tx that the row still belongs to this grant, as Acquire returned it, and prevents other
	// grants of the name until tx ends. If the row has changed hands, the error matches [ErrLost] and tx must be rolled
	// back. Call Fence just before the commit, because renewals of the lease may have to wait for tx too.
	//
	// Fence compares the name, the owner and Acquired. The owner alone is not enough, because a delayed Acquire of that
	// owner may be applied after the lease has expired and another owner has come and gone.
	//
	// tx is a *sql.Tx, a wrapper with the same methods, or a transaction of the store's driver. Anything else results
	// in [ErrInvalid].
	Fence(ctx context.Context, tx any, grant Lease) error
}

// Notifier is implemented by stores that can report a release promptly, so that a waiter does not have to wait for its
// next poll.
type Notifier interface {
	// Listen calls freed with each released name for which a claim of this store is next in line, and perhaps with
	// other names too. When notifications start to arrive, it first calls freed(""), because any name may have been
	// released before that.
	//
	// Listen returns when ctx is canceled or the store can no longer report releases. It may use a connection of its
	// own.
	Listen(ctx context.Context, freed func(name string)) error
}

// Passer is implemented by stores that support handoffs. A handoff gives a name from one owner to the next in one step:
// an Acquire with a [Claim.Predecessor] also does the work of the predecessor's Release.
type Passer interface {
	// Passes reports whether st supports handoffs. That requires st to be this store itself, and not a wrapper around
	// it. A wrapper may rely on seeing a Release for every grant, so it must not become a Passer just by embedding one.
	// For the same reason, do not look for a Passer with [As].
	Passes(st Store) bool
}

// Surveyor is implemented by stores that can look at many names with one bulk read. A process can then wait for any of
// thousands of names at the cost of waiting for one.
type Surveyor interface {
	// Survey reads up to [MaxSurvey] different names. It changes nothing and does not wait for locked rows.
	Survey(ctx context.Context, names []string) (Survey, error)
}

// MaxSurvey is the largest number of names that Survey takes in one call.
const MaxSurvey = 10_000

// Survey is the result of a [Surveyor]'s bulk read.
type Survey struct {
	// Free lists the names that have neither a live row nor a live next-waiter row. They are in no particular order,
	// and are spelled as they were in the call.
	Free []string

	// Latest is the live row that was acquired last, and Left is the time until the first live row expires. Both are
	// zero if none of the names has a live row.
	Latest Lease
	Left   time.Duration
}

// ValidateSurvey checks the names of a Survey. Its errors match [ErrInvalid].
func ValidateSurvey(names []string) error {
	if len(names) > MaxSurvey {
		return fmt.Errorf("%w set of %d names: at most %d", ErrInvalid, len(names), MaxSurvey)
	}
	for _, name := range names {
		if err := errors.Join(ValidateName(name), validateUnreserved(name)); err != nil {
			return err
		}
	}
	return nil
}

// LineInspector is implemented by stores that can read next-waiter rows, which show operators who is next in line for
// a name.
type LineInspector interface {
	// NextInLine returns the live next-waiter rows of the given names, keyed by name. The Owner of such a row is next
	// in line, and has waited since the row's Acquired. Names that no process is waiting for are left out. NextInLine
	// changes nothing.
	NextInLine(ctx context.Context, names []string) (map[string]Lease, error)
}
