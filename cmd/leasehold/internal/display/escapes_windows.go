package display

import (
	"os"

	"golang.org/x/sys/windows"
)

// enableEscapes switches the console to virtual terminal mode, and reports whether that worked. Windows does not set
// $TERM.
func enableEscapes(f *os.File, _ string) bool {
	console := windows.Handle(descriptor(f))
	var mode uint32
	if err := windows.GetConsoleMode(console, &mode); err != nil {
		return false
	}

	mode |= windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	return windows.SetConsoleMode(console, mode) == nil
}
