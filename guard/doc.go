// Package guard cancels work before the lease that protects it expires.
//
// A lease is a lock that expires unless it is renewed. If the renewals fail, another process can acquire the lease as
// soon as it has expired, so the work must have stopped by then. A [Guard] provides a context that is canceled in time.
// The cancellation comes from a timer in this process, so a hung call to the database cannot delay it.
//
// Package mutex returns a Guard for each of its locks, and most programs use nothing else from this package. You need
// [New] only to guard another kind of lease, such as a key in Redis or a lease in etcd. Call [Now] just before each
// request, and report the result of each renewal:
//
//	sent := guard.Now()
//	// ... acquire the lease for 30 s ...
//	g, control := guard.New(ctx, guard.Grant{Sent: sent, TTL: 30 * time.Second, Release: release})
//
//	control.Report(guard.Now(), extend()) // every 10 s; Go evaluates Now before it calls extend
//
// For a lease in one of this module's stores, package heartbeat can send the renewals.
//
// # The trust window
//
// A process cannot read the server's clock. But it knows that the server received a request after the process sent it.
// So it trusts the lease for TTL − Margin, counted from when it sent the last request that is known to have succeeded.
//
// For example, take a TTL of 30 s and a Margin of 3 s. The lease is acquired at 0 s and renewed at 10 s, and then the
// network fails. The context is canceled at 37 s. The lease expires at 40 s at the earliest, so the work has 3 s to
// stop.
//
// Go's monotonic clock stops while the machine is suspended, but the lease keeps aging. A guard therefore takes the greater
// of two readings as the age of a lease: the monotonic clock plus the time spent suspended, and the wall clock. It compares
// them several times per Margin. Setting the wall clock forward can end locks early, and setting it back has no effect.
//
// # States
//
// A guard is lost for good when its trust window ends, or when a renewal finds that the lease is gone.
//
//	live ──parent canceled, MaxHold, Close──▶ draining ──Unlock──▶ unlocked
//	  │ └──────────────Unlock───────────────────┼────────────────▶
//	  └──trust ends, ErrLost──▶ lost ◀──────────┘
//
// The context is canceled in every state except live. A draining guard still holds its lease and should still be
// renewed, so that the work can stop under its protection.
//
//	state           Err                                       context.Cause              Unlock
//	draining        wraps the parent's error                  the parent's cause         nil
//	client closed   ErrClosed                                 ErrClosed                  nil
//	lost            a LostError                               a LostError, unless the    a LostError
//	                                                          guard was draining
//	unlocked        ErrUnlocked, or the loss that the         ErrUnlocked                its first result again
//	                release discovered
//
// A frozen process notices that its lease has expired only when it runs again, and it may write before it notices.
// Likewise, a request that was sent before the context was canceled can still take effect under the next holder.
// [Guard.Token] and [Guard.Fence] protect your data from such writes.
//
// # Related locks
//
// Work under one lock often acquires another. The contexts show how such locks are related, and [Guard.DoTx] commits only
// if its outer and inner locks of the same client are held too.
//
// A context carries a guard if it derives from that guard's context. The context of any guard of a LockAll carries all its
// names. A call with mutex.WithJoin joins a lock that its context carries, and any other call is refused instead of waiting
// for it. So to keep a lock after a transaction, call the client's DoTx with mutex.WithJoin.
//
// An outer lock is a carried lock whose loss would cancel the context. DoTx fences its outer locks, except on Galera and in
// a multi-primary group. If an outer lock is no longer held, the error matches [store.ErrLost] or context.Canceled. After
// mutex.WithoutCancel or context.WithoutCancel, a lock is still carried, but the transaction is independent of it.
//
// An inner lock is one that the function of a DoTx acquires with the context that it receives. DoTx fences an inner lock
// that is still held. If the function has unlocked it, DoTx rolls back with mutex.ErrNested, because the next holder could
// miss the changes. So take all names with LockAll before DoTx, and pass mutex.WithJoin inside. These locks may be unlocked
// before the commit:
//
//   - A lock with mutex.WithParent or mutex.WithoutCancel, which say that the transaction does not depend on it.
//   - A slot of a semaphore, or a lock that has run a DoTx of its own.
//   - A lock that was fenced in the transaction, because its row then stays until the commit.
//   - A lock with a minimum hold or a handle, if that lasts until the commit. DoTx checks only the time, and does not notice
//     if a handle is used or released. This does not apply to the writer of an RWLock, whose hold lets readers in.
//
// These calls inside a DoTx fail at once with mutex.ErrNested, because its rollback could not undo them:
//
//   - A job with a schedule as an inner lock. Call DoTx inside the job instead.
//   - Another DoTx on the same pool whose context is canceled with the first one's guard. Pass the transaction on instead.
package guard
