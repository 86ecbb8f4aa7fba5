package main

import "unicode"

const (
	byteOrderMark = '\ufeff'
	keycap        = '\u20e3'     // turns a digit and a variation selector into an emoji
	blackFlag     = '\U0001F3F4' // is followed by tags in the flag of a region, such as Wales
	firstTag      = '\U000E0020'
	lastTag       = '\U000E007F'
)

// checkVisible returns an error if a name has an invisible character. Such a name looks like another one, but is a different
// lock, so a command could run beside the holder.
func checkVisible(name string) error {
	switch r, found := firstInvisible(name); {
	case !found:
		return nil
	case r == byteOrderMark:
		return usagef("the name contains a byte order mark (%U), which is invisible but makes it a different lock; "+
			"if the name comes from a file, save that as UTF-8 without BOM", r)
	default:
		return usagef("the name contains %U, which is invisible but makes it a different lock; "+
			"type the name instead of pasting it", r)
	}
}

// firstInvisible returns the first character that has no effect on how a name looks. Joiners, variation selectors and tags
// do have an effect in emoji, and in scripts such as Persian and Sinhala.
func firstInvisible(name string) (rune, bool) {
	runes := []rune(name + " ") // the space gives the last character a neighbor
	base := ' '                 // the last visible character, not counting accents

	for i, r := range runes {
		var hasEffect bool
		switch {
		case !isIgnorable(r):
			hasEffect = true
			if !unicode.Is(unicode.Inherited, r) {
				base = r
			}
		case i == 0: // there is nothing to join or to vary
		case unicode.Is(unicode.Join_Control, r):
			hasEffect = isShaped(base) || isShaped(runes[i+1])
		case unicode.Is(unicode.Variation_Selector, r):
			hasEffect = isShaped(base) || unicode.Is(unicode.Han, base) || runes[i+1] == keycap
		case r >= firstTag && r <= lastTag:
			hasEffect = base == blackFlag
		}

		if !hasEffect {
			return r, true
		}
	}
	return 0, false
}

// isIgnorable reports whether a character has no glyph of its own. It follows Unicode's Default_Ignorable_Code_Point, which
// package unicode lacks.
func isIgnorable(r rune) bool {
	if unicode.Is(unicode.Prepended_Concatenation_Mark, r) {
		return false
	}
	return unicode.In(r, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

// isShaped reports whether a joiner or a variation selector may change how a character looks. It lists the scripts in which
// they do not, so that an emoji that is newer than package unicode is accepted.
func isShaped(r rune) bool {
	if r <= unicode.MaxASCII || isIgnorable(r) {
		return false
	}
	return !unicode.In(r, unicode.Latin, unicode.Greek, unicode.Cyrillic,
		unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul)
}
