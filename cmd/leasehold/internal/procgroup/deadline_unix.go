//go:build linux || darwin

package procgroup

import (
	"encoding/binary"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// feedLimit is the timeout for writing a deadline to the pipe.
const feedLimit = 100 * time.Millisecond

// exitLimit is how long the supervisor waits for a CLI to finish exiting.
const exitLimit = 50 * time.Millisecond

// writeDeadline writes the whole record or nothing. It can time out only if the pipe is full, which takes thousands of
// writes while the supervisor is stopped.
func writeDeadline(feed *os.File, record []byte) error {
	if err := feed.SetWriteDeadline(time.Now().Add(feedLimit)); err != nil {
		return err
	}
	_, err := feed.Write(record)
	return err
}

// awaitDeadline returns when the deadline has passed or the CLI is gone. It also returns after an error, because
// killing the group is the only safe choice then.
func awaitDeadline(pipe uintptr) {
	feed := int(pipe)
	if unix.SetNonblock(feed, true) != nil {
		return
	}

	raisePriority()
	cli := unix.Getppid()
	timer := newBootTimer()
	deadline := never
	for open := true; open; {
		if err := await(feed, timer, deadline); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
		// Read the new deadlines before the clock, so that an extension counts even if this process was slow to read
		// it.
		deadline, open = readDeadline(feed, deadline)
		if BootClock() >= deadline {
			return
		}
	}

	// The feed of a dying CLI closes just before its exit orphans this process group. If a member were stopped by then,
	// the kernel would send SIGHUP and SIGCONT to all of them. A CLI that has called Kill is killing the group itself.
	limit := min(deadline, BootClock()+exitLimit)
	for unix.Getppid() == cli && BootClock()+time.Millisecond < limit {
		time.Sleep(time.Millisecond)
	}
}

// await waits for a new deadline, or until the current one may have passed.
func await(feed int, timer bootTimer, deadline time.Duration) error {
	fds := []unix.PollFd{{Fd: int32(feed), Events: unix.POLLIN}}
	timeoutMillis := -1
	if deadline != never {
		if timer.set(deadline) {
			fds = append(fds, unix.PollFd{Fd: timer.fd, Events: unix.POLLIN})
		} else {
			left := min(clockStep, max(0, deadline-BootClock()))
			timeoutMillis = int((left + time.Millisecond - 1) / time.Millisecond)
		}
	}
	_, err := unix.Poll(fds, timeoutMillis)
	return err
}

// readDeadline returns the last deadline in the pipe, or the given one if the pipe is empty. At the end of the pipe,
// open is false.
func readDeadline(feed int, deadline time.Duration) (last time.Duration, open bool) {
	var records [64 * recordSize]byte
	for {
		n, err := unix.Read(feed, records[:])
		switch {
		case err == unix.EAGAIN:
			return deadline, true
		case err == unix.EINTR:
		case err != nil, n < recordSize:
			return deadline, false
		default: // A read never splits a record, because writes are atomic and the buffer holds whole records.
			deadline = time.Duration(binary.NativeEndian.Uint64(records[n-recordSize : n]))
		}
	}
}

// BootClock reads the clock for deadlines. It also counts the time for which the machine is suspended.
func BootClock() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(bootClockID, &now); err != nil {
		panic("procgroup: no boot clock: " + err.Error())
	}
	return time.Duration(now.Nano())
}
