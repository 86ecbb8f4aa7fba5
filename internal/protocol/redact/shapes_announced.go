package redact

// After a word such as "password" or "token", a secret needs a less distinctive shape to be masked.

var (
	passwordBefore = re(`(?i)(?:passw(?:or)?[dt]|passphrase)(?: is)? $`)
	plainWord      = re(`^(?:\pL\p{Ll}+|\p{Lu}+)[!?]?$|/`) // "expired", "REQUIRED" or a path

	tokenName   = anyOf(secretName, `\bpw|credentials?|auth|-key`, `(?:api|access|license|master) key`, `authorization: \w+`)
	tokenBefore = re(`(?i)` + tokenName + `(?:[_-]\w+| is)?[ :="'>]{1,4}$`)
	objectName  = re(anyOf(
		`^[\d.TZ-]+$`,                        // a number or a date
		`^[a-z]{1,12}[_.-][a-z][\w.-]{0,9}$`, // a short name with several parts
		`/`,                                  // a path
	))

	quotedPassword = re(`(?i)(?:password|passphrase|identified by):? ((?:'[^']*')+|"[^"]*"|\\".*?\\")`)
)

// isAnnounced reports whether a word follows the name of a secret, and is not simply the next word of a sentence.
func isAnnounced(before, word string) bool {
	mayBePassword := !plainWord().MatchString(word)
	mayBeToken := len(word) >= 7 && hasDigit(word) && !objectName().MatchString(word)

	isPassword := mayBePassword && passwordBefore().MatchString(before)
	isToken := mayBeToken && tokenBefore().MatchString(before)
	return isPassword || isToken
}

// findQuotedPasswords returns the passwords in quotes, which may have several words.
func findQuotedPasswords(text string) (found []finding) {
	for _, at := range quotedPassword().FindAllStringSubmatchIndex(text, -1) {
		found = append(found, finding{leftover, at[2], at[3]})
	}
	return found
}
