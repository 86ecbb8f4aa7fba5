// Package pace shortens the largest test suites on a machine with few cores.
package pace

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

// Hurry is for TestMain. It runs six parallel tests at once, since many of them wait in real time; -parallel overrides
// that. It also collects garbage less often: simulations allocate much and keep little.
func Hurry() {
	_ = flag.Set("test.parallel", "6")
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(1 << 30)
}

// Long skips a slow test, unless LEASEHOLD_LONG_TESTS is set, as in CI, or -run has selected it. It is for tests of the
// test tools, and for a second run of a whole suite.
func Long(t *testing.T) {
	t.Helper()
	if os.Getenv("LEASEHOLD_LONG_TESTS") == "" && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("slow: set LEASEHOLD_LONG_TESTS=1")
	}
}
