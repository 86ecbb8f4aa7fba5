package display

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// Level selects which messages are printed.
type Level int

// The levels. Each prints more than the one before.
const (
	Silent  Level = iota // no messages
	Quiet                // errors, and problems while the command runs
	Normal               // also for whom the tool waits
	Verbose              // also each step
)

// Notices writes the tool's messages to standard error.
//
// It never blocks: if no process reads standard error, messages are dropped, because the lock and its command must not
// wait for a reader. One goroutine writes; it ends with Flush or with the process.
type Notices struct {
	Level Level

	lines   chan string   // "" ends the writer
	written chan struct{} // closed then
	hidden  []string      // see Hide
}

const (
	maxLines   = 200
	flushLimit = time.Second
)

// NewNotices returns Notices of level Normal that write to w.
func NewNotices(w io.Writer) *Notices {
	n := &Notices{Level: Normal, lines: make(chan string, maxLines), written: make(chan struct{})}
	go func() {
		defer close(n.written)
		for line := <-n.lines; line != ""; line = <-n.lines {
			_, _ = io.WriteString(w, line) // there is no other place to report the error
		}
	}()
	return n
}

// Flush waits until all messages are written, for a limited time. Later messages are dropped.
func (n *Notices) Flush() {
	limit := time.After(flushLimit)
	select {
	case n.lines <- "":
	case <-limit:
		return
	}
	select {
	case <-n.written:
	case <-limit:
	}
}

func (n *Notices) say(at Level, format string, args ...any) {
	if at > n.Level {
		return
	}
	text := fmt.Sprintf(format, args...)
	for _, secret := range n.hidden {
		text = strings.ReplaceAll(text, secret, "(not shown)")
	}
	select {
	case n.lines <- "leasehold: " + Printable(text) + "\n":
	default:
	}
}

// Hide keeps a text out of all messages, however they quote it. Call it before the first message.
func (n *Notices) Hide(secret string) {
	n.hidden = append(n.hidden, strconv.Quote(secret), ShellQuote(secret), Plain(secret), secret)
}

// Fault reports an error or a problem.
func (n *Notices) Fault(format string, args ...any) { n.say(Quiet, format, args...) }

// Tell reports what the tool waits for or has found.
func (n *Notices) Tell(format string, args ...any) { n.say(Normal, format, args...) }

// Detail reports a step.
func (n *Notices) Detail(format string, args ...any) { n.say(Verbose, format, args...) }
