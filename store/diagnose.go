package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/errtext"
)

// Diagnoser is implemented by stores that can check their setup.
type Diagnoser interface {
	// Diagnose checks what locks depend on, such as the connection, permissions, settings and latency. It returns
	// one Finding per check. If the database cannot be reached, the first Finding says why.
	//
	// Diagnose changes none of the application's locks, but it may take short-lived locks with names of its own. The SQL
	// stores of this module do that, and have a method DiagnoseReadOnly that does not.
	//
	// If ctx has a deadline, those stores stop trying locks after 40% of the time, so that a starting service keeps the
	// rest. If they have skipped or stopped the trial, the last Finding has the Check "locks", and says that locks are
	// not proven. They remove their rows even after ctx is canceled, and wait for that for another 10% of the time, or
	// for a second if that is longer. If commits hang, the removal continues in the background.
	Diagnose(ctx context.Context) []Finding
}

// Finding is the result of one check of a [Diagnoser].
type Finding struct {
	Check   string // what was checked, for example "encryption"
	Found   string // the result, for people
	Remedy  string // what to do about it; empty if all is well
	Problem bool   // locks do not work or are not safe until this is fixed
}

// FailedCheck returns the Finding of a check that failed with an error of the store.
func FailedCheck(check string, err error) Finding {
	f := Finding{
		Check:   check,
		Found:   err.Error(),
		Problem: true,
		Remedy:  "check that the store runs and can be reached from here, and that the port is right",
	}

	if wrong, ok := errors.AsType[*MisconfiguredError](err); ok {
		f.Remedy = wrong.Remedy
		if wrong.Err != nil {
			f.Found = errtext.Of(wrong.Err)
		} else if what, remedy, ok := strings.Cut(wrong.Remedy, ": "); ok {
			f.Found = what
			f.Remedy = remedy
		}
	}
	return f
}

const (
	measured = 9                      // how many renewals are timed
	slow     = 250 * time.Millisecond // the default TTL of 30 s gives a renewal over ten times as long
)

// CheckRoundTrip measures the store's latency. It renews a lease that does not exist, which changes nothing.
func CheckRoundTrip(ctx context.Context, s Store) Finding {
	const check = "round trip"
	owner := NewOwner("doctor")
	took := make([]time.Duration, 0, measured)
	for i := range measured + 1 {
		began := time.Now()
		if _, err := s.Renew(ctx, []Claim{{Name: "leasehold doctor", Owner: owner, TTL: time.Second}}); err != nil {
			return FailedCheck(check, err)
		}
		if i > 0 { // the first call may have to connect
			took = append(took, time.Since(began))
		}
	}

	slices.Sort(took)
	longest := took[measured-1]
	f := Finding{
		Check: check,
		Found: fmt.Sprintf("%v for a renewal, at most %v", roundForDisplay(took[measured/2]), roundForDisplay(longest)),
	}
	if longest > slow {
		f.Remedy = fmt.Sprintf("give locks a TTL of at least %v, "+
			"or find out what is slow: the network, the disks, or other work", (20 * longest).Round(time.Second))
	}
	return f
}

// roundForDisplay rounds a duration to two or three significant digits.
func roundForDisplay(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
