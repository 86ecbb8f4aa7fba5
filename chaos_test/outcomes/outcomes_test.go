// Package outcomes checks that what the library reports is what has really happened.
//
// Each seed generates a small service that uses many features at once: three workers that take locks, run transactions,
// serve HTTP requests and run a scheduled job, and an operator who pauses the job and breaks locks. The seed also
// generates the faults that hit them, such as lost responses, restarts and a failover. Every call and every statement
// is recorded, and the records are compared at the end. For example, if DoTx returned nil, its entry must be in the
// ledger table. comparisons_test.go has all comparisons.
package outcomes

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

var (
	seedFlag  = flag.Uint64("chaos.seed", 1, "the first seed")
	seedsFlag = flag.Uint64("chaos.seeds", 0, "how many seeds, from the first (default: as many as in CI)")
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(requestLog{}))
	testenv.Reset()
	pace.Overlap()
	os.Exit(m.Run())
}

// seeds returns the seeds that the flags ask for. Without flags, it returns the usual number of them.
func seeds(usual uint64) (all []uint64) {
	if *seedsFlag > 0 {
		usual = *seedsFlag
	}
	for i := range usual {
		all = append(all, *seedFlag+i)
	}
	return all
}

func TestInFakeTime(t *testing.T) {
	t.Parallel() // with the real servers
	usual, full := pace.ExhaustiveOrQuick[uint64](400, 30), pace.Full() && !testing.Short()
	tested := tally{}
	for _, seed := range seeds(usual) {
		var r *run
		synctest.Test(t, func(t *testing.T) {
			r = newRun(seed, inMemory(seed))
			r.play(t)
			time.Sleep(time.Minute) // the cleanups of closed clients finish
		})
		if r.report(t, tested, seed, 1); t.Failed() && *seedsFlag == 0 {
			return // one story is long enough
		}
	}
	t.Log(tested)
	if full && *seedsFlag == 0 {
		for _, p := range promises {
			assert.Positive(t, tested[p], "no seed has put this to the test: %s", p)
		}
	}
}

// batch is how many seeds run on a real server at once. They spend most of their time waiting.
const batch = 10

// onServers runs seeds in batches. All seeds of a batch see the same failover.
func onServers(t *testing.T, open func(t *testing.T, nodes int) site) {
	if *seedsFlag == 0 {
		pace.SkipUnlessExhaustive(t)
	}
	t.Parallel()
	for name, nodes := range map[string]int{"one": 1, "failover": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, tested := open(t, nodes), tally{}
			for together := range slices.Chunk(seeds(batch), batch) {
				s := servers
				s.prove(t)
				if s.failOver != nil {
					s.failOver = sync.OnceFunc(s.failOver)
				}
				var runs []*run
				var all sync.WaitGroup
				for _, seed := range together {
					r := newRun(seed, s)
					runs = append(runs, r)
					all.Go(func() { r.play(t) })
				}
				all.Wait()
				for _, r := range runs {
					r.report(t, tested, together[0], len(together))
				}
			}
			t.Log(tested)
		})
	}
}

// report fails the test if a promise was broken. first and count are the range of seeds that reproduces the run.
func (r *run) report(t *testing.T, tested tally, first uint64, count int) {
	t.Helper()
	for p, n := range r.tested {
		tested[p] += n
	}
	if len(r.lies) == 0 {
		return
	}
	var text strings.Builder
	for _, l := range r.lies {
		fmt.Fprintf(&text, "\nNOT TRUE: %s\n\t%s", l.promise, r.describe(l.call))
		if l.other != nil {
			fmt.Fprintf(&text, "\n\t%s", r.describe(l.other))
		}
	}
	t.Errorf("seed %d:%s\n\n%s\n\nto repeat it: go test ./chaos_test/outcomes -run '%s' -chaos.seed %d -chaos.seeds %d -count 10",
		r.seed, &text, r.story(r.lies[0].call), t.Name(), first, count)
}

// tally counts how often each promise was put to the test.
type tally map[promise]int

func (t tally) String() string {
	text := "comparisons:"
	for _, p := range promises {
		text += fmt.Sprintf("\n%8d  %s", t[p], p)
	}
	return text
}
