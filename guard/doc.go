// Package guard stops work in time under a lease.
//
// A lease is a lock that expires unless it is renewed. If the renewals fail, the work must stop before the lease
// expires, because another process can then get it. A [Guard] has a context that does so. It ends by a timer in this
// process, which no call that hangs can delay.
//
// Package mutex returns guards for its locks. You need [New] only for other leases: a key in Redis, a lease of etcd, or
// one on a blob. Read [Now] before each request, and report the result:
//
//	sent := guard.Now()
//	// … acquire the lease for 30 s …
//	g, control := guard.New(ctx, guard.Grant{Sent: sent, TTL: 30 * time.Second, Release: release})
//
//	control.Report(guard.Now(), extend()) // every 10 s; Go calls Now before extend
//
// For a lease in a store of this module, package heartbeat sends the renewals.
//
// # When the context ends
//
// The lease is trusted for TTL − Margin after the last successful request was sent. Time for which the machine was
// suspended counts. When trust ends, or a renewal finds that the lease is gone, the guard is lost for good.
//
//	live ──parent ends, MaxHold, Close──▶ draining ──Unlock──▶ unlocked
//	  │ └──────────────Unlock───────────────┼────────────────▶
//	  └──trust ends, ErrLost──▶ lost ◀──────┘
//
// Only a live guard has a live context. While it is draining the lease is still renewed, so that the work can stop
// under its protection.
//
// A process that is frozen notices the end only when it runs again. [Guard.Token] and [Guard.Fence] protect against
// what it writes before that.
package guard
