// Package doctor proves that locks work on a database, by using them. Such a trial is the part of Diagnose and of
// "leasehold doctor" that writes.
//
// Each [Step] tries one capability and checks the results. It runs first for one name, and then for several names at
// once, so that the store sends both its single and its batched statements.
//
// All names have a random part. A trial therefore meets neither the application's locks nor those of another trial.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

const (
	// instance begins the names and the owner IDs, so that an operator can tell where the rows come from.
	instance = "leasehold-doctor"

	// ttl is how long the rows of a killed process stay live.
	ttl = 30 * time.Second

	// timeout limits one attempt at a step. It is shorter than ttl, so that a slow server causes a timeout and not a
	// wrong result.
	timeout = ttl - limits.Read

	// callers is the number of concurrent callers. A store may send the first two calls alone, and batches the others.
	callers = 6

	// attempts limits how often a step is tried if other sessions are in its way.
	attempts = 3
)

// Store lists the interfaces that a trial uses. The store must also be a [store.Queuer] and a [store.Passer].
type Store interface {
	store.Store
	store.Inspector
	store.Finisher
	store.Fencer
	store.Surveyor
}

// Step tries one capability.
type Step struct {
	Check   string // the name of the finding
	Proves  string // what a success shows
	Batches bool   // the store has batched statements for it
	Try     func(context.Context, *Scratch) error
}

// Target is the store on which a trial runs.
type Target struct {
	Store Store

	// Batched, if not nil, replaces Store for the concurrent callers.
	Batched Store

	// InTx calls f with a transaction on the store's database, rolls it back, and returns the error of f.
	InTx func(ctx context.Context, f func(tx any) error) error

	// More lists steps for the statements that only this kind of store has.
	More []Step
}

// Skipped returns the finding that takes the place of a trial.
func Skipped(because, remedy string) store.Finding {
	return store.Finding{Check: "locks", Found: "not tried, because " + because, Remedy: remedy}
}

// IfHealthy returns the findings, followed by those of run. If the findings include a problem, it does not call run, because
// a write could do harm, as in a split brain.
func IfHealthy(findings []store.Finding, run func() []store.Finding) []store.Finding {
	if slices.ContainsFunc(findings, func(f store.Finding) bool { return f.Problem }) {
		return append(findings, Skipped("of the problems above", "fix them, and check again"))
	}
	return append(findings, run()...)
}

// Run tries all steps, and returns a finding for each. It stops early if not even a grant works, or after a timeout.
func (t Target) Run(ctx context.Context) (findings []store.Finding) {
	for i, step := range append(t.steps(), t.More...) {
		proves, how := step.Proves, ""
		err := step.retry(ctx, t.Store, 1)
		if err == nil && step.Batches {
			proves, how = proves+", singly and in batches", "in a batch: "
			err = step.retry(ctx, cmp.Or(t.Batched, t.Store), callers)
		}
		if err == nil {
			findings = append(findings, store.Finding{Check: step.Check, Found: proves})
			continue
		}
		granted := i > 0 || how != ""
		// All steps together take over a hundred round trips, so the caller's time can run out on a healthy server. The
		// error can then be a plain refusal, because a store does not report that it failed to write a next-waiter row.
		if granted && errors.Is(ctx.Err(), context.DeadlineExceeded) && (errors.Is(err, context.DeadlineExceeded) || !isFinal(err)) {
			return append(findings, store.Finding{Check: step.Check,
				Found:  "not proved, and the remaining checks were not tried, because the time for the diagnosis ran out",
				Remedy: "check again near the database, or when it is less busy; in Go, give Diagnose a later deadline"})
		}
		f := failure(step.Check, err)
		f.Found = how + f.Found
		findings = append(findings, f)
		if !granted || ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	return findings
}

// errSlow means that a step has proved nothing, because its next-waiter row may have expired.
var errSlow = fmt.Errorf("not proved, because the requests took longer than the %v for which a waiter keeps its place", store.PlaceTTL)

func failure(check string, err error) store.Finding {
	const changed = "remove any constraint, trigger or policy that was added to the lock table; if there is none, please report this result"
	f := servererr.FailedCheck(check, err)
	switch _, advised := errors.AsType[*servererr.AdviceError](err); {
	case errors.Is(err, errSlow):
		f.Problem, f.Remedy = false, "check again near the database, or when it is less busy: at this latency, waiters may be served out of order"
	case advised, errors.Is(err, store.ErrMisconfigured):
	case errors.Is(err, store.ErrUnavailable):
		f.Remedy = "check that the database can commit, and " + changed
	default:
		f.Remedy = changed
	}
	return f
}

// retry repeats a step with new names after a deadlock, a lock timeout or a refusal. Those happen on a healthy server when
// another session, such as a sweep, locks a row for a moment. A wrong grant is never retried.
func (step Step) retry(ctx context.Context, st Store, callers int) (err error) {
	for range attempts {
		errs := step.attempt(ctx, st, callers)
		if i := slices.IndexFunc(errs, isFinal); i >= 0 {
			return errs[i]
		}
		if err = cmp.Or(errs...); err == nil {
			break
		}
	}
	return err
}

func isFinal(err error) bool {
	if unavailable, ok := errors.AsType[*store.UnavailableError](err); ok {
		return !unavailable.Busy
	}
	return err != nil && !errors.Is(err, store.ErrHeld) && !errors.Is(err, errSlow)
}

// attempt runs a step once for each caller, and then removes the rows.
func (step Step) attempt(ctx context.Context, st Store, callers int) []error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() {
			s := &Scratch{Store: st, Name: store.NewOwner(instance), rows: map[string]string{}}
			errs[i] = step.Try(ctx, s)
			s.clean(ctx)
		})
	}
	wg.Wait()
	return errs
}
