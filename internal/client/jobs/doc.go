// Package jobs implements what a scheduled job needs besides its lock: its ticks, the history of its runs, and pauses.
//
// A lock alone cannot tell an operator whether last night's run succeeded, because its row disappears. These features
// are therefore stored as additional rows of the lock table. They need no schema change, and they work on every store.
//
// # Example
//
// The job "report" has a minimum hold of ten minutes. After the instance web1 has run it, the table has two rows:
//
//	name                   owner           metadata
//	report                 done/web1/7h2k
//	<Records>report #7h2k  web1/7h2k       {"outcome":"succeeded","name":"report",…}
//
// The first row is the lock, which stays for the rest of the minimum hold. The second row is the run's record. Its name
// starts with [store.Records], so List hides it, and no lock depends on it. A [Recorder] wrote the record with the
// outcome "running" when the job began, and rewrote it after the lock was released. If web1 had crashed in between, the
// record would still say "running". [Read] would then notice that nobody renews the lock, and report the run as
// [Unfinished].
//
// If ada now pauses the job for three days, [Operator.Pause] extends the lock's row and marks it:
//
//	report                 done/web1/7h2k  [paused by ada] moving the archive (minimum hold until …)
//
// Because the pause occupies the job's own name, it keeps out every client of the table, even one that knows nothing
// about pauses. [Operator.Resume] shortens the row to the end of the minimum hold again, and removes the mark.
//
// # When a tick is done
//
// Several functions look in the history for the run of a tick. They differ on purpose, because each has to err on a different side:
//
//	function              decides whether           counts                                   because
//	Tick.CoveredBy        a monitor stays quiet     a success for the tick, or a later one   newer work makes up for older work
//	Run.madeUpBy          a failure is still shown  any later success, unless a person has   a schedule or a clock may have
//	                                                chosen an earlier tick for it            changed since the failure
//	Tick.SucceededIn      a start that is too late  a success for this very tick, even that  the start runs nothing in any case
//	                      skips in silence          of a manual run
//	Skip.considerOwnTick  a refused start skips in  a run that has taken this tick, and is   that run reports its own failure
//	                      silence                   working, has succeeded or has the lock
//	Tick.TakenByHold      the same, in a fleet that a minimum hold that began at this tick,  an instance without the schedule
//	                      is moving to a schedule   unless its run is for another tick       records no tick
//	Tick.DecidingRun      a free tick is retried    a success that has taken this very tick  a wrong skip would lose the tick
//
// # Files
//
//   - record.go and pause.go define the formats of records and pauses. Package redact removes their credentials.
//   - recorder.go writes records, with pacer.go for outages, prune.go for old records, and support.go for stores that
//     do not support them.
//   - history.go reads records, and run.go describes one run. history_failure.go decides how long a failure lasts,
//     history_slots.go joins the slots of a job, and history_overview.go reads many jobs at once.
//   - slots.go decides which names are the slots of a job.
//   - operator.go pauses and resumes one name, and operator_slots.go does so for all slots of a job. operator_records.go
//     adds the operator's actions to the history.
//   - tick.go finds the tick of a schedule to which a start belongs, and tick_row.go defines the row that marks it as taken.
//     tick_refusal.go describes a start that does not get its tick, and tick_done.go decides whether a tick was missed.
//   - skip.go decides why a start is skipped, and jobs.go has the other rules that package mutex and the CLI share.
package jobs
