// Package hosts decides which server a store uses when its connection string lists several, and detects split brain.
//
// A lock is a row, so it excludes others only if all processes use the same copy of the table. Drivers connect to the
// first host that accepts writes, and that is not enough. After a failover, the old primary may restart and accept writes
// again, and each of the two primaries would then grant the same lock. The old primary may also hang instead of refusing
// connections, and every call would wait there until its timeout.
//
// A [List] therefore scans the hosts: it connects to all hosts at once, and each host describes itself as a [Node]. The
// List then uses the only primary, or any node of the only cluster. If two primaries are independent of each other and
// both can commit, it uses neither until one of them is gone. It also remembers the system and the timeline of its
// primary, and may wait before it follows another system or an earlier timeline: see [situation.mayFollow].
//
// A scan runs before the first connection, after a failed connection attempt, when the chosen host has restarted or
// changed its role, and while a call is overdue. A routine scan runs in the background, once a minute while the store is in use.
//
// # Example
//
// The connection string lists a, b and c, and a is the primary on timeline 1.
//
//  1. Host a freezes. After half a second a renewal is overdue, and scans begin. They find only two standbys.
//  2. An operator promotes b, which starts timeline 2. The next scan finds that b commits and that a is silent. The List
//     closes all connections to a, which ends the renewal, and [Retry] sends the renewal again, to b.
//  3. Host a restarts as a primary. This process ignores a, because timeline 1 is behind it.
//  4. A new process does not know that history. If a waits for a synchronous standby that it does not have, the new
//     process uses b. If a can commit, the new process grants nothing, and its error names a and b.
//
// # Decisions
//
// A store leaves an unresponsive host only when another host can commit. A timeout alone would also abort calls that are
// merely slow. A successful connection proves nothing, because a primary that has lost its standbys still accepts
// connections.
//
// In a split brain, a new process uses neither primary. Preferring the later timeline would be wrong after a promotion by
// mistake, and new processes would use a different server than the current holders. Requiring a majority of the hosts
// would stop a two-node cluster whenever one node is down.
//
// A previous host that has become a standby does not end the waiting period. Every switchover begins that way, and an old
// primary that has restarted would grant the held locks again. Even an idle store scans once a minute while it waits, so
// that it notices the return of its primary.
//
// During an outage, a store may make a test commit, but only on a node of its own quorum or cluster. A program that only
// reads never writes.
//
// # Limits
//
// A client knows nothing about a host that it cannot reach. If it reaches only the wrong primary, it sees an ordinary
// failover. The servers must therefore make sure that only one of them commits; this package catches the mistakes that a
// client can see.
//
// The decision is a pure function in decide.go. The goroutines and timers are in scan.go.
package hosts
