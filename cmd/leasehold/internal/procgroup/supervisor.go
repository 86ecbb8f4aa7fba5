//go:build linux || darwin || windows

package procgroup

import (
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
)

// supervisorName is the argv[0] of a supervisor. It does not contain "leasehold", so that killing all processes with
// that name does not kill both the CLI and its supervisor.
const supervisorName = "lh-supervisor"

// The supervisor's first arguments are the descriptors or handles of these pipes.
const (
	feedPipe   = iota // carries deadlines, and closes when the CLI exits
	orderPipe         // carries the command, which as an argument would show up twice in ps
	reportPipe        // carries the supervisor's reports
	pipes
)

const (
	recordSize = 8 // the size of a deadline in the pipe, which is in nanoseconds of the boot clock
	never      = time.Duration(math.MaxInt64)
	clockStep  = 25 * time.Millisecond // how often the boot clock is polled where no timer can use it
)

// order tells the supervisor to start a command, unless the deadline has passed.
type order struct {
	Command  command
	Deadline time.Duration
}

// report is a message from the supervisor: either an event, or the reply to an order. The first report is empty, and
// means that the supervisor is ready.
type report struct {
	Event Event
	PID   int           // the process ID of the command, if it was started
	Errno syscall.Errno // why it was not started
}

// Main is the supervisor's main function. In any other process it returns at once. A program that calls [Start] must
// call Main first in its main function, or in TestMain.
func Main() {
	if len(os.Args) <= pipes || os.Args[0] != supervisorName {
		return
	}
	if err := supervise(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, supervisorName+":", err)
		os.Exit(1)
	}
	syscall.Exit(0) // Under the race detector, os.Exit would sleep for a second.
}

func supervisorArgs(handles []uintptr) []string {
	args := []string{supervisorName}
	for _, handle := range handles {
		args = append(args, fmt.Sprint(handle))
	}
	return args
}

// supervise starts the command that the CLI orders, and returns when no process of the group is left.
func supervise(args []string) error {
	var handles []uintptr
	for _, arg := range args {
		handle, err := strconv.Atoi(arg)
		if err != nil {
			return err
		}
		handles = append(handles, uintptr(handle))
	}

	t, err := becomeSupervisor(handles)
	if err != nil {
		return err
	}
	// This goroutine enforces the deadline, and runs until the process exits. It must never wait for the main
	// goroutine, because an exec can hang in a file system while occupying a processor, and a report can block while
	// the CLI is stopped.
	runtime.GOMAXPROCS(2)
	go func() {
		awaitDeadline(handles[feedPipe])

		// A listing can hang, so the processes that need none get a goroutine of their own. It too ends with the process.
		go repeat(t.haltKnown)
		repeat(t.kill)
	}()

	orders := gob.NewDecoder(os.NewFile(handles[orderPipe], "orders"))
	reports := gob.NewEncoder(os.NewFile(handles[reportPipe], "reports"))
	send := func(r report) { _ = reports.Encode(r) } // If the CLI is dead, awaitDeadline notices that.
	send(report{})
	for t.command.Load() == 0 {
		var o order
		received := orders.Decode(&o) == nil
		if !received || BootClock() >= o.Deadline {
			break
		}
		if err := t.start(o.Command); err != nil {
			errno := syscall.EINVAL
			errors.As(err, &errno)
			send(report{Errno: errno})
			continue
		}
		send(report{PID: int(t.command.Load())})
		t.wait(func(e Event) { send(report{Event: e}) })
	}
	send(report{Event: Event{Kind: Gone}})
	return nil
}

// repeat calls f forever, with exponential backoff.
func repeat(f func()) {
	poll(func() bool {
		f()
		return false
	})
}

// poll calls done until it returns true, with exponential backoff.
func poll(done func() bool) {
	pauses := backoff.Policy{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for n := 0; !done(); n++ {
		time.Sleep(pauses.Delay(n))
	}
}
