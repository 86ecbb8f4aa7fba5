// Package call puts a timeout around every call to a store, even if the store ignores its context.
//
// A database driver can block for minutes on a dead connection, and a third-party store can hang or panic. The lock
// must still be responsive. So a store method that can block never runs on the goroutine that waits for it, and every
// call returns in time: at its timeout, or shortly after the caller's context is canceled.
//
// # Hung calls
//
// If the store has not responded when the caller stops waiting, the call is hung. The caller gets an error that matches
// [ErrHung], the call keeps running, and its late result goes to a function that the caller has supplied. For example,
// with a timeout of 9 s:
//
//	0.0 s   The call starts.
//	8.1 s   The store's context is canceled, so that a well-behaved store can report whether it sent the statement.
//	9.0 s   The caller gets ErrHung. The outcome is unknown.
//	 14 s   The store returns a grant after all. The late function gets it, and releases the row.
//
// Hung calls cost memory and connections, so their number is limited. While [MaxHung] calls of one kind are hung, a
// new call of that kind starts only when one of them returns, or after 5, 10, 20, 40 and then every 60 seconds. So the
// client never stops trying, and leaks at most 60 goroutines per hour and kind. After any response in time, the next
// call may start at once.
//
// # Calls without goroutines
//
// A [Call] is a struct with one timer. A store with only the methods of [store.Store] needs a goroutine for each call,
// because those methods block. The stores of this module also have a [Starter], which adds the call to a batched
// statement. The goroutine that sends the statement then completes all of its calls in one pass.
//
// # Errors
//
// Every error has exactly one of the classes of package store, even if the store panicked, or returned the wrong number
// of results, another owner's lease, or an error without a class. An error matches [context.Canceled] or
// [context.DeadlineExceeded] only if the caller's own context is done. If the call reached its own timeout, the error
// matches [store.ErrLimit] instead.
package call
