package jobs

import (
	"regexp"
	"strings"
)

// The table may have notes of pauses, and errors in version 1 of the format, that were stored with their passwords. This file
// masks them when they are read. [withoutCredentials] cannot do that, because it also cuts harmless text, and stored data
// must open whole.

var (
	// passwordInURL matches "://app:PASSWORD@". It extends to the last @ of the word, because people paste passwords
	// that contain an unescaped @ or /.
	passwordInURL = regexp.MustCompile(`(://[^\s:/]*:)\S+@`)

	// hostsAndPorts matches the start of a URL that seems to have no user info: its authority ends without an @, and its
	// colons belong to ports or to an IPv6 address.
	hostsAndPorts = regexp.MustCompile(`^://(?:,?(?:\[[\w:.%]+\](?::\d+)?|[\w.-]+:\d+))+[/?#"]`)

	// An @ is common in the path or the query of these schemes, as in "https://example.com:8443/npm/@shop". In the URL of a
	// database, it is common only in the parameter for the user.
	webScheme     = regexp.MustCompile(`(?i)\b(?:https?|wss?|grpcs?|s?ftps?|ssh|git|oci|docker)$`)
	userParameter = regexp.MustCompile(`(?i)^[^@]*[?&]user[^=@&]*=[^@&]*@$`)

	// The MySQL driver has a format of its own: "app:PASSWORD@tcp(db)/orders", or "app:PASSWORD@/orders" for the default
	// host.
	passwordBeforeNetwork  = regexp.MustCompile(`([^\s:/]:)\S+(@(?:tcp[46]?|unix)\()`)
	passwordBeforeDatabase = regexp.MustCompile(`([^\s:/]:)\S+(@/)`)

	passwordParameter = regexp.MustCompile(`(?i)((?:password|passwd|pwd)\s*=\s*)(?:'[^']*'|"[^"]*"|\{[^}]*\}|[^\s;&]+)`)
)

// maskStoredPasswords masks the passwords of connection strings in a stored error or note, and keeps all other text.
func maskStoredPasswords(text string) string {
	text = withoutURLPasswords(text)
	text = passwordBeforeNetwork.ReplaceAllString(text, "${1}"+mask+"${2}")
	text = passwordBeforeDatabase.ReplaceAllStringFunc(text, func(match string) string {
		if strings.Contains(match, "://") { // URLs are masked already.
			return match
		}
		return passwordBeforeDatabase.ReplaceAllString(match, "${1}"+mask+"${2}")
	})
	return passwordParameter.ReplaceAllString(text, "${1}"+mask)
}

func withoutURLPasswords(text string) string {
	var done strings.Builder
	for {
		at := passwordInURL.FindStringSubmatchIndex(text)
		if at == nil {
			return done.String() + text
		}

		start := at[0]
		password := at[3]
		end := at[1]
		if hasNoUserInfo(text[:start], text[start:end]) {
			done.WriteString(text[:password]) // the rest is still searched, since a query may contain another URL
			text = text[password:]
		} else {
			done.WriteString(text[:password] + mask + "@")
			text = text[end:]
		}
	}
}

// hasNoUserInfo reports whether the last @ of a URL belongs to its path or its query. before ends with the scheme, and
// rest runs from "://" to that @. The syntax alone cannot decide this, because the user and the password in
// "postgres://app:7/Kq2x@db" also read as a host, a port and a path.
func hasNoUserInfo(before, rest string) bool {
	return hostsAndPorts.MatchString(rest) && (webScheme.MatchString(before) || userParameter.MatchString(rest))
}
