package mutex

import (
	"context"

	"github.com/aaravsoft/leasehold/guard"
)

// These types are aliases, so that most programs need to import only this package.
type (
	// A Guard represents a held lock. Pass its Context to the work, and call Unlock when the work is done.
	//
	// Its methods, such as DoTx, Fence, Err and Token, are documented at [guard.Guard]. To read about one of them, run:
	//
	//	go doc github.com/aaravsoft/leasehold/guard Guard.DoTx
	Guard = guard.Guard
	// LostError says why and when a lock was lost. It matches [ErrLost]. See [guard.LostError].
	LostError = guard.LostError
	// A Reason says why a lock was lost. See [guard.Reason].
	Reason = guard.Reason
)

// These are the reasons for which a lock can be lost.
const (
	Unconfirmed = guard.Unconfirmed // no renewal succeeded in time
	Taken       = guard.Taken       // the row belongs to another owner
	Gone        = guard.Gone        // the row has been deleted, or has expired
	Broken      = guard.Broken      // an operator has broken the lock
	Suspended   = guard.Suspended   // the machine was asleep, or its clock jumped forward
	Abandoned   = guard.Abandoned   // the work continued for longer than Drain after its context was canceled
)

// FromContext returns the guard with the given name from which ctx is derived. It lets a function that runs inside Do
// reach its guard, for example to read the fencing token. If there are several such guards, it returns the innermost
// one. The name of a semaphore from [Client.Counted] finds the guard of whichever slot the caller holds.
//
// FromContext also returns a guard that has been lost or unlocked, so check the guard's Err method if that matters.
func FromContext(ctx context.Context, name string) (*Guard, bool) {
	return guard.FromContext(ctx, name)
}
