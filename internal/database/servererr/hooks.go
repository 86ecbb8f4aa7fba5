package servererr

import (
	"fmt"
	"sync/atomic"
)

// HookError is a panic in code that came with the application's pool, such as a hook, a tracer or a driver wrapper.
// The usual cause is a type assertion on a context value, which batches, renewals and sweeps do not have.
type HookError struct {
	Value any
	final bool // the store has stopped using the pool
}

func (e *HookError) Error() string {
	return fmt.Sprintf("a hook or the driver of the application's pool panicked: %v", e.Value)
}

const hookRemedy = "make the pool's hooks accept a context without values, or give the store its own pool with Open"

// Hooks remembers a panic that may have cost the application's pool a connection. Neither pgxpool nor database/sql
// gets such a connection back, so a store that retried would use up the pool. The zero value tolerates no panic.
type Hooks struct {
	spare    atomic.Bool // the pool can afford to lose another connection after the next panic
	panicked atomic.Pointer[HookError]
}

// TolerateOne lets the store continue after the first panic, whose cause may pass, if the application still has half of
// its pool after a second one. A size of 0 means no limit.
func (h *Hooks) TolerateOne(size int) { h.spare.Store(size == 0 || size >= 4) }

// Stop makes all further calls of Run fail with the panic.
func (h *Hooks) Stop(cause *HookError) { h.panicked.Store(&HookError{Value: cause.Value, final: true}) }

// Recover turns a panic into a [HookError] in *err, and calls Stop unless it is tolerated. It must be deferred.
func (h *Hooks) Recover(err *error) {
	value := recover()
	if value == nil {
		return
	}

	tolerated := h.spare.Swap(false)
	panicked := &HookError{Value: value, final: !tolerated}
	if panicked.final {
		h.Stop(panicked)
	}
	*err = panicked
}

// Run calls take, which takes connections from the pool. After Stop, it returns that panic and calls nothing.
func (h *Hooks) Run(take func() error) (err error) {
	if panicked := h.panicked.Load(); panicked != nil {
		return panicked
	}

	defer h.Recover(&err)
	return take()
}

// meaning returns the meaning of a failure that the panic has caused.
func (e *HookError) meaning(f Failure) Meaning {
	if !e.final || f.Unclear { // a configuration error would claim that the statement was not applied
		return Meaning{Remedy: hookRemedy}
	}
	return Wrong("the store has stopped using this pool until you restart the program: " + hookRemedy)
}
