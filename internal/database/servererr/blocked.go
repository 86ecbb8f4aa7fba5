package servererr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Session describes a session on the server. Fields that this user is not allowed to see are empty.
type Session struct {
	ID      int
	User    string
	Program string
	Host    string
	State   string
}

func (s Session) String() string {
	var details []string
	for _, d := range [][2]string{{"user ", s.User}, {"program ", s.Program}, {"from ", s.Host}, {"", s.State}} {
		if d[1] != "" {
			details = append(details, d[0]+d[1])
		}
	}
	if len(details) == 0 {
		return fmt.Sprint("session ", s.ID)
	}
	return fmt.Sprintf("session %d (%s)", s.ID, strings.Join(details, ", "))
}

// BlockedError reports that another session has locked a lease's row or the whole table, so that nobody can acquire the
// lock. The usual cause is a holder that has frozen between Fence and its commit.
type BlockedError struct {
	Name     string    // the lock's name, or "" if the whole table is locked
	Sessions []Session // the sessions that may be responsible; empty if the server does not reveal them
	Waiter   *Session  // if not nil, a session that wants the whole table; it waits for Sessions, and all calls wait for it
	Find     string    // where an administrator finds the session
	Needs    string    // if not "", the permissions without which Sessions is empty
	Kill     string    // the statement that ends the session {id}
	Advice   string    // how to avoid a lock that belongs to no transaction, such as a dump's; otherwise ""
}

func (e *BlockedError) Error() string { return e.found() + ": " + e.remedy() }

func (e *BlockedError) found() string {
	what := "the table"
	if e.Name != "" {
		what = strconv.Quote(e.Name)
	}

	var who []string
	for _, s := range e.Sessions {
		who = append(who, s.String())
	}
	sessions := cmp.Or(strings.Join(who, " or "), "another session")

	if e.Advice != "" {
		return what + " is blocked by a lock of " + sessions
	}
	transaction := "an open transaction of " + sessions
	if e.Waiter != nil {
		return fmt.Sprintf("the table is blocked by %v, which waits to lock all of it, behind %s", e.Waiter, transaction)
	}
	return what + " is blocked by " + transaction
}

func (e *BlockedError) remedy() string {
	wait := "let its program end the transaction, or "
	end := "roll it back with "
	if e.Advice != "" {
		wait = e.Advice + "; wait for its end, or "
		end = "end it with "
	}

	if e.Waiter != nil {
		return "end the waiting session with " + e.kill(strconv.Itoa(e.Waiter.ID)) +
			", and give such work a lock timeout"
	}
	if len(e.Sessions) == 1 {
		return wait + end + e.kill(strconv.Itoa(e.Sessions[0].ID))
	}

	remedy := wait + "find the session in " + e.Find + " and " + end + e.kill("ID")
	if len(e.Sessions) == 0 && e.Needs != "" {
		remedy += "; to name the session, leasehold needs " + e.Needs
	}
	return remedy
}

// kill returns the statement that ends a session.
func (e *BlockedError) kill(id string) string { return strings.ReplaceAll(e.Kill, "{id}", id) }

// BlockFinder looks for a session that blocks the row of a name. If name is "", it checks all expired rows. It returns
// nil if nothing is blocked.
type BlockFinder func(ctx context.Context, name string) (*BlockedError, error)

// Check returns an error if the name is blocked.
func (find BlockFinder) Check(ctx context.Context, name string) error {
	if err := store.ValidateName(name); err != nil {
		return err
	}
	blocked, err := find(ctx, name)
	if blocked != nil {
		return &store.UnavailableError{Busy: true, Err: blocked}
	}
	return err
}

// Diagnose checks whether any name is blocked after its lease has expired.
func (find BlockFinder) Diagnose(ctx context.Context) store.Finding {
	const check = "transactions"
	switch blocked, err := find(ctx, ""); {
	case errors.Is(err, ErrNotChecked):
		return store.Finding{Check: check, Found: err.Error()}
	case err != nil:
		return FailedCheck(check, err)
	case blocked != nil:
		return store.Finding{Check: check, Found: blocked.found(), Remedy: blocked.remedy(), Problem: true}
	}
	return store.Finding{Check: check, Found: "none blocks a lock"}
}

// Explain adds the blocking session to the error of a timeout. It uses at most half of the caller's remaining
// time, because a call that times out would count as an outage.
func (find BlockFinder) Explain(ctx context.Context, name string, timeout error) error {
	busy, ok := errors.AsType[*store.UnavailableError](timeout)
	if !ok {
		return timeout
	}

	limit := 5 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithCancel(ctx) // a missed deadline would make the pool suspect its other connections
	defer cancel()
	timer := time.AfterFunc(limit, cancel)
	defer timer.Stop()

	blocked, _ := find(ctx, name)
	if blocked == nil {
		return timeout
	}

	explained := *busy
	if general, ok := errors.AsType[*AdviceError](busy.Err); ok {
		explained.Err = general.Err
	}
	explained.Err = fmt.Errorf("%w: %w", explained.Err, blocked)
	return &explained
}
