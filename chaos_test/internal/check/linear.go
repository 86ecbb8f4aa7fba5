package check

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
)

// Clock says how exact the store's clock is.
type Clock struct {
	Skew  time.Duration // the greatest difference from the history's clock
	Grain time.Duration // the resolution of the times in its responses

	start time.Time
	late  time.Duration // how long after its response an abandoned statement may still be executed
}

// Linearizable checks, for each name, that a single row could have produced all of the store's responses if each
// statement took effect at one instant between its request and its response. A statement with an unknown outcome may or
// may not have taken effect. If it was abandoned, it may take effect as long as late after its response.
//
// The check can take exponential time. Names for which it took longer than limit are returned as undecided. crashes are
// the names of the faults that may undo a release, unless the lock has been granted again since.
func Linearizable(h history.History, clock Clock, late, limit time.Duration, crashes ...string) (found []Violation, undecided []string) {
	clock.start, clock.late = h.Start, late
	names := map[string][]Statement{}
	for _, s := range Statements(h) {
		names[s.Name] = append(names[s.Name], s)
	}
	for name, statements := range names {
		for _, ops := range passes(operations(append(statements, faults(h, crashes)...), late)) {
			result, info := porcupine.CheckOperationsVerbose(rowModel(clock), ops, limit)
			if result == porcupine.Unknown {
				undecided = append(undecided, name)
			}
			if result == porcupine.Illegal {
				culprit := firstUnexplained(ops, info)
				found = append(found, Violation{
					Check: Linear, At: culprit.At, Until: min(culprit.Responded, h.End()), Name: name, Clients: []string{culprit.Client},
					Text: "no order of the statements explains " + describe(culprit),
				})
				break
			}
		}
	}
	slices.Sort(undecided)
	return sorted(found), slices.Compact(undecided)
}

// faults returns the faults with these names, as statements that take effect before the fault has healed.
func faults(h history.History, names []string) (found []Statement) {
	began := map[int]history.Event{}
	for _, e := range h.Events {
		switch {
		case !slices.Contains(names, e.Detail):
		case e.Kind == history.Fault:
			began[e.ID] = e
		case e.Kind == history.Heal:
			found = append(found, Statement{Event: began[e.ID], Responded: e.At})
		}
	}
	return found
}

// operations converts statements to porcupine's operations. It leaves out those that certainly changed nothing and
// whose response reveals nothing about the row.
func operations(statements []Statement, late time.Duration) []porcupine.Operation {
	seen := map[string]bool{} // owners that some response shows
	for _, s := range statements {
		if s.Response.Row != nil {
			seen[s.Response.Row.Owner] = true
		}
		// An operator breaks only rows that it has seen. A handoff may be visible only in that its predecessor's row is
		// gone.
		if s.done() || s.Op == history.Break || s.From != "" {
			seen[s.Owner] = true
		}
	}
	clients := map[string]int{}
	var ops []porcupine.Operation
	for _, s := range statements {
		if s.unclear() && !seen[s.Owner] {
			continue // no response shows its row, so assuming that it did nothing always works
		}
		if !s.unclear() && !s.done() && (!s.refused() || s.From != "") { // a store may always refuse a handoff
			continue
		}
		if _, known := clients[s.Client]; !known {
			clients[s.Client] = len(clients)
		}
		end := s.end(late)
		ops = append(ops, porcupine.Operation{ClientId: clients[s.Client], Input: s, Output: s.Response.Class, Call: int64(s.At), Return: int64(end)})
	}
	return ops
}

// together is how many refused statements a pass may have at one time.
const together = 4

// passes splits the check into several smaller ones, because the search is exponential in the number of concurrent
// statements. Each pass has all statements that changed something, but only a few concurrent refusals. That raises no
// false alarm, because a linearizable history stays linearizable when statements that changed nothing are removed.
func passes(ops []porcupine.Operation) [][]porcupine.Operation {
	var changes []porcupine.Operation
	looks := [][]porcupine.Operation{nil}
	for _, op := range ops { // by Call
		if s := op.Input.(Statement); !s.refused() || s.Op == history.Release && s.Response.Row != nil && s.Response.Row.Owner == s.Owner {
			changes = append(changes, op)
			continue
		}
		pass := slices.IndexFunc(looks, func(pass []porcupine.Operation) bool {
			n := 0
			for _, other := range pass {
				if other.Return >= op.Call {
					n++
				}
			}
			return n < together
		})
		if pass < 0 {
			pass = len(looks)
			looks = append(looks, nil)
		}
		looks[pass] = append(looks[pass], op)
	}
	for i := range looks {
		looks[i] = append(looks[i], changes...)
		slices.SortStableFunc(looks[i], func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	}
	return looks
}

// firstUnexplained returns the first operation that the longest partial linearization leaves out.
func firstUnexplained(ops []porcupine.Operation, info porcupine.LinearizationInfo) Statement {
	explained := map[int]bool{}
	most := 0
	for _, partition := range info.PartialLinearizationsOperations() {
		for _, partial := range partition {
			if len(partial) < most {
				continue
			}
			most = len(partial)
			clear(explained)
			for _, op := range partial {
				explained[op.Input.(Statement).ID*1000+op.ClientId] = true
			}
		}
	}
	var first porcupine.Operation
	for _, op := range ops {
		if !explained[op.Input.(Statement).ID*1000+op.ClientId] && (first.Input == nil || op.Return < first.Return) {
			first = op
		}
	}
	return first.Input.(Statement)
}

// describe puts a statement and its response into words.
func describe(s Statement) string {
	text := fmt.Sprintf("the %s of %s, sent at %v", s.Op, s.Owner, s.At)
	if s.Responded == never {
		return text + " and without a response"
	}
	text += fmt.Sprintf(", returned at %v: %s", s.Responded, cmp.Or(s.Response.Class, "done"))
	if r := s.Response.Row; r != nil {
		text += fmt.Sprintf(" (row of %s, %v left, version %d)", r.Owner, r.Left, r.Version)
	}
	return text
}

// row is the state of the model: what the table holds under one name.
type row struct {
	owner   string // "": the row is free
	expires time.Time
	vague   bool   // expires is unknown, because a statement with an unknown outcome may have set it
	token   uint64 // the greatest token granted so far

	released *row // if the row is free: what the last release has deleted, which a crash may bring back
}

func rowModel(clock Clock) porcupine.Model {
	seed := maphash.MakeSeed()
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{row{}} },
		Step: func(state, input, _ any) []any {
			var next []any
			for _, r := range state.(row).stepOrCrash(input.(Statement), clock) {
				next = append(next, r)
			}
			return next
		},
		Equal: func(a, b any) bool { return a.(row).same(b.(row)) },
		Hash: func(a any) uint64 {
			r := a.(row)
			return maphash.String(seed, fmt.Sprint(r.owner, r.token, r.vague))
		},
		DescribeOperation: func(input, _ any) string { return describe(input.(Statement)) },
		DescribeState:     func(a any) string { return fmt.Sprint(a) },
	}
	return m.ToModel()
}

func (r row) same(o row) bool {
	if r.released != o.released && (r.released == nil || o.released == nil || !r.released.same(*o.released)) {
		return false
	}
	return r.owner == o.owner && r.vague == o.vague && r.token == o.token && (r.vague || r.expires.Equal(o.expires))
}

// during is what the store's clock may have shown when a statement took effect.
type during struct {
	low, high time.Time // the range of the clock
	swept     time.Time // a row that expired by then may have been deleted by others
}

func (r row) maybeExpired(d during) bool {
	return r.owner == "" || r.vague || !r.expires.After(d.high)
}

// maybeGone also covers a statement that read the clock, waited, and then found that a sweep had deleted the row.
func (r row) maybeGone(d during) bool {
	return r.maybeExpired(d) || !r.expires.After(d.swept)
}

func (r row) maybeLive(d during) bool {
	return r.owner != "" && (r.vague || r.expires.After(d.low))
}

// grants reports whether the row allows an Acquire to be granted.
func (r row) grants(s Statement, d during) bool {
	if s.From != "" {
		return r.owner == s.From && r.maybeLive(d)
	}
	return r.owner == s.Owner || r.maybeGone(d)
}

// stepOrCrash is step for statements and crashes.
func (r row) stepOrCrash(s Statement, clock Clock) []row {
	if s.Kind == history.Fault {
		if r.released == nil {
			return []row{r}
		}
		return []row{r, *r.released}
	}
	next := r.step(s, clock)
	for i := range next {
		switch {
		case next[i].owner != "":
		case s.Op == history.Release && s.Owner == r.owner:
			next[i].released = &r
		default:
			next[i].released = r.released
		}
	}
	return next
}

// step returns the rows that are possible after the statement, given its response. If there are none, the response
// contradicts the row.
func (r row) step(s Statement, clock Clock) []row {
	latest := clock.start.Add(min(s.end(clock.late), never/2) + clock.Skew)
	d := during{clock.start.Add(s.At - clock.Skew), latest, latest}
	shown := s.Response.Row
	if shown != nil && shown.Left > 0 {
		now := shown.Expires.Add(-shown.Left) // the response reveals the store's clock
		d.low, d.high = now.Add(-clock.Grain), now.Add(clock.Grain)
	}
	switch {
	case s.unclear():
		return r.unclear(s, d)
	case s.Response.Class == "":
		return r.applied(s, d, shown)
	case s.refused():
		return r.refused(s, d, shown)
	}
	return []row{r} // not applied
}

// unclear handles an unknown outcome. It returns the row both with and without the statement applied.
func (r row) unclear(s Statement, d during) []row {
	vague := row{owner: s.Owner, vague: true, token: r.token}
	switch {
	case s.Op == history.Acquire && r.grants(s, d),
		s.Op == history.Renew && r.owner == s.Owner && r.maybeLive(d):
		return []row{r, vague}
	case s.Op == history.Release && r.owner == s.Owner:
		return []row{r, {token: r.token}}
	case s.Op == history.Break && r.owner == s.Owner && r.maybeLive(d):
		return []row{r, {owner: unknownBroken, expires: r.expires, vague: r.vague, token: r.token}}
	}
	return []row{r}
}

// unknownBroken is the owner that a Break with an unknown outcome may have left.
const unknownBroken = "broken/?"

// applied handles a success.
func (r row) applied(s Statement, d during, shown *history.Row) []row {
	mine := r.owner == s.Owner
	switch s.Op {
	case history.Acquire:
		if shown == nil || shown.Owner != s.Owner || !r.grants(s, d) || shown.Version <= r.token || !r.extends(s, d, shown) {
			return nil
		}
		return []row{{owner: s.Owner, expires: shown.Expires, token: shown.Version}}
	case history.Renew:
		if shown == nil || !mine || !r.maybeLive(d) || !r.extends(s, d, shown) {
			return nil
		}
		return []row{{owner: s.Owner, expires: shown.Expires, token: r.token}}
	case history.Release:
		if !mine || !r.maybeLive(d) {
			return nil
		}
		return []row{{token: r.token}}
	case history.Break:
		if shown == nil || !mine || !r.maybeLive(d) || !r.vague && !r.expires.Equal(shown.Expires) || !strings.HasPrefix(shown.Owner, "broken/") {
			return nil
		}
		return []row{{owner: shown.Owner, expires: shown.Expires, token: r.token}}
	}
	return nil
}

// extends reports whether the shown expiry may follow the row's. A late statement does not shorten its own row, unless
// the row reaches so far ahead that the clock must have been set back.
func (r row) extends(s Statement, d during, shown *history.Row) bool {
	if r.owner != s.Owner || r.vague || !r.maybeLive(d) {
		return true
	}
	return !shown.Expires.Before(r.expires) || r.expires.After(d.low.Add(2*s.TTL))
}

// refused handles the results "held", "reserved", "lost" and "not found". The response shows the row that was in the
// way, the statement's own expired row, or no row.
func (r row) refused(s Statement, d during, shown *history.Row) []row {
	if shown == nil {
		switch {
		case s.Response.Class == history.Reserved:
			if !r.maybeGone(d) { // the name must be free
				return nil
			}
			return []row{r}
		case s.Op == history.Break:
			if r.owner == s.Owner && !r.maybeGone(d) {
				return nil
			}
			return []row{r}
		case !r.maybeGone(d):
			return nil
		}
		return []row{{token: r.token}} // an expired row may be swept at any time
	}
	if r.owner == unknownBroken && strings.HasPrefix(shown.Owner, "broken/") {
		r.owner = shown.Owner
	}
	if shown.Owner != r.owner || !r.vague && !r.expires.Equal(shown.Expires) {
		return nil
	}
	r.expires, r.vague = shown.Expires, false
	switch {
	case s.Op == history.Acquire && (shown.Owner == s.Owner || !r.maybeLive(d)):
		return nil // no other live row was in the way
	case shown.Owner == s.Owner && !r.maybeExpired(d):
		return nil // its own row was still valid
	case shown.Owner == s.Owner && s.Op == history.Release:
		return []row{{token: r.token}} // deleted, though expired
	}
	return []row{r}
}
