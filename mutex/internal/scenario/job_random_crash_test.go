package scenario_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
)

// TestRandomStartsRetryCrashes is like [TestRandomStartsRunEachTickOnce], but the processes have WithReopenOnCrash. With every
// second seed, some of them lack it. Runs never overlap. If all processes have the option, a tick with a recorded success runs
// again only on request, and a further start runs every other tick.
func TestRandomStartsRetryCrashes(t *testing.T) {
	var total retriedTicks
	for seed := range pace.ExhaustiveOrQuick[uint64](60, 6) {
		bubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) { runRandomRetries(t, seed, &total) })
	}
	t.Logf("%+v", total)
	assert.Positive(t, total.crashed)
	assert.Positive(t, total.succeeded)
}

// retriedTicks counts what the last start of each tick has found.
type retriedTicks struct{ crashed, succeeded int }

// outcomesOf returns how often each outcome is recorded for a tick.
func outcomesOf(t *testing.T, c *Client, tick time.Time) map[Outcome]int {
	runs, err := c.History(t.Context(), "job")
	assert.NoError(t, err)

	outcomes := map[Outcome]int{}
	for _, run := range runs {
		if run.Tick.Equal(tick) {
			outcomes[run.Outcome]++
		}
	}
	return outcomes
}

func runRandomRetries(t *testing.T, seed uint64, total *retriedTicks) {
	random := rand.New(rand.NewPCG(seed, 1))
	mixed := seed%2 == 1
	r := newRig(t)
	ledger := newTickLedger()
	witness := r.healthy(Config{})

	var ticks []time.Time
	var processes sync.WaitGroup
	start := func(p randomProcess) {
		if !mixed || random.IntN(2) == 0 {
			p.option = WithReopenOnCrash()
		}
		p.checkStart = func(tick time.Time) {
			if !mixed {
				assert.Zero(t, outcomesOf(t, witness, tick)[Succeeded], "the tick of %v has succeeded", tick)
			}
		}
		processes.Go(func() { p.run(t, ledger) })
	}
	for n := range 6 {
		tick := r.start.UTC().Add(time.Duration(n+1) * randomInterval)
		ticks = append(ticks, tick)
		for range 1 + random.IntN(3) {
			start(newRandomProcess(random, r.mem, tick))
		}
		if random.IntN(3) == 0 {
			start(newRandomRepetition(random, r.mem, tick))
		}
	}

	for _, tick := range ticks {
		time.Sleep(time.Until(tick.Add(randomInterval - 65*time.Second)))
		before := outcomesOf(t, witness, tick)
		if mixed || r.live(t, "job") > 0 { // a process that was held up is still working
			continue
		}

		ran, err := witness.OncePerTick(t.Context(), "job", multiplesOf(randomInterval), works(0, nil), WithReopenOnCrash())
		assert.NoError(t, err)
		switch {
		case before[Succeeded] > 0:
			total.succeeded++
			assert.False(t, ran, "the tick of %v has succeeded", tick)
		case !ran: // the run has kept its tick, and has then failed to record its success
			assert.Positive(t, ledger.count(ledger.successes, tick), "the tick of %v is not retried", tick)
		case before[Unfinished] > 0:
			total.crashed++
		}
	}

	processes.Wait()
	time.Sleep(4 * randomInterval) // the requests of frozen processes are applied
}
