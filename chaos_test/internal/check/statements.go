package check

import (
	"fmt"
	"math"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
)

// never is the time of a response that has not arrived.
const never = time.Duration(math.MaxInt64)

// Statement is one claim that was sent to the store, together with the store's response.
type Statement struct {
	history.Event // the Sent event

	Responded time.Duration // when the response arrived, or never
	Response  history.Event
}

// done reports whether the statement succeeded.
func (s Statement) done() bool { return s.Responded != never && s.Response.Class == "" }

// unclear reports whether the statement's outcome is unknown.
func (s Statement) unclear() bool { return s.Responded == never || s.Response.Class == "unclear" }

// end is the latest time at which the statement may take effect.
func (s Statement) end(late time.Duration) time.Duration {
	if s.Responded < never-late && s.Response.Detail == history.Abandoned {
		return s.Responded + late
	}
	return s.Responded
}

// refused reports whether the store has definitely refused the statement.
func (s Statement) refused() bool {
	return s.Responded != never && (s.Response.Class == "held" || s.Response.Class == history.Reserved || s.Response.Class == "lost" || s.Response.Class == "not found")
}

// Statements returns what was sent to the store, in the order of the sends.
func Statements(h history.History) []Statement {
	var all []Statement
	index := map[call]int{}
	for _, e := range h.Events {
		switch e.Kind { //nolint:exhaustive // only these two matter
		case history.Sent:
			index[call{e.Client, e.ID}] = len(all)
			all = append(all, Statement{Event: e, Responded: never})
		case history.Responded:
			if i, ok := index[call{e.Client, e.ID}]; ok {
				all[i].Responded, all[i].Response = e.At, e
			}
		}
	}
	return all
}

// OrphanRows finds rows that are still live more than one TTL after the last statement that could have written them.
// Such a row blocks its lock although no client renews it.
//
// OrphanRows assumes that a statement is executed before its response arrives or, if it was abandoned, no more than
// late after that. It also assumes that the clocks of the database differ by no more than skew.
func OrphanRows(h history.History, late, skew time.Duration) []Violation {
	statements := Statements(h)
	until := map[string]time.Duration{} // by owner: the latest time at which its row expires
	for _, s := range statements {
		if s.Op != history.Acquire && s.Op != history.Renew {
			continue
		}
		end := s.end(late)
		if end > never-s.TTL-skew {
			until[s.Owner] = never
			continue
		}
		until[s.Owner] = max(until[s.Owner], end+s.TTL+skew)
	}
	var found []Violation
	told := map[string]bool{}
	for _, s := range statements {
		row := s.Response.Row
		if row == nil || row.Left <= 0 || told[row.Owner] {
			continue
		}
		if end, known := until[row.Owner]; known && s.At > end {
			told[row.Owner] = true
			found = append(found, Violation{
				Check: Orphans, At: s.At, Name: s.Name, Clients: []string{s.Client},
				Text: fmt.Sprintf("the row of %s is still valid for %v, but counted from its last write it expired at %v", row.Owner, row.Left, end),
			})
		}
	}
	return sorted(found)
}

// ReusedIDs finds owner IDs that were used after their Release was sent: in another Acquire, or by a new guard.
func ReusedIDs(h history.History) []Violation {
	released := map[string]time.Duration{}
	var found []Violation
	for _, e := range h.Events {
		at, wasReleased := released[e.Owner]
		switch {
		case e.Kind == history.Sent && e.Op == history.Release:
			if !wasReleased {
				released[e.Owner] = e.At
			}
		case handle.KindOf(e.From) == handle.Borrowed && handle.KindOf(e.Owner) == handle.Detached:
			// A borrower without a response repeats the handoff to its handle, which another process may have released in the
			// meantime. That process has seen the handle's row, so the borrower's row is gone, and the handoff is refused.
		case wasReleased && (e.Kind == history.Grant || e.Kind == history.Sent && e.Op == history.Acquire && e.Detail != history.Abandoned):
			found = append(found, Violation{
				Check: Reused, At: e.At, Name: e.Name, Clients: []string{e.Client},
				Text: fmt.Sprintf("%s %s of %s, which was released at %v", e.Kind, e.Op, e.Owner, at),
			})
		}
	}
	return sorted(found)
}

// TrustEnds finds guards whose context outlived the trust window. That window ends TTL − margin after the last Acquire
// or renewal was sent that is known to have succeeded. late is how much a timer may be delayed.
func TrustEnds(h history.History, margin func(ttl time.Duration) time.Duration, late time.Duration, pauses ...Pause) []Violation {
	known := map[string][]Statement{}
	for _, s := range Statements(h) {
		if s.done() && s.Op != history.Release {
			known[s.Owner] = append(known[s.Owner], s)
		}
	}
	var found []Violation
	for _, l := range Lives(h) {
		trust := l.TTL - margin(l.TTL)
		end := time.Duration(0)
		for _, s := range known[l.Owner] {
			// A response extends the trust window only if it arrived within it. The grant's own response always counts.
			if s.Op == history.Acquire && s.Responded <= l.At || s.Responded <= end {
				end = max(end, s.At+trust)
			}
		}
		if end == 0 || l.End <= end+late+paused(pauses, l.Client, "", end, l.End) {
			continue
		}
		found = append(found, Violation{
			Check: Trust, At: end, Until: l.End, Name: l.Name, Clients: []string{l.Client},
			Text: fmt.Sprintf("the context of %v ended %v too late", l, l.End-end),
		})
	}
	return sorted(found)
}
