package dashboard

import (
	"slices"
	"strings"
	"time"
)

const (
	// refresh is how often page.js asks for the page. A reading is shared for at least that long.
	refresh = time.Second

	// maxPrefixes limits both the readings that are kept and the prefixes that wait in line.
	maxPrefixes = 16
)

// reading is one read of the store, whose result is shared.
type reading struct {
	prefix string
	began  time.Time
	done   chan struct{} // closed when the other fields are set

	ended     time.Time
	restUntil time.Time // when the next reading can begin
	snap      snapshot
	err       error
}

// schedule decides which reading a request gets. All prefixes share one pace, so there is one reading at a time, and the
// prefixes take turns.
type schedule struct {
	pace     pace
	running  *reading
	finished []*reading // the latest for each prefix, oldest first
	line     []waiter   // first come, first served
}

// waiter is a prefix that waits for its turn. It keeps its place between two requests of a page.
type waiter struct {
	prefix string
	asked  time.Time
}

// current returns the reading of a prefix that is in progress or needs no refresh yet, or nil.
func (s *schedule) current(prefix string, now time.Time) *reading {
	if s.running != nil && s.running.prefix == prefix {
		return s.running
	}
	for _, r := range s.finished {
		if r.prefix == prefix && now.Sub(r.ended) < refresh {
			return r
		}
	}
	return nil
}

// begin returns a new reading if it is the turn of this prefix. Otherwise, it keeps the prefix in line and returns nil.
func (s *schedule) begin(prefix string, now time.Time) *reading {
	s.line = slices.DeleteFunc(s.line, func(w waiter) bool { return now.Sub(w.asked) > 2*refresh })

	place := slices.IndexFunc(s.line, func(w waiter) bool { return w.prefix == prefix })
	switch {
	case place >= 0:
		s.line[place].asked = now
	case len(s.line) < maxPrefixes:
		s.line = append(s.line, waiter{prefix: prefix, asked: now})
	}

	busy := s.running != nil || now.Before(s.pace.restUntil)
	if busy || s.line[0].prefix != prefix {
		return nil
	}

	s.leave(prefix)
	s.running = &reading{prefix: prefix, began: now, done: make(chan struct{})}
	return s.running
}

// leave takes a prefix out of the line.
func (s *schedule) leave(prefix string) {
	s.line = slices.DeleteFunc(s.line, func(w waiter) bool { return w.prefix == prefix })
}

// finish ends the running reading, whose result is set. slowest is its longest wait for a response.
func (s *schedule) finish(now time.Time, slowest time.Duration) {
	r := s.running
	s.running = nil

	if r.err == nil {
		s.pace.succeeded(r.began, now, slowest)
	} else {
		s.pace.failed(r.began, now)
	}
	r.ended = now
	r.restUntil = s.pace.restUntil

	s.finished = slices.DeleteFunc(s.finished, func(old *reading) bool { return old.prefix == r.prefix })
	s.finished = append(s.finished, r)
	if len(s.finished) > maxPrefixes {
		s.finished = slices.Delete(s.finished, 0, 1)
	}
}

// substitute returns the reading that a prefix can show until its turn comes, or nil. If the latest reading has failed,
// substitute returns that one, because older rows would hide an outage. Otherwise it returns the latest reading that
// covers the prefix.
func (s *schedule) substitute(prefix string) *reading {
	for i, r := range slices.Backward(s.finished) {
		if r.err != nil {
			if i == len(s.finished)-1 {
				return r
			}
			continue
		}

		includes := strings.HasPrefix(prefix, r.prefix) && r.snap.complete()
		if r.prefix == prefix || includes {
			return r
		}
	}
	return nil
}

// forget drops the readings that ended at the given time or before.
func (s *schedule) forget(until time.Time) {
	s.finished = slices.DeleteFunc(s.finished, func(r *reading) bool { return !r.ended.After(until) })
}
