package display

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/term"
)

// Terminal is the CLI's standard input and output. Either may also be a pipe or a file.
type Terminal struct {
	In        *os.File
	Out       *os.File
	LookupEnv func(key string) (string, bool)
}

// Width returns the terminal's width. If the output is not a terminal, it returns $COLUMNS, which watch(1) sets, or 0
// for no limit.
func (t Terminal) Width() int {
	if width, _ := t.size(); width > 0 {
		return width
	}
	value, _ := t.LookupEnv("COLUMNS")
	width, _ := strconv.Atoi(value)
	return max(width, 0)
}

// IsScreen reports whether the output is a terminal that understands escape sequences. On Windows it also enables them.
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

// descriptor returns the descriptor of an open file, or -1. It avoids File.Fd, which could switch a stream that other
// processes share to blocking mode.
func descriptor(f *os.File) int {
	number := -1
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = int(fd) })
	}
	return number
}
