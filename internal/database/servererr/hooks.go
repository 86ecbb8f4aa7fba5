package servererr

import (
	"fmt"
	"sync/atomic"
)

// HookError is a panic in code that came with the application's pool, such as a hook, a tracer or a driver wrapper.
// The usual cause is a type assertion on a context value, which batches, renewals and sweeps do not have.
type HookError struct{ Value any }

func (e *HookError) Error() string {
	return fmt.Sprintf("a hook or the driver of the application's pool panicked: %v", e.Value)
}

const hookRemedy = "make the pool's hooks accept a context without values, or give the store its own pool with Open"

// Hooks remembers a panic that may have cost the application's pool a connection. Neither pgxpool nor database/sql
// gets such a connection back, so a store that retried would use up the pool. The zero value is ready to use.
type Hooks struct{ panicked atomic.Pointer[HookError] }

// Recover turns a panic into a [HookError] in *err, and remembers it. It must be deferred.
func (h *Hooks) Recover(err *error) {
	value := recover()
	if value == nil {
		return
	}

	panicked := &HookError{Value: value}
	h.panicked.Store(panicked)
	*err = panicked
}

// Run calls take, which takes connections from the pool. After a panic, it returns that error and calls nothing.
func (h *Hooks) Run(take func() error) (err error) {
	if panicked := h.panicked.Load(); panicked != nil {
		return panicked
	}

	defer h.Recover(&err)
	return take()
}

// meaningOfHook returns the meaning of a [HookError].
func meaningOfHook(f Failure) Meaning {
	if f.Unclear { // a configuration error would claim that the statement was not applied
		return Meaning{Remedy: hookRemedy}
	}
	return Wrong("the store has stopped using this pool: " + hookRemedy)
}
