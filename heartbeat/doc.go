// Package heartbeat renews leases in the background. It batches the renewals, so that thousands of leases need only a
// few calls to the store, and no goroutine of their own.
//
// Package mutex uses a renewer for all its locks. You need this package only for leases that you have acquired
// yourself, with package lease or directly from a store. Create one [Renewer] for the store, and add each lease with a
// function that receives the result of every renewal:
//
//	renewer := heartbeat.New(st)
//	defer renewer.Close(ctx)
//
//	sent := guard.Now()
//	_, err := st.Acquire(ctx, claim)
//	…
//	stop := renewer.Add(heartbeat.Entry{Claim: claim, Sent: sent}, report)
//
// A renewer does not stop your work when a lease is lost. To get a context that is canceled in time, create a guard,
// and pass its [guard.Control.Report] as the function.
//
// A lease can be trusted for TTL − Margin after its last successful request was sent. This time is called the trust
// window. If the store has replicas (see [store.Confirmer]), a renewal extends the trust window only once every replica
// shows it. The renewer does not check whether the replicas show the original grant.
//
// # Rounds
//
// Leases with similar renewal intervals, which means intervals between the same two powers of two, form a group. A
// group is renewed in rounds, and the time between two rounds is the group's shortest interval, with 10% of jitter in
// either direction. Each round renews every lease that would become due before the next round.
//
// For example, leases with intervals of 10 s and 15 s are in one group, which has a round about every 10 s. The 15 s
// lease cannot wait for the round after next, so it is renewed in every round too. A lease with an interval of 1 s is
// in another group, and has no effect on those two. This has several consequences:
//
//   - A lease is renewed within 1.1 intervals of its previous renewal, unless the response to that renewal arrives
//     later. Such an overdue lease waits for other leases only if a round has just begun, and then for at most a tenth
//     of its interval and 2% of what is left of its trust window.
//   - One call renews up to 500 leases, and no lease is renewed more than about twice as often as it needs to be.
//   - Clients that started at the same moment soon drift apart, so they do not hit the database together.
//
// If a new lease, or a lease whose last response was slow, becomes due before the next round, that round begins
// earlier. Within a round, the leases that are closest to the end of their trust window go first. Each batch is a
// separate call, and does not wait for the other batches.
//
// # Retries
//
// A failed renewal is retried with exponential backoff, which starts at 25 ms and grows to 1 s or the lease's interval,
// whichever is shorter. Jitter shortens each wait by up to half, and no wait is longer than half of what is left of the
// trust window. Retries are batched with each other but not with healthy leases, which would otherwise get the short
// timeouts of the retries.
//
// # Timeouts
//
// The renewer divides the shortest remaining trust window of a batch into three equal timeouts of at most 10 s each. When
// the first call times out, the renewer sends a second one while the first is still running, and then a third. A dead
// connection therefore does not cost a lease. With the default TTL, a slow database receives up to three requests for
// one renewal.
//
// A response that arrives after its timeout still extends the trust window, counted from when its request was sent. So
// a lease also survives a database that is slower than the timeout.
//
// With a long TTL, more than three calls fit into the trust window. After four timeouts in a row, further calls are up
// to a minute apart, because each of them might hang forever. No call is sent after the trust window has ended.
package heartbeat
