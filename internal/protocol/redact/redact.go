// Package redact finds credentials in free text, for the job history and for the CLI.
//
// A text is cut only at what is certainly a password. Nothing after such a password is safe, because each driver has its
// own idea of where it ends, and the error of a parser may quote it again. A word that only may be a secret is masked, and
// the rest of the text stays, because it usually names the cause of the error.
//
// No list of patterns can be complete. The patterns are in rules.go.
package redact

import (
	"cmp"
	"slices"
	"strings"
)

const mask = "xxxxx"

// maxExamined limits the work for a huge error. A record of the history has room for much less.
const maxExamined = 4 << 10

// Error returns what the history stores of an error's text. Nobody has reviewed that text, so it also loses the words that
// merely look like logins, and the parts of its URLs that often are credentials.
func Error(text string) string {
	text = shorten(text)
	text = failedRequest.ReplaceAllStringFunc(text, reduceRequest)

	found := find(text, certain|password|token|doubtful)
	found = slices.DeleteFunc(found, func(f finding) bool { return f.isInWebQuery(text) })
	text = hide(text, found)

	return anyURL.ReplaceAllStringFunc(text, reduceURL) // last, because it may remove the sign that a password follows
}

// Note returns what the history stores of a note. A person has written the note to be read, so it keeps its links and
// addresses.
func Note(text string) string { return hide(text, find(text, certain|password|token)) }

// Stored masks the passwords in an error or a note that was read from the table, which may have been stored with them. It
// never cuts the text, because stored data must open whole.
func Stored(text string) string { return hide(text, find(text, password)) }

// HasPassword reports whether a text certainly has a password, in a connection string or in an environment variable.
func HasPassword(text string) bool { return len(find(text, certain)) > 0 }

// SafePrefix returns a command-line argument up to its first secret, or all of it if it has none.
func SafePrefix(arg string) string {
	if found := find(arg, certain|password|token|argument); len(found) > 0 {
		return arg[:found[0].start]
	}
	return arg
}

// shorten truncates a text to maxExamined bytes. It drops the last word too, because half a login cannot be recognized.
func shorten(text string) string {
	if len(text) <= maxExamined {
		return text
	}
	end := max(strings.LastIndexByte(text[:maxExamined], ' '), maxExamined/2)
	return strings.ToValidUTF8(text[:end], "") + "…"
}

// hide masks the findings, and cuts the text at the first one that is certain.
func hide(text string, found []finding) string {
	var shown strings.Builder
	done := 0
	for _, f := range found {
		if f.start >= done { // otherwise it overlaps the previous finding, and shares its mask
			shown.WriteString(text[done:f.start])
			shown.WriteString(mask)
		}
		if f.kind == certain {
			return shown.String()
		}
		done = max(done, f.end)
	}
	return shown.String() + text[done:]
}

// finding says that text[start:end] is a secret, or may be one.
type finding struct {
	kind       kind
	start, end int
}

// find returns the findings of the given kinds, in the order of the text. They may overlap.
func find(text string, kinds kind) []finding {
	if !strings.ContainsAny(text, ":=@ -") { // every rule needs one of these, and most file names have none
		return nil
	}

	var found []finding
	for _, r := range rules() {
		if r.kind&kinds != 0 {
			found = append(found, r.find(text)...)
		}
	}
	slices.SortStableFunc(found, func(a, b finding) int { return cmp.Compare(a.start, b.start) })
	return found
}

func (r rule) find(text string) (found []finding) {
	// The space lets a pattern require a separator before the first word too. A ^ would match wherever the search resumes.
	rest := " " + text
	for {
		at := r.pattern.FindStringSubmatchIndex(rest)
		if at == nil {
			return found
		}

		match := rest[at[0]:at[1]]
		start, end := at[2], at[3]
		if r.excuses(match, rest[start:end]) {
			rest = rest[start:] // it may contain a real secret, as when a query has another URL
			continue
		}

		offset := len(text) - len(rest)
		found = append(found, finding{r.kind, offset + start, offset + end})
		rest = rest[end:]
	}
}

// excuses reports whether a match of the rule is harmless after all.
func (r rule) excuses(match, secret string) bool {
	if r.kind != password && placeholder.MatchString(secret) {
		return true
	}
	return r.except != nil && r.except.MatchString(match)
}
