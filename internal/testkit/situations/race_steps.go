package situations

import (
	"context"
	"testing"
)

// Stepper stops a store's call at each step at which another session could change the table.
type Stepper struct {
	ctx    context.Context
	paused chan chan struct{} // closing the inner channel continues the call
}

// NewStepper returns a Stepper that stops calls until the test ends.
func NewStepper(t *testing.T) *Stepper {
	return &Stepper{ctx: t.Context(), paused: make(chan chan struct{})}
}

// Pause reports that a call has reached a step, and returns when the call may continue.
func (s *Stepper) Pause() {
	resume := make(chan struct{})
	select {
	case s.paused <- resume:
	case <-s.ctx.Done():
	}

	select {
	case <-resume:
	case <-s.ctx.Done():
	}
}

// run runs call on another goroutine, and atStep on this one whenever the call has paused. It counts the steps from
// one.
func (s *Stepper) run(call func(), atStep func(step int)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		call()
	}()

	for step := 1; ; step++ {
		select {
		case resume := <-s.paused:
			atStep(step)
			close(resume)
		case <-done:
			return
		}
	}
}
