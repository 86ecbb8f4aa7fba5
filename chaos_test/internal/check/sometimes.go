package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
)

// These events can occur only with some stores. Kept needs next-waiter rows, and HandedOff needs handoffs.
const (
	Kept      = "a free lock was kept for another process"
	HandedOff = "a lock was handed off inside a process"
)

// Branches counts how often certain rare events have occurred in a run. An event that occurs in none of many runs has
// not been tested, however many runs pass. The result has an entry for every event, even if its count is zero.
func Branches(h history.History) map[string]int {
	n := map[string]int{
		"a lock was waited for and granted":                          0,
		"a wait was given up while the lock was held":                0,
		"a wait was given up while the store was unavailable":        0,
		"a grant after an unclear acquire of the same owner":         0,
		"an acquire returned after its caller had left":              0,
		"a row was taken over at its expiry":                         0,
		"a guard was at risk and became safe again":                  0,
		"a guard was lost: not confirmed until the end of its trust": 0,
		"a guard was lost: another owner had the row":                0,
		"a release was unclear":                                      0,
		"a release was not confirmed to the caller":                  0,
		"a release came too late":                                    0,
		"a lost guard was unlocked":                                  0,
		"a stale write was refused":                                  0,
		"a lock was broken by an operator":                           0,
		"a grant was given back, unconfirmed or too late":            0,
		"a refusal named a row that its own client had given up":     0,
		Kept:      0,
		HandedOff: 0,
	}
	b := branches{n: n, unclear: map[string]bool{}, granted: map[string]bool{}, released: map[string]string{}, last: map[string]string{}, called: map[call]time.Duration{}, lost: map[call]bool{}}
	for _, e := range h.Events {
		b.see(e)
	}
	return n
}

// Missing returns the rare events that none of the runs has met.
func Missing(runs ...map[string]int) []string {
	sum := map[string]int{}
	for _, r := range runs {
		for name, n := range r {
			sum[name] += n
		}
	}
	maps.DeleteFunc(sum, func(_ string, n int) bool { return n > 0 })
	return slices.Sorted(maps.Keys(sum))
}

type branches struct {
	n        map[string]int
	unclear  map[string]bool   // owners with an unclear acquire
	granted  map[string]bool   // owners with a grant that has not become a guard yet
	released map[string]string // released owners, with their client
	last     map[string]string // by name: the owner of the row, as far as the responses show
	called   map[call]time.Duration
	lost     map[call]bool
}

func (b *branches) see(e history.Event) {
	switch e.Kind { //nolint:exhaustive // only these matter
	case history.Call:
		b.called[call{e.Client, e.ID}] = e.At
	case history.Sent:
		if e.Op == history.Release {
			b.released[e.Owner] = e.Client
			if b.granted[e.Owner] {
				b.n["a grant was given back, unconfirmed or too late"]++
				delete(b.granted, e.Owner)
			}
		}
	case history.Responded:
		b.seeResponse(e)
	case history.Grant:
		delete(b.granted, e.Owner)
		if e.At-b.called[call{e.Client, e.ID}] > 100*time.Millisecond {
			b.n["a lock was waited for and granted"]++
		}
		if b.unclear[e.Owner] {
			b.n["a grant after an unclear acquire of the same owner"]++
		}
	case history.Refused:
		switch e.Class {
		case "held":
			b.n["a wait was given up while the lock was held"]++
		case "unavailable", "unclear":
			b.n["a wait was given up while the store was unavailable"]++
		}
	case history.Safe:
		b.n["a guard was at risk and became safe again"]++
	case history.Lost:
		b.lost[call{e.Client, e.ID}] = true
		switch e.Detail {
		case "unconfirmed":
			b.n["a guard was lost: not confirmed until the end of its trust"]++
		case "taken":
			b.n["a guard was lost: another owner had the row"]++
		}
	case history.Unlock:
		if b.lost[call{e.Client, e.ID}] {
			b.n["a lost guard was unlocked"]++
		}
	case history.Unlocked:
		if e.Class == "unavailable" || e.Class == "unclear" {
			b.n["a release was not confirmed to the caller"]++
		}
	case history.Write:
		if e.Class == history.Stale {
			b.n["a stale write was refused"]++
		}
	}
}

func (b *branches) seeResponse(e history.Event) {
	switch {
	case e.Op == history.Acquire && e.Class == "":
		b.grant(e)
	case e.Op == history.Acquire && e.Class == "unclear":
		b.unclear[e.Owner] = true
	case e.Op == history.Acquire && e.Class == history.Reserved:
		b.n[Kept]++
	case e.Op == history.Acquire && e.Row != nil:
		b.last[e.Name] = e.Row.Owner
		if b.released[e.Row.Owner] == e.Client {
			b.n["a refusal named a row that its own client had given up"]++
		}
	case e.Op == history.Release && e.Class == "unclear":
		b.n["a release was unclear"]++
	case e.Op == history.Release && e.Class == "lost":
		b.n["a release came too late"]++
	case e.Op == history.Release && e.Class == "" && b.last[e.Name] == e.Owner:
		delete(b.last, e.Name)
	case e.Op == history.Break && e.Class == "":
		b.n["a lock was broken by an operator"]++
	}
	if e.Op == history.Acquire && b.released[e.Owner] != "" {
		b.n["an acquire returned after its caller had left"]++
	}
}

func (b *branches) grant(e history.Event) {
	if e.From != "" {
		b.n[HandedOff]++
	} else if before := b.last[e.Name]; before != "" && before != e.Owner && b.released[before] == "" {
		b.n["a row was taken over at its expiry"]++
	}
	b.last[e.Name], b.granted[e.Owner] = e.Owner, true
}

// Count sums up the counts of several runs, as text.
func Count(runs ...map[string]int) string {
	sum := map[string]int{}
	for _, r := range runs {
		for name, n := range r {
			sum[name] += n
		}
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(sum)) {
		fmt.Fprintf(&text, "%7d  %s\n", sum[name], name)
	}
	return text.String()
}
