package procgroup

import (
	"errors"
	"syscall"
)

// The errors that a [Gone] event can have.
var (
	// ErrDeadline means that the supervisor has killed the group because its deadline had passed.
	ErrDeadline = errors.New("the deadline of the command passed")

	// ErrSupervisorDied means that the supervisor has died. The CLI has then killed the group, because nothing else
	// would have enforced the deadline.
	ErrSupervisorDied = errors.New("the supervisor of the command died")
)

// Kind is the kind of an [Event].
type Kind uint8

const (
	// Exited means that the command has exited. Other processes of the group may still be running. It is sent once.
	Exited Kind = iota + 1

	// Stopped means that the command was stopped by SIGTTIN, SIGTTOU, SIGTSTP or SIGSTOP. A kill can cause this
	// event too, because it begins with SIGSTOP.
	Stopped

	// Gone means that no process of the group is left. It is always the last event.
	Gone
)

// Event is a change of the group.
type Event struct {
	Kind   Kind
	Code   int            // for Exited, the exit code, or 128 plus the number of the fatal signal
	Signal syscall.Signal // for Exited, the fatal signal or 0; for Stopped, the signal that stopped the command
	Err    error          // for Gone, ErrDeadline, ErrSupervisorDied or nil
}

// killedBy returns the event for a command that a signal has ended.
func killedBy(sig syscall.Signal) Event {
	return Event{Kind: Exited, Code: 128 + int(sig), Signal: sig}
}

// Process is a living process of the group.
type Process struct {
	PID     int
	Name    string
	Daemon  bool // it is in a session that is neither the CLI's nor the command's
	Foreign bool // it runs as another user, and refuses our signals
}

// The exit codes that shells give to a command that could not be started.
const (
	CodeNotExecutable = 126
	CodeNotFound      = 127
)

// ExecError says why a command could not be started.
type ExecError struct {
	Name string // the command as the caller named it
	Code int    // CodeNotFound or CodeNotExecutable
	Err  error
}

func (e *ExecError) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns the cause, which is usually a [syscall.Errno].
func (e *ExecError) Unwrap() error { return e.Err }
