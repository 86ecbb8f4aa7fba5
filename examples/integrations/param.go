package integrations

import (
	"net/http"
	"net/url"
)

// DecodeParam returns the decoded value of a path parameter from echo or chi. Call it before you parse an ID for a
// lock's name.
//
// Both routers match on URL.RawPath if it is set, and then leave the parameters percent-encoded. Without decoding,
// "ann@example.com" and "ann%40example.com" would be two locks for one account. If RawPath is not set, the value is already
// decoded, and must not be decoded again. http.ServeMux and gin always decode.
func DecodeParam(r *http.Request, value string) string {
	if r.URL.RawPath == "" {
		return value
	}
	decoded, err := url.PathUnescape(value)
	if err != nil {
		return value // net/http has already rejected requests with a malformed path
	}
	return decoded
}
