// Package pace keeps a plain "go test ./..." short on a machine with few cores.
package pace

import (
	"flag"
	"os"
	"testing"
)

// Overlap is for TestMain. It runs six parallel tests at once, since many of them wait in real time. The flag -parallel
// overrides it.
func Overlap() { _ = flag.Set("test.parallel", "6") }

// Full reports whether tests run at their full size: LEASEHOLD_LONG_TESTS is set, as in CI. The flag -run
// changes no test's size, so a failed test that is run again alone is the same test.
func Full() bool { return os.Getenv("LEASEHOLD_LONG_TESTS") != "" }

// Size returns short with the flag -short, and otherwise usual. CI sets that flag for the race detector, which makes
// tests ten times as slow.
func Size[T any](usual, short T) T {
	if testing.Short() {
		return short
	}
	return usual
}

// Scale returns full if [Full] is true and the flag -short is not set, and otherwise small. It is for numbers of seeds and
// rounds: CI runs all of them once, and a few again under the race detector.
func Scale[T any](full, small T) T {
	if Full() && !testing.Short() {
		return full
	}
	return small
}

// Long skips a slow test unless [Full] is true. It is for tests of the test tools, and for a second run of a whole suite.
func Long(t *testing.T) {
	t.Helper()
	if !Full() {
		t.Skip("slow: set LEASEHOLD_LONG_TESTS=1")
	}
}

// Once is like [Long], and also skips with the flag -short. CI then runs the test once, without the race detector.
func Once(t *testing.T) {
	t.Helper()
	if Long(t); testing.Short() {
		t.Skip("too slow for -short")
	}
}
