package display

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/store"
)

const (
	openScreen  = "\x1b[?1049h\x1b[?25l\x1b[?7l" // switch to it, hide the cursor, do not wrap lines
	closeScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	clearLine   = "\x1b[K"
	clearBelow  = "\x1b[J"
	topLeft     = "\x1b[H"

	quitKeys = "qQ\x03\x1c" // with ^C and ^\
	ctrlZ    = '\x1a'
)

// screen is the terminal's alternate screen, and its keys. The shell's own screen comes back at the end.
type screen struct {
	Terminal
	last   []string    // its content; nil while it is closed
	cooked *term.State // the input's settings before raw mode; nil if they are unchanged
	key    chan byte   // gets the next key that means something; nil while no read is under way
}

// draw replaces the content without clearing the screen first, which would flicker.
func (s *screen) draw(lines []string) error {
	s.listen()
	text := topLeft + clearLine + strings.Join(lines, "\r\n"+clearLine) + "\r\n" + clearBelow
	if s.last == nil {
		text = openScreen + text
	}
	s.last = lines
	_, err := io.WriteString(s.Out, text)
	return err
}

// listen starts waiting for a key, if the input is a terminal.
func (s *screen) listen() {
	if s.cooked == nil && procgroup.InForeground(descriptor(s.In)) {
		s.cooked, _ = term.MakeRaw(descriptor(s.In)) // without raw mode, ^C still works as a signal
	}
	if s.cooked != nil && s.key == nil {
		s.key = make(chan byte, 1)
		go readKey(s.In, s.key) // a read from a terminal cannot be cancelled: it ends with a key, or with the process
	}
}

// readKey sends the first key that means something. It reads no further, because the rest is meant for the shell.
func readKey(in io.Reader, found chan<- byte) {
	var key [1]byte
	for key[0] != ctrlZ && strings.IndexByte(quitKeys, key[0]) < 0 {
		if _, err := in.Read(key[:]); err != nil {
			key[0] = quitKeys[0] // in raw mode there is no other way out
		}
	}
	found <- key[0]
}

// close switches back, and prints the last content on the shell's own screen. The terminal may be gone by then.
func (s *screen) close() {
	if s.cooked != nil {
		_ = term.Restore(descriptor(s.In), s.cooked)
	}
	if s.last != nil {
		_, _ = io.WriteString(s.Out, closeScreen+strings.Join(s.last, "\n")+"\n")
	}
	s.cooked, s.last = nil, nil
}

// Watch shows the leases whose names start with prefix on the whole terminal, until ctx ends or the user quits. It reads
// them once a second, and shows errors of the store in the words of explain. It fails if it cannot write, or if the store
// refuses the first reading for good.
func (t Terminal) Watch(ctx context.Context, title string, st store.Inspector, prefix string, explain func(error) string) error {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	readings := make(chan reading)
	reader.Go(func() { poll(ctx, st, prefix, readings) }) // keys must work while the store is silent

	stops := make(chan os.Signal, 1)
	procgroup.NotifyStop(stops)
	defer signal.Stop(stops)
	w := &watch{store: Plain(title), explain: explain, plain: t.plain()}
	s := &screen{Terminal: t}
	defer s.close()
	s.listen()
	for {
		select {
		case r := <-readings:
			if !w.known && r.err != nil && !errors.Is(r.err, store.ErrUnavailable) {
				return r.err
			}
			w.look(r, time.Now())
		case key := <-s.key:
			if s.key = nil; key != ctrlZ {
				return nil
			}
			procgroup.SendStop()
			continue
		case <-stops: // give the shell its own screen back
			s.close()
			procgroup.Suspend()
			procgroup.NotifyStop(stops)
		case <-ctx.Done():
			return nil
		}
		width, height := t.size()
		if err := s.draw(w.frame(width, height-1, time.Now())); err != nil {
			return err
		}
	}
}

// poll sends a reading every second, until ctx ends.
func poll(ctx context.Context, st store.Inspector, prefix string, readings chan<- reading) {
	for next := time.Now(); backoff.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(WatchInterval)
		r := read(st.List(ctx, prefix))
		if r.err == nil {
			r.jobs, r.err = ReadJobs(ctx, st, prefix)
		}
		if ctx.Err() != nil {
			return // the error is not the store's
		}
		select {
		case readings <- r:
		case <-ctx.Done():
		}
	}
}
