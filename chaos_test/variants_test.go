package chaos

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// variants are deliberate mistakes, each with the checkers that must find it.
var variants = []struct {
	flaw   flaw
	work   float64 // like profile.work; chosen so that the mistake has an effect
	caught []string
}{
	{noMargin, 2, []string{check.OneHolder, check.Trust}},
	{trustFromReply, 2, []string{check.OneHolder, check.Trust}},
	{endsWithCall, 2, []string{check.OneHolder, check.Trust}},
	{unlockLate, 0.5, []string{check.OneHolder}},
	{reusedID, 0.5, []string{check.OneHolder, check.Reused}},
	{renewAnyOwner, 2, []string{check.OneHolder, check.Linear}},
	{renewRevives, 2, []string{check.Linear}},
	{renewShortens, 2, []string{check.OneHolder, check.Linear}},
	{releaseAnyOwner, 0.5, []string{check.OneHolder, check.Linear}},
	{sweepBlindly, 0.5, []string{check.OneHolder, check.Linear}},
	{tokenResets, 0.5, []string{check.Tokens, check.Fencing, check.Linear}},
	{tokenEarly, 0.1, []string{check.Tokens, check.Linear}},
	{breakDeletes, 0.5, []string{check.OneHolder, check.Linear}},
}

// flawedRun runs a flawed client on a correct table, or a correct client on a flawed table.
func flawedRun(t *testing.T, f flaw, work float64, seed uint64) (history.History, profile, limits) {
	p := defaultProfile()
	p.breaks, p.quiet, p.work = 5*time.Second, 300*time.Millisecond, work
	p.open = openFlawed(f)
	h, l := runInFakeTime(t, p, seed, func() topology { return newLocking(f, p, seed) })
	return h, p, l
}

const (
	right = 6   // seeds of the control run without mistakes
	most  = 150 // the most seeds for a variant; the hardest one needs ten on average
)

func TestVariants(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Run("none", func(t *testing.T) {
		for seed := range uint64(right) {
			h, p, l := flawedRun(t, "", 0.1+float64(seed%3), seed)
			report(t, "LEASEHOLD_LONG_TESTS=1 go test ./chaos_test -run TestVariants/none", h, checkHistory(t, h, p, l))
		}
	})
	for _, v := range variants {
		t.Run(string(v.flaw), func(t *testing.T) {
			huntFor(t, v.flaw, v.caught, func(seed uint64) (history.History, profile, limits) { return flawedRun(t, v.flaw, v.work, seed) })
		})
	}
}

// huntFor runs seeds until all expected checkers have found a flaw.
func huntFor(t *testing.T, f flaw, checkers []string, run func(seed uint64) (history.History, profile, limits)) {
	caught := map[string]int{}
	for seed := range uint64(most) {
		h, p, l := run(seed)
		l.forks = l.forks || caught[check.Linear] > 0 // checking an illegal history can take long, so do it only once
		found, _ := violations(h, p, l, time.Second)
		for _, v := range found {
			caught[v.Check]++
		}
		if !slices.ContainsFunc(checkers, func(c string) bool { return caught[c] == 0 }) {
			t.Log(seed+1, "seeds:", caught)
			if *htmlFlag != "" {
				writeTimeline(t, string(f), h, found)
			}
			return
		}
	}
	for _, c := range checkers {
		assert.NotZero(t, caught[c], "%s does not find the mistake: %v", c, caught)
	}
}
