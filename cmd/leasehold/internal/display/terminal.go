package display

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/term"
)

// Terminal is the tool's standard input and output. They may also be pipes or files.
type Terminal struct {
	In, Out   *os.File
	LookupEnv func(key string) (string, bool)
}

// Width returns the terminal's width, or $COLUMNS, which watch(1) sets. 0 means no limit.
func (t Terminal) Width() int {
	if width, _ := t.size(); width > 0 {
		return width
	}
	value, _ := t.LookupEnv("COLUMNS")
	width, _ := strconv.Atoi(value)
	return max(width, 0)
}

// IsScreen reports whether the output is a terminal that understands escape sequences. On Windows it switches them on.
func (t Terminal) IsScreen() bool {
	width, _ := t.size()
	kind, _ := t.LookupEnv("TERM")
	return width > 0 && !strings.EqualFold(kind, "dumb") && enableEscapes(t.Out, kind)
}

// plain reports whether the output must have no styles.
func (t Terminal) plain() bool {
	_, noColor := t.LookupEnv("NO_COLOR")
	return noColor || !t.IsScreen()
}

// size returns zeros if the output is not a terminal.
func (t Terminal) size() (width, height int) {
	width, height, _ = term.GetSize(descriptor(t.Out))
	return width, height
}

// descriptor returns the descriptor of an open file, else -1. File.Fd could change the mode of a stream that other
// processes share.
func descriptor(f *os.File) int {
	number := -1
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = int(fd) })
	}
	return number
}
