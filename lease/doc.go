// Package lease is a lock that its caller renews: nothing happens unless you call it. It has no timers, no renewals
// in the background, and no goroutines that outlive a call, unless the driver hangs. Each method makes one call to the
// store and returns its answer. Use it if your code has its own loop, or if it comes from the .NET package
// Aaravsoft.Distributed.Lease, which uses the same table. Otherwise use package mutex, whose guard renews itself and
// ends a context in time. To replace only the loop, hand a lease to [Lease.KeepAlive].
//
// # Return values
//
// A method returns nil where the .NET package returns true. Where that returns false or throws, it returns an error of
// exactly one class (see package store):
//
//	method       nil (true)                      false                            throws
//	TryAcquire   the lease is yours              ErrHeld (*store.HeldError:       ErrUnavailable, ErrMisconfigured
//	                                             who, since when, how long)
//	TryRenew     still yours, without a gap      ErrLost: stop                    ErrUnavailable: not a loss, try again;
//	             since the grant                                                  ErrMisconfigured
//	TryRelease   the row was deleted while it    ErrLost: it was not yours any    ErrUnavailable: it expires by itself,
//	             was valid                       more, or you held nothing        or call again; ErrMisconfigured
//
// If the context ended the call, the error is ErrUnavailable and wraps the context's error.
//
// # Trust
//
// Only the store's clock decides when the row expires, and the holder cannot read that clock while it works. So it
// trusts its lease for the TTL minus a margin, counted from just before it sent the last request that is known to have
// succeeded. [Lease.Remaining] returns how much of that time is left. The margin is a tenth of the TTL, but at
// least 50 ms and at most half the TTL. It covers clocks that run at different speeds, and the time that your code
// needs to stop. Time for which the machine was suspended counts. So do forward steps of the wall clock, which may cost
// a lease.
//
// The end of trust is final. If a renewal, or its answer, comes later, TryRenew returns ErrLost, even if the row is
// still valid. Another goroutine may have called Remaining in the meantime and stopped, and the two must agree. So in
// the last tenth of the TTL, this package is stricter than the .NET package. If you renew every third of the TTL, you
// will not notice.
//
// After such a loss the row stays, because the work may still be running. TryRelease deletes it. If you call TryAcquire
// instead, it deletes the row first, with a second call. If the answer is known already, a method makes no call.
//
// # Owner ids
//
// The owner in the row is "<owner>/<nonce>". Each tenure has a new nonce, so tenures cannot be confused. A tenure ends
// with a refusal, a loss or TryRelease. [WithExactOwner] omits the nonce, like the .NET package; its comment describes
// the risk.
//
// If the answer to an acquire is lost (ErrUnavailable that is also ErrUnclear), the acquire may have been applied, or
// may be applied later. If you call TryAcquire again, it uses the same owner id and recognises its own row. If you do
// not, call TryRelease, or the row may block others for one TTL. An id is given up after a refusal, a loss or
// TryRelease. If one of its acquires succeeds even later, the row is deleted at once.
//
// # Time limits
//
// A call returns within a third of TTL − margin, but at most 10 s, and within 25 ms of the end of its context, even if
// the database driver does not. The driver's call then continues in its goroutine. Once 16 calls of a kind do so, a new
// call waits until one of them returns, or for 5 s at first and for a minute later on.
//
// # What is not promised
//
// Work that does not check Remaining is not interrupted. If it outlasts trust, it may overlap with the work of the
// next holder. This can happen even after a check, if the process is frozen. If an overlap does harm, pass
// [Lease.Token] to the resource, and let it refuse smaller tokens. Replicas are not checked: if the database fails over
// to a node that does not have the row, two holders are possible until trust ends.
package lease
