// Package slotname defines the lock names of slots: "exports (2)" for a semaphore, and "catalog/reader 1" for the
// readers of a read-write lock. These names are stored, and all releases must agree on them to exclude each other.
package slotname

import (
	"regexp"
	"strconv"

	"github.com/aaravsoft/leasehold/store"
)

// Semaphore returns the name of slot n of a semaphore. Slots are numbered from 1, and the first one has the semaphore's
// own name.
func Semaphore(name string, n int) string {
	if n == 1 {
		return name
	}
	return SemaphorePrefix(name) + strconv.Itoa(n) + ")"
}

// SemaphorePrefix returns the prefix of all slots of a semaphore except the first.
func SemaphorePrefix(name string) string { return name + " (" }

// Reader returns the name of slot n of the readers of a read-write lock. Slots are numbered from 1.
func Reader(name string, n int) string { return ReaderPrefix(name) + " " + strconv.Itoa(n) }

// ReaderPrefix returns the prefix of all reader slots. It omits the space, because a valid name cannot end in one.
func ReaderPrefix(name string) string { return name + "/reader" }

// Parts are the parts of a slot's name.
type Parts struct {
	Lock     string // the name of the semaphore or the read-write lock
	Number   int
	IsReader bool
}

var pattern = regexp.MustCompile(`^(.+)(?: \(([1-9]\d{0,4})\)|/reader ([1-9]\d{0,4}))$`)

// Parse splits a name that has the form of a numbered slot. The form alone proves nothing, because "import (2025)" may
// be a plain lock.
func Parse(slot string) (Parts, bool) {
	match := pattern.FindStringSubmatch(slot)
	if match == nil {
		return Parts{}, false
	}

	parts := Parts{Lock: match[1], IsReader: match[3] != ""}
	digits := match[2]
	if parts.IsReader {
		digits = match[3]
	}
	parts.Number, _ = strconv.Atoi(digits) // the pattern admits only small numbers
	return parts, true
}

// Number is the inverse of [Semaphore]. It returns 0 if slot does not have the form of one of that semaphore's slots.
func Number(name, slot string) int {
	if slot == name {
		return 1
	}

	parts, ok := Parse(slot)
	if !ok || parts.IsReader || parts.Lock != name {
		return 0
	}
	if parts.Number < 2 || parts.Number > store.MaxSurvey {
		return 0
	}
	return parts.Number
}
