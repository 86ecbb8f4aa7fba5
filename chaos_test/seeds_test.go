package chaos

import (
	"flag"
	"iter"
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// searchLimit is the number of seeds after which a search gives up. A seed does not determine the order of goroutines,
// so the limit must be far beyond bad luck: an event that occurs in one of 40 runs is missed with a probability of 1e-11.
const searchLimit = 1000

// seedCount returns the number of seeds that always run. That is the number that the flag -chaos.seeds asks for.
// Without the flag it is the flag's default in a full run, and three otherwise.
func seedCount() int {
	n := pace.ExhaustiveOrQuick(*seedsFlag, 3)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "chaos.seeds" {
			n = *seedsFlag
		}
	})
	return n
}

// searchesRareEvents reports whether tests add seeds until their rare events have occurred. Only then may they require
// those events. The default run and the repetition of a single seed do a fixed amount of work.
func searchesRareEvents() bool { return pace.Full() && *seedsFlag > 1 }

// seedsUntil yields count seeds. In a search for rare events it then continues until found returns true.
func seedsUntil(t *testing.T, count int, found func() bool) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for n := range max(count, searchLimit) {
			searching := searchesRareEvents() && !t.Failed() && !found()
			if n >= count && !searching {
				return
			}
			if !yield(*seedFlag + uint64(n)) {
				return
			}
		}
	}
}
