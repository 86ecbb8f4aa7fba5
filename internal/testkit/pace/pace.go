// Package pace keeps a plain "go test ./..." short on a machine with few cores. Slow tests and large numbers of seeds
// run only if LEASEHOLD_LONG_TESTS is set, as it is in CI.
package pace

import (
	"flag"
	"os"
	"testing"
)

// Overlap is called from TestMain. It lets six parallel tests run at once even on two cores, because many of them
// mostly wait in real time. The flag -parallel overrides it.
func Overlap() { _ = flag.Set("test.parallel", "6") }

// Full reports whether tests should run at their full size, which they do if LEASEHOLD_LONG_TESTS is set. It does not
// depend on the flag -run, so a failed test that is run again by itself is still the same test.
func Full() bool { return os.Getenv("LEASEHOLD_LONG_TESTS") != "" }

// exhaustive reports whether [Full] is true and the flag -short is not set. CI makes one such run, without the race
// detector.
func exhaustive() bool { return Full() && !testing.Short() }

// UsualOrShort returns short if the flag -short is set, and usual otherwise. CI sets that flag together with the race
// detector, which makes tests ten times as slow.
func UsualOrShort[T any](usual, short T) T {
	if testing.Short() {
		return short
	}
	return usual
}

// ExhaustiveOrQuick returns all in an exhaustive run, and few otherwise. It is for numbers of seeds and rounds, so that
// CI runs all of them once and only a few again under the race detector.
func ExhaustiveOrQuick[T any](all, few T) T {
	if exhaustive() {
		return all
	}
	return few
}

// Long skips a slow test unless [Full] is true.
func Long(t *testing.T) {
	t.Helper()
	if !Full() {
		t.Skip("slow: set LEASEHOLD_LONG_TESTS=1")
	}
}

// SkipUnlessExhaustive is like [Long], but also skips the test if the flag -short is set.
func SkipUnlessExhaustive(t *testing.T) {
	t.Helper()
	Long(t)
	if !exhaustive() {
		t.Skip("too slow for -short")
	}
}
