package humanize

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

// NeedsEscape reports whether a character could control a terminal, break or reorder a line, or be invisible in a name.
func NeedsEscape(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return unicode.IsControl(r)
	case unicode.In(r, unicode.Join_Control, unicode.Prepended_Concatenation_Mark, unicode.Other_Grapheme_Extend):
		return false // Persian, Indic scripts, joined emoji and some flags are written with these
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Text makes a string safe to display. It replaces invalid bytes and the characters of [NeedsEscape] with Go escapes
// such as \u202e. Everything else, including backslashes, stays as it is, so that users can copy a name from the
// output.
func Text(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, NeedsEscape) {
		return s
	}

	var text strings.Builder
	for char := range strings.SplitSeq(s, "") {
		if !utf8.ValidString(char) || strings.ContainsFunc(char, NeedsEscape) {
			char = strings.Trim(strconv.QuoteToASCII(char), `"`)
		}
		text.WriteString(char)
	}
	return text.String()
}

var escape = regexp.MustCompile(`\\u[0-9a-f]{4}|\\U[0-9a-f]{8}`)

// Unescape reverses [Text] for valid names and owners.
func Unescape(s string) string {
	return escape.ReplaceAllStringFunc(s, func(sequence string) string {
		if r, _, _, err := strconv.UnquoteChar(sequence, 0); err == nil && NeedsEscape(r) && !unicode.IsControl(r) {
			return string(r)
		}
		return sequence
	})
}

// nonce matches the random suffix that [store.NewOwner] appends to the name of an instance.
var nonce = regexp.MustCompile(`/[a-z2-7]{16}$`)

// Instance returns the instance's name in an owner ID, escaped for display. For example, "done/web1/7h2k7q2rmbtd4x5c"
// becomes "web1".
func Instance(owner string) string {
	owner = strings.TrimPrefix(strings.TrimPrefix(owner, store.Broken+"/"), store.Finished+"/")
	return Text(nonce.ReplaceAllString(handle.WithoutID(owner), ""))
}
