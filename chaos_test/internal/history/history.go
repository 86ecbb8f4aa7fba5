// Package history records what the clients of a lock do and how the store responds. Package check judges a run by its
// history, and package timeline draws it.
//
// All events of a history are timed by one clock. That is either the fake time of a synctest bubble, or the monotonic
// clock that all processes of a machine share. The events of one process are in the order in which they happened, and
// the events of several processes are merged by their times.
package history

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Kind says what happened.
type Kind string

// These are the kinds of events. Those from Call to Unlocked belong to one call of Lock, which the event's ID
// identifies.
const (
	Call     Kind = "call"     // Lock was called
	Grant    Kind = "grant"    // Lock returned a guard
	Refused  Kind = "refused"  // Lock returned an error: see Class and Detail
	Risk     Kind = "risk"     // a renewal failed
	Safe     Kind = "safe"     // a renewal succeeded again
	End      Kind = "end"      // the guard's context was canceled
	Lost     Kind = "lost"     // the guard reports its loss; Detail is the reason
	Unlock   Kind = "unlock"   // Unlock was called
	Unlocked Kind = "unlocked" // Unlock returned; Class is empty if the release is confirmed

	Sent      Kind = "sent"     // a statement was sent to the store: see Op
	Responded Kind = "answered" // the store has responded: see Class and Row

	Write Kind = "write" // a write to the protected resource with Token; Class is Stale if it was refused

	Stall Kind = "stall" // a process did not run for the time in TTL; see Recorder.Pulse

	Fault Kind = "fault" // a fault begins; Detail is its kind, ID its number
	Heal  Kind = "heal"  // the fault with this ID ends
)

// Abandoned is the Detail of a statement whose context was canceled. In a Sent event it means that the store has sent
// nothing. In a Responded event with an unknown outcome, it means that the statement may still be executed later. After
// any other unknown outcome, the connection has ended, and so has the statement.
const Abandoned = "abandoned"

// Killed is the Detail of a fault from which its client never returns.
const Killed = "killed"

// These classes of results exist in addition to the error classes of package store.
const (
	Stale    = "stale"
	Reserved = "reserved" // a free name was refused, because another owner is next in line
	Other    = "other"
)

// These are the kinds of statements, which are the values of Op.
const (
	Acquire = "acquire"
	Renew   = "renew"
	Release = "release"
	Break   = "break"
)

// Event is something that happened. Fields that do not apply are zero.
type Event struct {
	At     time.Duration `json:"at"` // since the run began
	Kind   Kind          `json:"kind"`
	Client string        `json:"client,omitempty"`
	ID     int           `json:"id,omitempty"` // numbers the calls, statements and faults of a client
	Name   string        `json:"name,omitempty"`
	Owner  string        `json:"owner,omitempty"`
	From   string        `json:"from,omitempty"` // the predecessor in an Acquire
	Token  uint64        `json:"token,omitempty"`
	TTL    time.Duration `json:"ttl,omitempty"`
	Op     string        `json:"op,omitempty"`
	Class  string        `json:"class,omitempty"`
	Detail string        `json:"detail,omitempty"`
	Row    *Row          `json:"row,omitempty"`
}

// Row is a lease as the store's response shows it.
type Row struct {
	Owner   string        `json:"owner"`
	Expires time.Time     `json:"expires"`
	Left    time.Duration `json:"left"`
	Version uint64        `json:"version,omitempty"`
}

func (e Event) String() string {
	parts := []string{fmt.Sprintf("%9.3fs %-4s %-8s", e.At.Seconds(), e.Client, e.Kind), e.Op, e.Name, e.Class, e.Owner, e.Detail}
	if e.From != "" {
		parts = append(parts, "from "+e.From)
	}
	if e.Token != 0 {
		parts = append(parts, fmt.Sprintf("token %d", e.Token))
	}
	if e.Row != nil {
		parts = append(parts, fmt.Sprintf("[row of %s until %s, %v left, version %d]", e.Row.Owner, e.Row.Expires.Format("05.0000000"), e.Row.Left, e.Row.Version))
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " ")
}

// Recorder collects events. It is safe for concurrent use.
type Recorder struct {
	now  func() time.Duration
	sink *json.Encoder // nil: none

	mu     sync.Mutex
	events []Event
	lastID int
	err    error
}

// NewRecorder returns a recorder that reads the time of each event from now. If sink is not nil, each event is also
// written to it at once as a line of JSON, so that the events of a process survive if it is killed.
func NewRecorder(now func() time.Duration, sink io.Writer) *Recorder {
	r := &Recorder{now: now}
	if sink != nil {
		r.sink = json.NewEncoder(sink)
	}
	return r
}

// Add records an event with the current time.
func (r *Recorder) Add(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(e)
}

// addSent records a Sent event. It checks the statement's context under the mutex. Otherwise the context could be canceled
// after the check, and events that follow from the cancellation could be recorded first.
func (r *Recorder) addSent(ctx context.Context, e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil {
		e.Detail = Abandoned
	}
	r.add(e)
}

func (r *Recorder) add(e Event) {
	e.At = r.now() // under the mutex, so that events are in order of time
	r.events = append(r.events, e)
	if r.sink != nil {
		r.err = errors.Join(r.err, r.sink.Encode(e))
	}
}

const (
	beat   = 10 * time.Millisecond
	missed = 10 * time.Millisecond
)

// Pulse records a Stall event whenever the process has not run for a while. On a busy machine all timers are late after
// a stall, and the checkers must not blame the lock for that. Pulse returns when ctx is canceled. If client is empty,
// the stalls apply to all clients.
func (r *Recorder) Pulse(ctx context.Context, client string) {
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	for last := r.now(); ctx.Err() == nil; {
		select {
		case <-ticker.C:
		case <-ctx.Done(): // perhaps late too, after a stall
		}
		now := r.now()
		if now-last > beat+missed {
			r.Add(Event{Kind: Stall, Client: client, TTL: now - last})
		}
		last = now
	}
}

// NextID returns 1, 2, 3 and so on.
func (r *Recorder) NextID() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	return r.lastID
}

// History returns what has been recorded so far.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return History{Events: slices.Clone(r.events)}
}

// Err returns the errors of the sink.
func (r *Recorder) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// History is a list of recorded events.
type History struct {
	Start  time.Time `json:"start"`  // wall-clock time at which the run began
	Events []Event   `json:"events"` // in order of time
}

// Read reads the lines that a recorder has written. It ignores an incomplete last line, which a killed process can
// leave.
func Read(r io.Reader) (History, error) {
	var h History
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return h, nil
		}
		if err != nil {
			return h, err
		}
		var e Event
		if err := json.Unmarshal(line, &e); err != nil {
			return h, fmt.Errorf("history: %w in %q", err, line)
		}
		h.Events = append(h.Events, e)
	}
}

// Merge combines the histories of several recorders that share a clock.
func Merge(histories ...History) History {
	var h History
	for _, one := range histories {
		h.Events = append(h.Events, one.Events...)
	}
	slices.SortStableFunc(h.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return h
}

// End returns the time of the last event.
func (h History) End() time.Duration {
	if len(h.Events) == 0 {
		return 0
	}
	return h.Events[len(h.Events)-1].At
}

// Class returns the name of an error's class for a history. An unavailable store that may have applied the statement
// has the class "unclear". If an error matches both a class of package store and a context's error, the store's class
// counts.
func Class(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, store.ErrUnclear):
		return "unclear"
	case errors.Is(err, store.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, store.ErrHeld):
		return "held"
	case errors.Is(err, store.ErrLost):
		return "lost"
	case errors.Is(err, store.ErrInvalid):
		return "invalid"
	case errors.Is(err, store.ErrMisconfigured):
		return "misconfigured"
	case errors.Is(err, store.ErrNotFound):
		return "not found"
	}
	return Other
}
