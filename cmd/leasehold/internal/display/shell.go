package display

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
)

// ShellQuote quotes a word for this system's shell if necessary. The result is safe to print.
func ShellQuote(word string) string {
	if runtime.GOOS == "windows" {
		return quoteForCmd(word)
	}
	return quoteForSh(word)
}

var (
	bareInSh  = regexp.MustCompile(`^[-\w./:,@%+][-\w./:,@%+=]*$`)
	bareInCmd = regexp.MustCompile(`^[-\w./:+\\]+$`)
	cmdPart   = regexp.MustCompile(`["%]|[^"%]+|^$`)
)

// quoteForSh quotes a word for a POSIX shell. Characters that must not reach the terminal are written as a call of
// printf, because dash does not support $'…'.
func quoteForSh(word string) string {
	if bareInSh.MatchString(word) {
		return word
	}

	var text strings.Builder
	for char := range strings.SplitSeq(word, "") {
		switch {
		case char == "'":
			text.WriteString(`'\''`)
		case char == Plain(char), char == "\n": // $(…) would drop a line feed
			text.WriteString(char)
		default:
			text.WriteString(`'"$(printf '`)
			for _, b := range []byte(char) {
				fmt.Fprintf(&text, `\%03o`, b)
			}
			text.WriteString(`')"'`)
		}
	}

	return "'" + text.String() + "'"
}

// quoteForCmd quotes a word for cmd.exe. That shell has no way to write a character as a number, so unprintable
// characters stay escaped. The subcommands show and break accept such escapes.
func quoteForCmd(word string) string {
	word = Plain(word)
	if bareInCmd.MatchString(word) {
		return word
	}

	return cmdPart.ReplaceAllStringFunc(word, func(part string) string {
		switch part {
		case `"`:
			return `\^"` // the ^ is for cmd.exe, and the backslash is for the program
		case "%":
			return "^%" // cmd expands variables inside quotes too
		}
		backslashes := part[len(strings.TrimRight(part, `\`)):] // backslashes before a quote must be doubled
		return `"` + part + backslashes + `"`
	})
}
