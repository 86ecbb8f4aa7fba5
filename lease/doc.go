// Package lease provides a lock that you renew yourself. Each method makes one call to the store, waits for its replicas
// if it has any, and returns the result. There are no background timers or renewals, and no goroutines that outlive a
// call, unless the database driver hangs.
//
// Most programs should use package mutex instead, which renews its locks and cancels a context before a lock can be
// lost. Use this package if your code already has a renewal loop, or if you are porting it from the .NET package
// Aaravsoft.Distributed.Lease, which uses the same table. To replace only the loop, call [Lease.KeepAlive].
//
//	l, err := lease.New(st, "reports", "web1", 30*time.Second)
//	…
//	if err := l.TryAcquire(ctx); err != nil {
//		return err // store.ErrHeld if another process has the lease
//	}
//	defer l.TryRelease(ctx)
//	for _, report := range reports {
//		if err := l.TryRenew(ctx); err != nil {
//			return err
//		}
//		build(report) // must take less than l.Remaining()
//	}
//
// # Errors
//
// A method returns nil where the .NET package returns true. Where that package returns false or throws, the method
// returns an error with exactly one of the classes in package store:
//
//	method       nil                          .NET's false   .NET's exception
//	TryAcquire   you hold the lease           ErrHeld        ErrUnavailable, ErrMisconfigured
//	TryRenew     you have held it throughout  ErrLost        ErrUnavailable, ErrMisconfigured
//	TryRelease   your live row was deleted    ErrLost        ErrUnavailable, ErrMisconfigured
//
// With ErrHeld, a [*store.HeldError] says who holds the lease and until when. ErrUnavailable does not mean that the
// lease is lost, so you can retry. If a canceled context ended the call, the error is ErrUnavailable and wraps the
// context's error.
//
// # The trust window
//
// Only the database's clock decides when the row expires, and the holder cannot read that clock while it works. So the
// holder trusts its lease for the TTL minus a margin, counted from just before it sent its last successful request.
// [Lease.Remaining] returns what is left of this trust window.
//
// The margin is a tenth of the TTL, but at least 50 ms and at most half the TTL. It covers clocks that run at different
// speeds, and the time that your code needs to stop. The window also shrinks while the machine is suspended, and when
// the wall clock is set forward, which can cost you the lease.
//
// The end of the trust window is final. If a renewal or its response comes after that, TryRenew returns ErrLost even
// though the row may still be live, because another goroutine may already have seen Remaining return zero and stopped
// its work. In the last tenth of the TTL, this package is therefore stricter than the .NET package. You will not notice
// the difference if you renew every third of the TTL.
//
// After such a loss, the row stays in the table, because your work may still be running. TryRelease deletes it. If you
// call TryAcquire instead, it first deletes the old row, which takes a second call to the store. A method that already
// knows its result makes no call at all.
//
// # Owner IDs
//
// The row's owner ID is the owner that you pass to [New], followed by a slash and a random nonce. After a refusal, a
// loss or TryRelease, the Lease gives up its owner ID, and the next TryAcquire uses a new nonce. So a delayed statement
// from an earlier hold cannot affect a later one. [WithExactOwner] omits the nonce, as the .NET package does, and its
// documentation explains the risk.
//
// If TryAcquire returns an error that matches ErrUnclear, its statement may have been applied, or may still be applied
// later. You can call TryAcquire again, which uses the same owner ID and so recognizes its own row. Otherwise call
// TryRelease, or the row may block others for one TTL. If a delayed response shows that an owner ID which was given up
// has acquired the lease after all, the row is deleted at once.
//
// # Timeouts
//
// Even if the database driver ignores its context, a call returns within a third of the trust window, at most 10 s, and
// within 25 ms after its context is canceled. The driver's call then keeps running in its own goroutine. Once 16 calls
// of one kind are hanging like that, a new call waits until one of them returns, or until a backoff has passed that
// grows from 5 s to a minute.
//
// # Replicas
//
// If the store is configured with Replicas, a grant or a renewal counts only when every replica shows it, so the lease
// survives any failover during its trust window. If a wrapper hides the replicas, TryAcquire fails with ErrMisconfigured;
// see [store.Unwrapper].
//
// TryAcquire and TryRenew then wait for as long as package mutex does by default, which is 15.3 s for a TTL of 30 s. If
// a replica is still behind, the error matches ErrUnavailable and mutex.ErrNotConfirmed. To give up sooner, as
// ReplicaConfirmationTimeout does in the .NET package, pass a context with a deadline.
//
// An unconfirmed renewal leaves the trust window as it was. An unconfirmed grant is released, which can take one more
// second, even after the context is canceled. If that release fails, the error also matches ErrUnclear.
//
// # Limits
//
// This package does not interrupt your work. Work that outlasts the trust window can overlap with the work of the next
// holder. Checking Remaining is not enough to rule that out, because the process could be frozen right after the check.
// If an overlap would do harm, send [Lease.Token] with each write, and let the resource reject smaller tokens.
package lease
