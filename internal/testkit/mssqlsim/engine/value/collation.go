package value

import (
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Collation says which strings are equal and how they are ordered. Every collation ignores trailing spaces (ANSI
// padding).
type Collation struct {
	Name   string
	fold   func(string) []uint16
	binary bool
}

// DefaultCollation is the default collation of a database.
const DefaultCollation = "SQL_Latin1_General_CP1_CI_AS"

// BinaryCollation is the collation of our own tables.
const BinaryCollation = "Latin1_General_100_BIN2"

// FindCollation finds a collation by name, ignoring case.
func FindCollation(name string) (Collation, bool) {
	for _, known := range []string{DefaultCollation, "Latin1_General_CI_AS", "Latin1_General_100_CI_AS"} {
		if strings.EqualFold(name, known) {
			return Collation{Name: known, fold: foldWords}, true
		}
	}
	for _, known := range []string{BinaryCollation, "Latin1_General_BIN2"} {
		if strings.EqualFold(name, known) {
			return Collation{Name: known, fold: units, binary: true}, true
		}
	}
	return Collation{}, false
}

// units returns a string's UTF-16 units, which a BIN2 collation compares.
func units(s string) []uint16 { return utf16.Encode([]rune(s)) }

// foldWords converts a string so that equal results mean equal strings in an older CI_AS collation (up to version 100,
// without _SC). Such a collation ignores case, width and kana. Characters beyond U+FFFF and control characters have no
// weight. ß and ligatures are spelled out. Accents count. Two things are approximate: the order, which is by code
// point, and strings that differ only in Unicode's normal form, which SQL Server treats as equal.
func foldWords(s string) []uint16 {
	out := make([]uint16, 0, len(s))
	for _, r := range s {
		switch {
		case r > 0xFFFF || r < 0x09 || r > 0x0D && r < 0x20 || r >= 0x7F && r < 0xA0:
			continue
		case r >= 0xFF01 && r <= 0xFF5E: // full width ASCII
			r -= 0xFEE0
		case r >= 0x30A1 && r <= 0x30F6: // katakana
			r -= 0x60
		case r == 0x3000:
			r = ' '
		}
		switch r {
		case 'ß', 'ẞ':
			out = append(out, 's', 's')
			continue
		case 'ﬁ':
			out = append(out, 'f', 'i')
			continue
		case 'ﬂ':
			out = append(out, 'f', 'l')
			continue
		}
		out = append(out, uint16(unicode.ToLower(unicode.ToUpper(r))))
	}
	return out
}

// Compare returns a negative number, 0 or a positive number.
func (c Collation) Compare(a, b string) int {
	// A scan compares each key, so ASCII is not converted: its bytes are its units.
	for ; c.binary && a != "" && b != "" && a[0]|b[0] < utf8.RuneSelf; a, b = a[1:], b[1:] {
		if a[0] != b[0] {
			return int(a[0]) - int(b[0])
		}
	}
	x, y := c.fold(a), c.fold(b)
	for i := range max(len(x), len(y)) {
		u, v := padded(x, i), padded(y, i)
		if u != v {
			return int(u) - int(v)
		}
	}
	return 0
}

func padded(s []uint16, i int) uint16 {
	if i < len(s) {
		return s[i]
	}
	return ' '
}

// Key returns the same string for two strings if and only if they are equal. The result is not readable text.
func (c Collation) Key(s string) string {
	folded := c.fold(s)
	for len(folded) > 0 && folded[len(folded)-1] == ' ' {
		folded = folded[:len(folded)-1]
	}
	key := make([]byte, 0, 2*len(folded))
	for _, unit := range folded {
		key = append(key, byte(unit>>8), byte(unit))
	}
	return string(key)
}

// Equal reports whether two strings are equal in the collation.
func (c Collation) Equal(a, b string) bool { return a == b || c.Key(a) == c.Key(b) }
