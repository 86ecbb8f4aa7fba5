package dsn

import (
	"slices"
	"strings"
)

// tlsKeys lists the parameters with which a driver protects a connection.
type tlsKeys struct {
	modes   []string // these say whether to encrypt
	off     []string // the values of a mode that protect less than no mode does
	details []string // these say how to verify the server, or how to authenticate the client
}

// NamesTLSMode reports whether the parameters say whether to encrypt. An empty value says nothing.
func (d *Dialect) NamesTLSMode(params []Param) bool {
	return slices.ContainsFunc(params, func(p Param) bool { return slices.Contains(d.tls.modes, p.Key) && p.Value != "" })
}

// ProtectedLike returns a copy of the URL with those TLS parameters of other that it lacks. A URL that names its own TLS
// mode, or a socket, stays as it is. A mode that turns encryption off is never copied.
func (u URL) ProtectedLike(other URL) URL {
	keys := u.Dialect.tls
	if u.Dialect.NamesTLSMode(u.Params) || u.isSocket() {
		return u
	}

	for _, key := range slices.Concat(keys.modes, keys.details) {
		own, _ := u.Param(key)
		value, _ := other.Param(key)
		turnsOff := slices.Contains(keys.modes, key) && slices.Contains(keys.off, strings.ToLower(value))
		if own == "" && value != "" && !turnsOff {
			u = u.With(key, value)
		}
	}
	return u
}

// isSocket reports whether the URL leads only to Unix sockets.
func (u URL) isSocket() bool {
	return !slices.ContainsFunc(u.servers(), func(server string) bool { return !strings.HasPrefix(server, "/") })
}
