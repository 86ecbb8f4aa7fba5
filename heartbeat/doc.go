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
// A lease is normally renewed within 1.1 intervals of its previous renewal, and may be renewed earlier to share a batch.
// A renewal that fails or hangs is retried until the trust window ends, so a dead connection does not cost a lease.
package heartbeat
