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
	stack [6]uintptr // the stack of the Lock call, deep enough to reach the application's frame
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

// watchCollection returns a flag that is set when g has been garbage collected. Each guard needs its own flag, because a
// call that starts over creates several guards, and the earlier ones are collected while the last one is in use.
func watchCollection(g *Guard) *atomic.Bool {
	collected := new(atomic.Bool)

	// The cleanup only sets a flag, because it runs on a goroutine of the runtime, outside any synctest bubble.
	runtime.AddCleanup(g, func(flag *atomic.Bool) { flag.Store(true) }, collected)
	return collected
}

// reportIfDropped logs once that the lock's guard has been garbage collected without an Unlock.
func (h *heldLock) reportIfDropped() {
	if h.dropWatch == nil {
		return
	}

	// Read the state last, because nobody can unlock a guard that has been collected.
	collected := h.collected.Swap(false)
	if collected && !h.control.State().Unlocked {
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
