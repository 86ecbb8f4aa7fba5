package mutex

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/callback"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// Hooks are called for events of a client's locks, one at a time and in order, on a goroutine of the client. A hook
// that is slow, blocks or panics can delay or lose events, but never a lock. Close waits for the hooks, so a hook must
// not call Close. Nil hooks are skipped. If 1,024 events are waiting, new ones are dropped; Lost and Released only if
// 65,536 are waiting.
type Hooks struct {
	Waiting  func(Event) // a Lock starts waiting; Err says why: who holds the name, or what is wrong with the store
	Acquired func(Event)
	Refused  func(Event) // one attempt was refused (*HeldError) or failed
	Renewed  func(Event) // trust was extended; with replicas, when they have confirmed the renewal
	AtRisk   func(Event) // a renewal failed, or is not confirmed, and is retried for at most Left; not called again until a renewal succeeds
	Lost     func(Event) // Err is the *LostError
	Released func(Event) // Err is nil, or says why the release is not confirmed

	Breaker func(breaker.State) // the state of the circuit breaker has changed; never dropped
}

// Event is what a hook receives. Fields that do not apply are zero.
type Event struct {
	Name   string
	Owner  string // of the grant or the attempt
	Token  uint64
	Waited time.Duration // since the call of Lock
	Held   time.Duration // since the grant
	Left   time.Duration // the time for which the lock is still trusted
	Reason Reason        // why the lock was lost
	Err    error

	// Dropped is the total number of events that this client has dropped so far.
	Dropped uint64
}

type eventKind uint8

const (
	evWaiting eventKind = iota
	evAcquired
	evRefused
	evRenewed
	evAtRisk
	evLost
	evReleased
	evDropped // a guard was dropped without Unlock; only logged
	evBlocked // other sessions have been in the way of several renewals; only logged
)

// How many events may wait for the hooks before new ones are dropped.
const (
	maxQueued = 1024
	maxEnds   = 65536 // for Lost and Released: only a hook that never returns gets so far behind
)

// events passes events to the hooks and the logger. All code of the user runs on its queues.
type events struct {
	hooks   [evBlocked + 1]func(Event)
	breaker []func(breaker.State) // all that follow the circuit breaker; some may be nil
	log     *slog.Logger          // nil: none
	queue   callback.Queue
	waiting atomic.Int64 // events in the queue
	dropped atomic.Uint64

	tracer Tracer         // nil: none
	traces callback.Queue // its own, so that a hook that hangs costs no span
}

func newEvents(cfg Config) *events {
	h := cfg.Hooks
	e := &events{log: cfg.Logger, tracer: cfg.Tracer, hooks: [...]func(Event){
		evWaiting: h.Waiting, evAcquired: h.Acquired, evRefused: h.Refused, evRenewed: h.Renewed,
		evAtRisk: h.AtRisk, evLost: h.Lost, evReleased: h.Released, evDropped: nil, evBlocked: nil,
	}}
	e.breaker = append(e.breaker, e.writeBreaker, h.Breaker, cfg.Breaker.OnChange)
	e.queue.Panicked = func(v any, stack []byte) {
		if e.log != nil {
			e.log.Error("leasehold: a hook panicked", "err", fmt.Sprint(v), "stack", string(stack))
		}
	}
	e.traces.Panicked = e.queue.Panicked
	return e
}

func (e *events) wants(k eventKind) bool { return e.hooks[k] != nil || e.log != nil }

// emit never blocks, and may be used with a mutex held.
func (e *events) emit(k eventKind, ev Event) {
	hook, most := e.hooks[k], int64(maxQueued)
	if k == evLost || k == evReleased {
		most = maxEnds
	}
	switch {
	case !e.wants(k):
		return
	case e.waiting.Load() >= most:
		e.dropped.Add(1)
		return
	}
	ev.Dropped = e.dropped.Load()
	e.waiting.Add(1)
	e.queue.Add(func() {
		e.waiting.Add(-1)
		if hook != nil {
			defer hook(ev) // also if the logger panics
		}
		e.write(k, ev)
	})
}

// call runs f on the queue, because f may call code of the user. f may be nil.
func (e *events) call(f func()) {
	if f != nil {
		e.queue.Add(f)
	}
}

// warn logs a warning, if there is a logger. Like emit, it never blocks.
func (e *events) warn(message string, attributes ...any) {
	if e.log != nil {
		e.queue.Add(func() { e.log.Warn("leasehold: "+message, attributes...) })
	}
}

// wait waits for the user's code, and reports whether all of it has returned before ctx ended.
func (e *events) wait(ctx context.Context) bool {
	return e.queue.Wait(ctx) == nil && e.traces.Wait(ctx) == nil
}

func (e *events) breakerChanged(s breaker.State) {
	if e.tracer != nil {
		e.traces.Add(func() { e.tracer.BreakerChange(s) })
	}
	for _, f := range e.breaker {
		if f != nil {
			e.queue.Add(func() { f(s) })
		}
	}
}

func (e *events) write(k eventKind, ev Event) {
	level := k.level(ev)
	if e.log == nil || !e.log.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{slog.String("name", ev.Name), slog.String("owner", ev.Owner)}
	for _, a := range []slog.Attr{
		slog.Uint64("token", ev.Token), slog.Duration("waited", ev.Waited),
		slog.Duration("held", ev.Held), slog.Duration("left", ev.Left),
	} {
		if !a.Value.Equal(slog.Uint64Value(0)) && !a.Value.Equal(slog.DurationValue(0)) {
			attrs = append(attrs, a)
		}
	}
	if k == evLost {
		attrs = append(attrs, slog.String("reason", ev.Reason.String()))
	}
	if ev.Err != nil {
		attrs = append(attrs, slog.String("err", ev.Err.Error()))
	}
	e.log.LogAttrs(context.Background(), level, "leasehold: "+k.String(), attrs...)
}

func (e *events) writeBreaker(s breaker.State) {
	if e.log == nil {
		return
	}
	level := slog.LevelInfo
	if s.Phase == breaker.Open {
		level = slog.LevelWarn
	}
	e.log.LogAttrs(context.Background(), level, "leasehold: the circuit breaker around the store is "+s.Phase.String())
}

// level returns debug for normal operation and contention, and a higher level for events that need attention.
func (k eventKind) level(ev Event) slog.Level {
	switch k {
	case evLost:
		return slog.LevelError
	case evAtRisk:
		if isBusy(ev.Err) {
			return slog.LevelDebug // the renewal is retried, and evBlocked follows if that does not help
		}
		return slog.LevelWarn
	case evDropped, evBlocked:
		return slog.LevelWarn
	case evReleased:
		if ev.Err != nil {
			return slog.LevelWarn
		}
	default:
	}
	return slog.LevelDebug
}

func (k eventKind) String() string {
	return [...]string{
		"waiting", "acquired", "refused", "renewed", "at risk", "lost", "released", "guard was dropped without Unlock", "renewals are blocked",
	}[k]
}
