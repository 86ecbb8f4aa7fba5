// Package store defines what a database must do to keep leases.
//
// Programs that only take locks use package mutex with one of the stores in the subdirectories, and need little from this
// package except its errors. Read on if you want to write a store for another database, or to know what the existing ones
// guarantee.
//
// A lease is one row with a name, an owner ID and an expiry time. A [Store] has three operations on such rows, and a lock is
// built from them. For example, process A takes the lock "report", and process B asks for it too:
//
//	time  call                       result                      row afterwards
//	0 s   A: Acquire, TTL 30 s       granted, token 7            owner A, expires at 30 s
//	5 s   B: Acquire, TTL 30 s       ErrHeld: A has 25 s left    unchanged
//	10 s  A: Renew, TTL 30 s         renewed                     owner A, expires at 40 s
//	12 s  A: Release                 released                    none
//	13 s  B: Acquire, TTL 30 s       granted, token 8            owner B, expires at 43 s
//
// If A had crashed after its renewal, B would have been granted the name at 40 s. A row is live until it expires, and a name is
// free if it has no live row. A store knows nothing about guards, timers or retries. Those are the job of its client.
//
// The rules below have names, which comments and test failures cite. Package storetest checks an implementation against them,
// except for what happens when a statement or its response is lost. CONTRIBUTING.md lists the steps for adding a store.
//
// # Rules for every store
//
// The atomic-grant rule. Acquire grants a claim if and only if the name has no row, its row has expired, or its row already
// belongs to the claim's owner. It decides and writes in one atomic step, so exactly one of any number of concurrent claims on a
// free name is granted. There are two exceptions: the next-waiter-first rule can refuse a claim on a free name, and a claim with
// a Predecessor follows the atomic-handoff rule instead.
//
// The database-clock rule. Only the store's clock decides whether a lease has expired, so claims carry durations and never
// times. A grant expires one TTL after the store's current time. Once Expires <= now, the lease has expired for every client:
// Renew fails and Acquire succeeds.
//
// The never-shorten rule. A statement that arrives late must not shorten a lease that its owner has extended since. So when
// Renew or Acquire finds the owner's own live row, it sets Expires to now+TTL only if that is later than the old value. The
// exception is an old value beyond now+2*TTL, which means that the clock was set back and is replaced by now+TTL. [Extend]
// implements this rule.
//
// The exact-match rule. Owners and names are compared byte by byte. Renew, Release and Break change a row only if its owner is
// exactly the given one. If the name column has a collation that treats different names as equal, those names exclude each
// other, and a refusal shows the stored spelling.
//
// The never-revive rule. Renew never creates a row and never revives an expired one. It changes only Renewed and Expires. An
// Acquire that finds its owner's live row keeps Acquired, stores the claim's metadata, and extends the row as Renew does.
//
// The release-deletes rule. Release deletes the row. If the row had already expired or did not exist, Release reports the lease
// as lost.
//
// The growing-tokens rule. The fencing token of a grant is greater than that of every earlier grant of the name, even if the row
// was deleted in between or claims competed for it. A store must therefore draw the token only after the row belongs to the
// grant.
//
// The independent-claims rule. Renew and Release take up to [MaxBatch] claims, in which each pair of name and owner occurs at
// most once, and return one result per claim, in order. A claim that is invalid, lost or blocked by another transaction does
// not affect the results of the others. An empty batch does not use the database.
//
// The validate-first rule. A store validates its input before it sends anything to the database, and reports invalid input as
// [ErrInvalid].
//
// The one-error-class rule. Every error matches exactly one class, such as [ErrHeld] or [ErrUnavailable]. An ErrUnavailable that
// also matches [ErrUnclear] means that the outcome is unknown: the statement may have been applied. Without ErrUnclear, the
// statement was certainly not applied, because it failed before it was handed to a connection or the server rolled it back. A
// canceled context results in ErrUnavailable too, and errors.Is also finds the context's error.
//
// The primary-only rule. A store's results come from the primary, never from a replica. A store is safe for concurrent use, and
// does not retry a statement that got no response. It does not have to return when its context is canceled, because its callers
// enforce their own timeouts.
//
// The read-only-claims rule. A store never writes to the slice of claims. The caller does not change the slice after the call
// either, because a hung call may still be reading it.
//
// The faithful-metadata rule. Metadata is returned exactly as it was given, and "" is stored as no metadata. All times are in
// UTC.
//
// # Rules for fair waiting
//
// A [Queuer] follows three more rules, so that waiting processes get a name in roughly the order in which they arrived. With any
// other store, clients poll and the luckiest one wins. [Decide] implements these rules for a store that can read and write in one
// transaction.
//
// The next-waiter-first rule. A contended name has a second row, its next-waiter row, which is named [Place](name). Its Owner is
// the owner that is next in line, and its Acquired is the time at which that owner began to wait. Acquire refuses a free name if
// the next-waiter row is live and belongs to another owner that has waited at least as long as the claim. Such a refusal has
// Reserved set, and its Lease has the claim's name with the owner and the times of the next-waiter row. A next-waiter row is never
// a reason to grant a name, or to refuse an owner its own live row. It expires within seconds. If it has more time left than that,
// the clock was set back and the row is ignored.
//
// The longest-waiter-is-next rule. When a waiting claim is refused, it takes the next-waiter row for [PlaceTTL] if that row is
// free or belongs to an owner that has waited less long. The claim renews its own next-waiter row when less than [PlaceRenew] is
// left, and a grant deletes it. A grant may leave the row behind if another transaction has locked it. So that such a row does
// not keep others waiting, it counts as free while its owner holds the name, and Release deletes it together with the lease.
//
// The paced-polling rule. A refusal tells a waiting claim either that it is Next, or after how long it should ask Again. That
// delay is three quarters of the time for which the name has been held, within 100 ms to 1 s, but it always ends later than the
// delay of the claim that was refused before. As a result, many waiting claims together poll no more often than a few would. The
// Renewed of the next-waiter row stores the latest time that a refusal has named. If a store writes next-waiter rows with a
// separate statement, an error of that statement never replaces the grant or the refusal. Get, List and Break ignore next-waiter
// rows.
//
// A store may switch a claim to slow polling once the claim has waited for a minute and the name has been held for a minute. The
// claim should then ask Again after 4 s, even if it is Next. Its next-waiter row lasts 4.4 s, and every request renews it.
//
// # Rules for optional interfaces
//
// A store may implement any of these interfaces, each of which enables some features. Use [As] to find them, except for [Passer].
//
//	Inspector               Holder, job history, the dashboard and leader observers
//	Queuer, LineInspector   fair waiting between processes, and showing who is next
//	Notifier                waking a waiter as soon as a lock is released
//	Passer                  handoffs, and together with Inspector, handles
//	Finisher                minimum holds, and together with Inspector, pauses
//	Fencer                  DoTx and Fence
//	Surveyor                sets of more than 16 names
//	Confirmer               confirmation by replicas
//	Diagnoser, Adviser      "leasehold doctor", and warnings about the configuration
//
// The finish-keeps-row rule, for a [Finisher]. Finish keeps the row and may shorten it, which is the only exception to the
// never-shorten and release-deletes rules. Until it expires, the finished row refuses every claim, including those of its former
// owner, and no claim takes the next-waiter row. A waiting claim should ask Again when the row expires, or after a second if that
// is sooner. Break deletes the row. Only a claim of the [FinishedOwner] itself is granted, as the atomic-grant rule says, and that
// is how a job is paused.
//
// The fence-blocks-takeover rule, for a [Fencer]. After a successful Fence, the transaction never commits once another owner has
// been granted the name, even if the lease expires or is broken in the meantime. Either the grant waits until the transaction
// ends, or the commit fails. The lease's own renewals may have to wait, or may fail the commit, in the same way.
//
// The notify-on-release rule, for a [Notifier]. If a store's Acquire has reported a claim as next for a name while the store had
// listeners, those listeners are notified when the name is released. Other listeners may be notified too. A notification is only
// a hint and can be lost, so waiting processes keep polling.
//
// The read-only-survey rule, for a [Surveyor]. Survey reads many names at once. It writes nothing and does not wait for locked
// rows. Its result is only a hint, because only Acquire grants a name. A Surveyor that is also a Queuer must honor [Claim.Line]:
// the next-waiter row that its Acquire reads and writes is [Claim.Place]. Other stores may ignore Claim.Line.
//
// The atomic-handoff rule, for a [Passer]. A claim with a Predecessor is granted only if the predecessor owns the name's live
// row, has not left a next-waiter row behind, and no other owner has waited longer than the claim. The grant replaces the row and
// has a new token. A store may also refuse such a claim if another transaction has locked the row. A refusal changes nothing, and
// its Lease has only the name. The caller then falls back to a Release and an ordinary Acquire.
//
// # Job history
//
// The hidden-records rule. The runs of jobs are recorded in rows whose names begin with [Records]. A store treats these rows like
// leases, except that List leaves them out unless its prefix begins with Records. The row that marks a tick of a schedule as taken
// has such a name too. This rule is optional unless a program uses schedules: a client tests it by writing one short-lived record.
// If the store lists or refuses that record, the client writes no others, unless a job has a schedule or has asked for a history.
package store
