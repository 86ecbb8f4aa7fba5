package storetest_test

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
	"github.com/aaravsoft/leasehold/store/storetest"
)

// flawVariable names the flaw with which TestFlawed runs the suite. It runs in a separate process, because it has to
// fail.
const flawVariable = "LEASEHOLD_STORETEST_FLAW"

// TestSuiteCatchesFlaws checks the suite: each flaw must make it fail, and for the right reason.
func TestSuiteCatchesFlaws(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for _, f := range flaws() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			out, err := runFlawed(t, f.name)
			requireCaught(t, out, err, "--- FAIL: TestFlawed/", f.rule)
		})
	}
	t.Run("no flaw", func(t *testing.T) {
		t.Parallel()
		out, err := runFlawed(t, "none")
		require.NoError(t, err, out)
		require.Contains(t, out, "--- PASS: TestFlawed/")
		require.NotContains(t, out, "--- SKIP", "package memory supports all cases")
	})
	t.Run("a token counter for each client", func(t *testing.T) {
		t.Parallel()
		out, err := runFlawed(t, twoCounters)
		requireCaught(t, out, err, "--- FAIL: TestFlawed/tokens/over_two_clients", "growing-tokens rule")
	})
}

func requireCaught(t *testing.T, out string, err error, parts ...string) {
	t.Helper()
	require.Error(t, err, "the suite passed")
	if _, stack, panicked := strings.Cut(out, "panic: "); panicked {
		require.Fail(t, "the suite must fail, not panic", stack)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			said := slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool {
				return !strings.Contains(line, "Messages:") && !strings.Contains(line, "--- FAIL")
			})
			require.Fail(t, "caught, but for another reason than "+part, strings.Join(said, "\n"))
		}
	}
}

func runFlawed(t *testing.T, name string) (string, error) {
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFlawed$", "-test.v", "-test.timeout=2m")
	child.Env = append(os.Environ(), flawVariable+"="+name,
		"GORACE=atexit_sleep_ms=0") // otherwise a child with the race detector waits a second at its end
	out, err := child.CombinedOutput()
	return string(out), err
}

// twoCounters is a flaw of two clients together, not of one store.
const twoCounters = "a token counter for each client"

func TestFlawed(t *testing.T) {
	name := os.Getenv(flawVariable)
	if name == "" {
		t.Skip("run by TestSuiteCatchesFlaws")
	}
	open := func() *hooked {
		h := hook(memory.New())
		for _, f := range flaws() {
			if f.name == name {
				f.put(h)
			}
		}
		return h
	}
	storetest.Run(t, storetest.Harness{
		Surveys: true,
		Open:    func(*testing.T) store.Store { return open() },
		Begin:   func(t *testing.T, _ store.Store) *sql.Tx { return emptydb.Begin(t) },
		LockRow: func(_ *testing.T, st store.Store, name string) func() { return st.(*hooked).lockRow(name) },
		OpenReplicated: func(*testing.T) (store.Store, func()) {
			h := open()
			return h, h.catchUp
		},
		Second: func(_ *testing.T, first store.Store) store.Store {
			if name != twoCounters {
				return first
			}
			h := hook(first.(*hooked).Store)
			h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
				l, err := h.Store.Acquire(ctx, c)
				l.Token /= 2 // from a counter that lags behind
				return l, err
			}
			return h
		},
		Exec:      synctest.Test,
		StepClock: func(_ *testing.T, st store.Store, d time.Duration) { st.(*hooked).Step(d) },
		Exact:     true,
		Rounds:    5,
	})
}
