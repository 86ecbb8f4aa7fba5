// Package queue decides how the callers of one process wait for a lock: when the process sends a request to the store,
// and which caller gets the grant. A [Queue] does this for one name, and a [Set] for any one of several names.
//
// If every caller polled the store by itself, a thousand waiting goroutines would send a thousand requests, and the
// luckiest would win. A Queue instead sends one request at a time for all of its callers, and serves them in order. A
// request does not belong to a caller, so nothing is wasted when a caller gives up: the grant goes to whichever caller
// is first when it arrives. Between processes, the store keeps the order with a next-waiter row (see [store.Place]).
//
// The package has no clock, goroutine or mutex, so tests can try every order of events. Package mutex reports each
// event by calling a method, and then calls [Queue.Next] to learn what to do.
//
// # Example
//
// Callers A and B want a name that another process holds:
//
//	event                      reported with   Next returns
//	A calls Lock               Join            Ask: send an Acquire
//	B calls Lock               Join            Wait, because a request is in flight
//	the store refuses          Refused         Wait until the next poll
//	that time comes                            Ask, with the same owner ID
//	A's context is canceled    Leave           Wait, because B can use the response
//	the store grants the name  Granted         Wait; Granted has returned B, which now holds the lock
//	B calls Unlock             Released        Done
//
// # Terms
//
//   - A claim is what a request asks for: a TTL, a minimum hold and metadata.
//   - A process is next when the next-waiter row has its owner ID. It must keep polling, or that row expires.
//   - A caller's grace period begins when its WithWait runs out. It then waits only for one more response.
//   - A recheck is an extra request that a process which is not next sends before a caller gives up.
//   - A cleanup is a Release that deletes any rows that an abandoned owner ID may have left in the store.
//   - A survey is a bulk read that finds the free names of a set.
//   - The limiter is the client's concurrency limiter, which is in package limiter.
package queue
