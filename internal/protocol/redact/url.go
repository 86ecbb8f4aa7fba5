package redact

import (
	"net/url"
	"strings"
)

// The user, the path or the query of a URL is often the credential itself, as in a webhook or a presigned link. No pattern
// could recognize those, so an error keeps only the hosts of its URLs.

var (
	// failedRequest matches the start of an error of net/http. Its quotes show where the URL ends, even if the URL has
	// spaces or lacks a scheme.
	failedRequest = re(`\b(?:Get|Head|Post|Put|Patch|Delete|Options) "(?:[^"\\]|\\.)*"`)

	// anyURL captures the scheme and the hosts. It leaves the punctuation at its end to the surrounding message.
	anyURL = re(`(?i)([a-z][\w+.-]*://)(?:[^\s/?#"]*@)?([^\s/?#";]*)` +
		`(?:[/?#;][^\s"]*[^\s"':,.;)>\]\\\x60]|[/?#])?`)

	// plainURL matches the URL of a SQL database, a file, a repository or an image, up to its parameters. Its user and its
	// path are names and not secrets.
	plainURL = re(`^(?:` + sqlScheme + `|(?i:file|unix|s3|gs|ssh|git\+ssh|sftp|docker|oci)://)[^?;]*`)

	// beforeWebValue matches a text that ends just before a value in the query of a web URL.
	beforeWebValue = re(`(?i)\bhttps?://[^"]*[?&]\w+=$`)
)

// isInWebQuery reports whether a finding lies within the query of a web URL. It then disappears with that query, and is no
// reason to cut the text.
func (f finding) isInWebQuery(text string) bool {
	wordStart := strings.LastIndexAny(text[:f.start], " \t\r\n\f") + 1
	outlastsURL := strings.ContainsAny(text[f.start:f.end], " \t\r\n\f\"")
	return !outlastsURL && beforeWebValue().MatchString(text[wordStart:f.start])
}

// reduceRequest reduces the URL in a match of failedRequest to its host.
func reduceRequest(request string) string {
	method, quotedURL, _ := strings.Cut(request, " ")
	if !strings.ContainsAny(quotedURL, "/?:@") { // as in `Delete "report.csv": permission denied`
		return request
	}

	u, err := url.Parse(strings.Trim(quotedURL, `"`))
	if err != nil || u.Host == "" || hostMayBePassword(u) {
		return method + ` "` + mask + `"`
	}
	return method + ` "` + u.Scheme + "://" + u.Host + `"`
}

// hostMayBePassword reports whether an unescaped password may have been read as a host or a port, as in
// "https://app:12/Kq2x@api".
func hostMayBePassword(u *url.URL) bool {
	atFollows := strings.Contains(u.Path+u.RawQuery+u.Fragment, "@")
	mayBeLogin := strings.Contains(u.Host, ":") && !strings.Contains(u.Hostname(), ".")
	return atFollows && (u.User != nil || mayBeLogin)
}

// reduceURL reduces a match of anyURL to its hosts. A plainURL loses only its parameters.
func reduceURL(match string) string {
	switch plain := plainURL().FindString(match); plain {
	case "":
		return anyURL().ReplaceAllString(match, "${1}${2}")
	case match:
		return match
	default:
		return plain + "?" + mask
	}
}
