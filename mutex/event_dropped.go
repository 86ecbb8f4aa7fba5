package mutex

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
)

// dropWatch detects a guard that has been garbage collected without an Unlock, so that the client can log where the
// lock was acquired. The lock stays held, because the work may still be running: a service may lock once at startup,
// and never use its guard again.
type dropWatch struct {
	stack   [6]uintptr // the stack of the Lock call, deep enough to reach the application's frame
	dropped atomic.Bool
}

// newDropWatch records the stack above its caller, or returns nil if the client has no logger. Each frame costs time, so
// call it as close to the application as possible.
func (c *Client) newDropWatch() *dropWatch {
	if c.cfg.Logger == nil {
		return nil
	}
	d := &dropWatch{}
	runtime.Callers(3, d.stack[:])
	return d
}

// watch arranges for d.dropped to be set when g has been garbage collected.
func (d *dropWatch) watch(g *Guard) {
	// The cleanup only sets a flag, because it runs on a goroutine of the runtime, outside any synctest bubble.
	runtime.AddCleanup(g, func(d *dropWatch) { d.dropped.Store(true) }, d)
}

// reportIfDropped logs once that the lock's guard has been garbage collected.
func (h *heldLock) reportIfDropped() {
	if h.dropWatch == nil {
		return
	}

	dropped := h.dropWatch.dropped.Swap(false)
	if dropped {
		h.emit(evDropped, Event{Err: h.dropWatch.origin()})
	}
}

// origin returns the Err of an evDropped event, which says where the lock was acquired.
func (d *dropWatch) origin() error {
	return fmt.Errorf("taken in %s; it is held until Unlock, or for WithMaxHold", d.site())
}

// site describes where the lock was acquired, which is the first stack frame outside this package.
func (d *dropWatch) site() string {
	frames := runtime.CallersFrames(d.stack[:])
	for {
		f, more := frames.Next()
		outside := f.Function != "" && !strings.HasPrefix(f.Function, "github.com/aaravsoft/leasehold/mutex.")
		if outside || !more {
			return fmt.Sprintf("%s (%s:%d)", f.Function, f.File, f.Line)
		}
	}
}
