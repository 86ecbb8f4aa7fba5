//go:build linux || darwin

package job

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// listen starts receiving the signals that the CLI forwards to the command.
func listen(signals chan<- os.Signal) {
	notify(signals, unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH)
	// Writing to a closed pipe must not end the CLI, not even after Run has returned. SIGPIPE gets a handler instead of
	// being ignored, because the command would inherit an ignored signal.
	notify(make(chan os.Signal, 1), unix.SIGPIPE)
}

// notify is like [signal.Notify], but skips signals that are ignored. If HUP or INT were ignored when the CLI started
// (by nohup, or with & in a shell), they stay ignored, also for the command.
func notify(signals chan<- os.Signal, wanted ...os.Signal) {
	for _, sig := range wanted {
		if !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}
}

// fatal reports whether a signal ends the CLI while it waits for the lock or for the database.
func fatal(sig os.Signal) bool {
	return sig != unix.SIGWINCH && sig != unix.SIGTSTP && sig != unix.SIGCONT
}

func signalName(sig syscall.Signal) string { return unix.SignalName(sig) }

// ask sends a signal that asks the group to exit. It also sends SIGCONT, because a stopped process could not react.
func (c *command) ask(sig syscall.Signal) {
	c.send(sig)
	c.send(unix.SIGCONT)
}
