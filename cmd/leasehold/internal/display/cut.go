package display

import (
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/rivo/uniseg"
)

const ellipsis = "…"

// widthOf returns the number of terminal columns that a text occupies.
func widthOf(text string) int {
	if len(text) == utf8.RuneCountInString(text) { // ASCII, which needs no tables
		return len(text)
	}
	return uniseg.StringWidth(text)
}

func cutEnds(texts []string, width int) {
	for i, text := range texts {
		texts[i] = cutEnd(text, width)
	}
}

// cutMiddles applies [cutMiddle] to a column. If that would make different texts look the same, it keeps the parts in
// which they differ instead.
func cutMiddles(texts []string, width int) {
	cut := func(text string) string { return cutMiddle(text, width) }
	different := slices.Compact(slices.Sorted(slices.Values(texts)))
	looks := map[string]bool{}

	for _, text := range different {
		looks[cut(text)] = true
	}
	if len(looks) < len(different) {
		forks := forksOf(different)
		cut = func(text string) string { return cutAround(text, width, forks) }
	}

	for i, text := range texts {
		texts[i] = cut(text)
	}
}

// cutHolders is like [cutMiddles], but never shortens the label at the end of a holder, as in "web1 (failed)".
func cutHolders(texts []string, width int) {
	whole := slices.Clone(texts)
	cutMiddles(texts, width)
	for i, text := range whole {
		at := strings.LastIndex(text, " (")
		if at <= 0 || text == texts[i] {
			continue // it has no label, or was not shortened
		}

		label := text[at:]
		room := width - widthOf(label)
		if room >= 0 {
			texts[i] = cutMiddle(text[:at], max(room, 1)) + label
		}
	}
}

// forksOf returns the forks of sorted texts. A fork is a common prefix after which two texts differ. For example,
// "orders/eu/7" and "orders/us/7" have the fork "orders/".
func forksOf(sorted []string) map[string]bool {
	forks := map[string]bool{}
	for i := 1; i < len(sorted); i++ {
		common := sorted[i-1]
		for !strings.HasPrefix(sorted[i], common) {
			common = common[:len(common)-1]
		}
		forks[common] = true
	}
	return forks
}

// cutAround shortens a text so that the character after each fork stays visible. It also keeps as much as fits around
// those characters and at both ends of the text.
func cutAround(text string, width int, forks map[string]bool) string {
	if widthOf(text) <= width {
		return text
	}

	var chars []string
	marks := []int{-1}
	for g := uniseg.NewGraphemes(text); g.Next(); {
		for at, end := g.Positions(); at < end; at++ { // a fork can lie inside a character
			if forks[text[:at]] {
				marks = append(marks, len(chars))
			}
		}
		chars = append(chars, g.Str())
	}

	marks = append(marks, len(chars))

	tooWide := sort.Search(width, func(reach int) bool { return widthOf(keepNear(chars, marks, reach)) > width })
	if tooWide == 0 {
		return cutMiddle(text, width)
	}
	return keepNear(chars, marks, tooWide-1)
}

// keepNear joins the characters that are at most reach positions away from a mark, with an ellipsis for each gap. The
// marks must be sorted.
func keepNear(chars []string, marks []int, reach int) string {
	var kept strings.Builder
	next := 0
	for _, mark := range marks {
		from := max(mark-reach, next)
		to := min(mark+reach+1, len(chars))
		if from > next {
			kept.WriteString(ellipsis)
		}
		kept.WriteString(strings.Join(chars[from:to], ""))
		next = to
	}

	return kept.String()
}

// cutEnd shortens a text by replacing its end with an ellipsis.
func cutEnd(text string, width int) string {
	if widthOf(text) <= width {
		return text
	}
	return head(text, width-1) + ellipsis
}

// cutMiddle shortens a text by replacing its middle with an ellipsis, because names and hosts often differ only at the
// end.
func cutMiddle(text string, width int) string {
	if widthOf(text) <= width {
		return text
	}
	begin := head(text, width/2)
	return begin + ellipsis + tail(text[len(begin):], width-1-widthOf(begin))
}

// head returns the longest prefix of a text that fits into width. It never splits a character.
func head(text string, width int) string {
	rest := text
	state := -1
	for rest != "" {
		_, after, w, next := uniseg.FirstGraphemeClusterInString(rest, state)
		width -= w
		if width < 0 {
			break
		}
		rest = after
		state = next
	}

	return text[:len(text)-len(rest)]
}

// tail returns the longest suffix of a text that fits into width.
func tail(text string, width int) string {
	excess := widthOf(text) - width
	state := -1
	for excess > 0 {
		var w int
		_, text, w, state = uniseg.FirstGraphemeClusterInString(text, state)
		excess -= w
	}
	return text
}

// wrap breaks a text into lines of the given width. If the width is very small, it returns a single line instead.
func wrap(text string, width int) (lines []string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && width >= 20 && widthOf(line+" "+word) > width {
			lines = append(lines, line)
			line = ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}

	return append(lines, line)
}
