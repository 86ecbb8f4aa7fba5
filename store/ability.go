package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Finisher is implemented by stores that can keep a name closed for a while after the work is done. Then a short
// scheduled job still runs only once per tick.
type Finisher interface {
	// Finish ends a live lease of exactly the claim's owner. If less than hold has passed since it was acquired, the
	// row stays: its owner becomes the [FinishedOwner], and it expires hold after Acquired, or after now if the store's
	// clock was set back. Otherwise Finish deletes it, as Release does.
	//
	// Finish returns the row that it left or deleted. It also succeeds if an earlier Finish without an answer has left
	// the row. Its errors are those of Release. hold is a whole number of milliseconds, at most [MaxHold].
	Finish(ctx context.Context, c Claim, hold time.Duration) (Lease, error)
}

// ValidateHold checks the hold of a [Finisher]. Its errors are of class [ErrInvalid].
func ValidateHold(hold time.Duration) error {
	if hold < 0 || hold > MaxHold || hold%time.Millisecond != 0 {
		return fmt.Errorf("%w hold %v: it must be a whole number of milliseconds, at most 35 days", ErrInvalid, hold)
	}
	return nil
}

// Fencer is implemented by stores that can tie a transaction on the same database to a lease: the transaction commits
// only while the lease is held.
type Fencer interface {
	// Fence checks inside tx that the row is still that of this grant, as Acquire returned it, and prevents other grants
	// until tx ends. Otherwise the error is of class [ErrLost], and tx must be rolled back. Call it last: renewals of the
	// lease may have to wait for tx too.
	//
	// It compares name, owner and Acquired. The owner alone is not enough: an Acquire that had no answer may be applied
	// after the lease has expired and another owner has come and gone.
	//
	// tx is a *sql.Tx, a wrapper with its methods, or a transaction of the store's driver; anything else is [ErrInvalid].
	Fence(ctx context.Context, tx any, grant Lease) error
}

// Notifier is implemented by stores that can report soon that a name may be free.
type Notifier interface {
	// Listen calls freed with each released name for which this store is next in line, and perhaps with others. When it starts to receive reports, it
	// calls freed(""): any name may have become free before that.
	//
	// Listen returns when ctx ends, or when the store cannot report releases any more. It may use a connection of its
	// own.
	Listen(ctx context.Context, freed func(name string)) error
}

// Passer is implemented by stores that can pass a name from one owner to the next in one step. An Acquire with a
// [Claim.Predecessor] then stands for that owner's Release too.
type Passer interface {
	// Passes reports whether st is this very store. A wrapper may rely on a Release for each grant, so it must not become
	// a Passer by embedding one. For the same reason, do not look for a Passer with [As].
	Passes(st Store) bool
}

// Surveyor is implemented by stores that can look at many names with one read (rule S20). Then a process can wait for
// any of thousands of names at the cost of waiting for one.
type Surveyor interface {
	// Survey looks at up to [MaxSurvey] different names.
	Survey(ctx context.Context, names []string) (Survey, error)
}

// MaxSurvey is the largest number of names that Survey takes in one call.
const MaxSurvey = 10_000

// Survey is the answer of a [Surveyor].
type Survey struct {
	// Free lists the names that have neither a live row nor a live [Place], in any order, spelled as in the call.
	Free []string

	// Latest is the live row that was acquired last, and Left is the time until the first live row expires. Both are
	// zero if none of the names has a live row.
	Latest Lease
	Left   time.Duration
}

// ValidateSurvey checks the names of a Survey. Its errors are of class [ErrInvalid].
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

// LineInspector is implemented by stores that can show operators who is next in line (rule S14).
type LineInspector interface {
	// NextInLine returns the live places of these names, by name. A place's Owner is next, and has waited since its
	// Acquired. Names for which no process waits are left out. It changes nothing.
	NextInLine(ctx context.Context, names []string) (map[string]Lease, error)
}
