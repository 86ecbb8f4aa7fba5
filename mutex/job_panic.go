package mutex

import "runtime"

// watchForPanic returns a function that reports whether a panic or a runtime.Goexit is unwinding the calling goroutine. A
// panic that was in progress before this call does not count, because one of its deferred functions may run a whole job.
//
// recover cannot be used, because it would stop the panic, and works only if Unlock itself is the deferred function.
func watchForPanic() (panicked func() bool) {
	before := panicsInProgress()
	return func() bool { return panicsInProgress() > before }
}

// panicsInProgress counts the panics, and the calls of runtime.Goexit, whose deferred functions this goroutine is running.
func panicsInProgress() (n int) {
	frames := runtime.CallersFrames(wholeStack())
	for {
		frame, more := frames.Next()
		if frame.Function == "runtime.gopanic" || frame.Function == "runtime.Goexit" {
			n++
		}
		if !more {
			return n
		}
	}
}

// wholeStack returns the program counters of this goroutine's calls.
func wholeStack() []uintptr {
	for size := 64; ; size *= 2 {
		stack := make([]uintptr, size)
		if n := runtime.Callers(0, stack); n < size {
			return stack[:n]
		}
	}
}
