package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// summary adds up what has happened in the runs of one test.
type summary struct {
	optional []string // the rare events that this test does not require

	runs           int
	grants         int
	overlaps       int
	longestOverlap time.Duration
	faults         map[string]int // how often each fault has affected a node or a call
	events         map[string]int // how often each rare event has occurred
}

func newSummary(optional ...string) *summary {
	return &summary{optional: optional, faults: map[string]int{}, events: map[string]int{}}
}

// add counts a finished run, with its rare events.
func (s *summary) add(h history.History, topo topology, events ...map[string]int) {
	s.runs++
	for _, e := range h.Events {
		if e.Kind == history.Grant {
			s.grants++
		}
	}
	for _, v := range check.Overlaps(h, 0) {
		s.overlaps++
		s.longestOverlap = max(s.longestOverlap, v.Until-v.At)
	}

	for _, f := range topo.faults() {
		s.faults[f.name] += f.hits()
	}
	for _, counts := range events {
		for name, n := range counts {
			s.events[name] += n
		}
	}
}

// untested returns the faults and the required events that have not occurred.
func (s *summary) untested() []string {
	return slices.DeleteFunc(check.Missing(s.faults, s.events), func(name string) bool {
		return slices.Contains(s.optional, name)
	})
}

func (s *summary) allTested() bool  { return len(s.untested()) == 0 }
func (s *summary) hasOverlap() bool { return s.longestOverlap > 0 }

// assertAllTested fails the test if a search has missed a fault or a rare event.
func (s *summary) assertAllTested(t *testing.T) {
	t.Helper()
	if searchesRareEvents() && !t.Failed() {
		assert.Empty(t, s.untested(), "these events did not occur, so no run has tested them")
	}
}

// assertOverlap fails the test if a search has found no overlap where the manual warns of one.
func (s *summary) assertOverlap(t *testing.T) {
	t.Helper()
	if searchesRareEvents() && !t.Failed() {
		assert.NotZero(t, s.longestOverlap, "without an overlap, the documentation could promise more")
	}
}

// log prints the grants, overlaps and faults. A full run also lists the rare events.
func (s *summary) log(t *testing.T) {
	t.Helper()
	totals := fmt.Sprintf("runs: %d, grants: %d, overlaps: %d", s.runs, s.grants, s.overlaps)
	if s.hasOverlap() {
		totals += fmt.Sprintf(" (the longest took %v)", s.longestOverlap.Round(time.Millisecond))
	}

	var faults, lines []string
	for _, name := range slices.Sorted(maps.Keys(s.faults)) {
		if n := s.faults[name]; n > 0 {
			faults = append(faults, fmt.Sprintf("%s (%d)", name, n))
		}
	}
	for line := range slices.Chunk(faults, 3) {
		lines = append(lines, strings.Join(line, "; "))
	}
	t.Logf("%s\nfaults: %s", totals, strings.Join(lines, ";\n        "))

	if pace.Full() && len(s.events) > 0 {
		t.Logf("rare events:\n%s", check.Count(s.events))
	}
}
