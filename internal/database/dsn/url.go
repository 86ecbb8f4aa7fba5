package dsn

import (
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// URL is a parsed connection string. It may contain a password, so it must never appear in a message.
type URL struct {
	Dialect *Dialect
	Login   *url.Userinfo // the user and the password, even if they were given as parameters; nil if there are none
	Host    string        // as written, with its port; PostgreSQL may have several
	Path    string        // decoded, without its slash: the database, or the instance of SQL Server
	Params  []Param       // decoded, with keys in lower case

	TwoLogins bool // a parameter overrides the user or the password, which libpq allows
	EmptyPath bool // the path is a lone slash, which often comes from an unset variable
	Warnings  Warnings

	scheme string
	unread []string // the parts of the query that the driver drops, as written
}

const encodePassword = "percent-encode special characters in the user and the password " +
	"(@ %40, / %2F, ? %3F, # %23, % %25, & %26, ; %3B, \\ %5C)"

// ParseURL parses a URL for the dialect's driver. It is stricter than the driver wherever part of a password could end
// up in the host, the path or a parameter, because the driver's errors would then show it.
func (d *Dialect) ParseURL(address string) (URL, error) {
	address = Trim(address)
	if !d.IsURL(address) {
		return URL{}, d.Refuse("%s", WhyNoURL(address))
	}
	if strings.ContainsFunc(address, unicode.IsControl) {
		return URL{}, d.Refuse("it has a line end or another control character in it: write it on one line")
	}

	scheme, rest, _ := strings.Cut(address, "://")
	u := URL{Dialect: d, scheme: scheme}
	login, place, query := d.split(rest)
	if strings.Contains(login+place, ":") && d.spilled(place, query) {
		return URL{}, d.Refuse("there is an @ after the host: write it as %%40, or %s", encodePassword)
	}

	if err := u.setPlace(place); err != nil {
		return URL{}, err
	}
	if err := u.setLogin(login); err != nil {
		return URL{}, err
	}
	if err := u.setQuery(address, query); err != nil {
		return URL{}, err
	}
	return u, nil
}

// split divides the text after the scheme into three parts: the credentials including their @, the host with the path,
// and the query.
func (d *Dialect) split(rest string) (login, place, query string) {
	authority, _, _ := strings.Cut(rest, "/")
	if before, after, found := strings.Cut(authority, "?"); found {
		key, _, assigns := strings.Cut(after, "=")
		at := strings.Index(authority, "@")
		insidePassword := at > len(before) && strings.Contains(before, ":")
		beginsQuery := assigns && d.familiar(key)
		if d.libpq && insidePassword && !beginsQuery {
			before = authority[:at+1] // libpq allows a ? in the password
		}
		authority = before
	}

	login = authority[:strings.LastIndex(authority, "@")+1]
	place, query, _ = strings.Cut(rest[len(login):], "?")
	return login, place, query
}

// spilled reports whether part of the password has ended up in the path or the query. That happens if the password contains
// an unescaped / or ?, as in user:pass/word@host. The sign is an @ after what was parsed as the host.
func (d *Dialect) spilled(place, query string) bool {
	if strings.Contains(place, "@") {
		return true
	}

	isQuery := false // a familiar parameter shows that this is the real query, whose values may have an @
	for pair := range strings.SplitSeq(query, "&") {
		raw, value, _ := strings.Cut(pair, "=")
		key, _ := d.unescape(raw)
		isQuery = isQuery || d.familiar(key)
		suspectValue := !isQuery && strings.Contains(value, "@")
		if strings.Contains(raw, "@") || suspectValue {
			return true
		}
	}
	return false
}

// setLogin parses the credentials, including their trailing @.
func (u *URL) setLogin(login string) error {
	if login == "" {
		return nil
	}

	d := u.Dialect
	beforeColon, _, _ := strings.Cut(login, ":")
	hasSeparator := d.netURL && strings.Contains(login, ";")
	looksLikeParams := hasSeparator || strings.Contains(beforeColon, "=")
	if looksLikeParams && slices.ContainsFunc(assigned(login), matters) {
		return d.Refuse(misplacedParams) // for example, HOST;user=a@b
	}

	rawName, rawSecret, hasSecret := strings.Cut(strings.TrimSuffix(login, "@"), ":")
	name, nameErr := url.PathUnescape(d.trimPart(rawName))
	secret, secretErr := url.PathUnescape(d.trimPart(rawSecret))
	_, urlErr := url.Parse("//" + login + "host")
	breaksURL := urlErr != nil || strings.Contains(login, "#")
	driverMisreads := d.netURL && breaksURL
	if nameErr != nil || secretErr != nil || driverMisreads {
		return d.Refuse("the login cannot be read: %s", encodePassword)
	}

	u.Login = url.User(name)
	if hasSecret {
		u.Login = url.UserPassword(name, secret)
	}
	return nil
}

const misplacedParams = "its parameters must follow a ?, with & between them, not ; as for JDBC"

var hostAndPort = regexp.MustCompile(`^(\[[^\]]+\]|[^:\[\]]*)(:\d*)?$`)

// setPlace parses the hosts and the path.
func (u *URL) setPlace(place string) (err error) {
	d := u.Dialect
	hosts, path, slash := strings.Cut(place, "/")
	u.Host = d.trimPart(hosts)
	u.EmptyPath = d.pathIsDatabase && slash && d.trimPart(path) == ""

	switch problem := d.wrongPlaces.problem(place); {
	case strings.ContainsAny(hosts, ";&=") || slices.ContainsFunc(assigned(path), d.familiar):
		return d.Refuse(misplacedParams)
	case problem != "":
		return d.Refuse("%s", problem)
	case strings.ContainsAny(u.Host, ` ${}<>"'`):
		return d.Refuse("its host has a blank, a quote or a placeholder in it")
	}
	for one := range strings.SplitSeq(u.Host, ",") {
		if !hostAndPort.MatchString(one) {
			return d.Refuse("its port is not a number, or the @HOST is missing; an IPv6 address needs [ ]")
		}
	}

	u.Path, err = url.PathUnescape(d.trimPart(path))
	if err != nil {
		return d.Refuse("its path has a %% that encodes nothing: write it as %%25")
	}
	return nil
}

// trimPart removes the spaces around a part of a URL, if the driver does so too.
func (d *Dialect) trimPart(s string) string {
	if d.libpq {
		return strings.Trim(s, " ")
	}
	return s
}

// String formats the URL for the driver. The result includes the password.
func (u URL) String() string {
	s := u.scheme + "://"
	if u.Login != nil {
		s += u.Login.String() + "@"
	}

	s += u.Host
	if u.Path != "" || u.EmptyPath {
		s += "/" + strings.NewReplacer("@", "%40", "=", "%3D").Replace(url.PathEscape(u.Path))
	}

	var pairs []string
	for _, p := range u.Params {
		pairs = append(pairs, u.Dialect.escape(p.Key)+"="+u.Dialect.escape(p.Value))
	}
	pairs = append(pairs, u.unread...)
	if len(pairs) > 0 {
		s += "?" + strings.Join(pairs, "&")
	}
	return s
}

// HasPassword reports whether the URL has a password, even an empty one.
func (u URL) HasPassword() bool {
	_, has := u.Login.Password()
	return has
}

// WithPassword returns the URL with another password.
func (u URL) WithPassword(secret string) URL {
	u.Login = url.UserPassword(u.Login.Username(), secret)
	return u
}

// WithoutSecrets returns the URL without its password and other secrets, and reports whether it had any. A secret under
// a misspelled name is removed too.
func (u URL) WithoutSecrets() (safe URL, found bool) {
	safe = u
	if u.HasPassword() {
		safe.Login = url.User(u.Login.Username())
	}
	safe.Params = slices.DeleteFunc(slices.Clone(u.Params), func(p Param) bool {
		return roleOf(p.Key) == password || oneTypoApart(fold(p.Key), "password")
	})
	return safe, u.HasPassword() || len(safe.Params) < len(u.Params)
}

// NamesServer reports whether the URL or the environment names a server. If neither does, the driver connects to the
// local machine, so each machine would have locks of its own.
func (u URL) NamesServer() bool {
	if u.Host != "" && u.Host[0] != ':' {
		return true
	}

	inURL := slices.ContainsFunc(u.Dialect.serverKeys, func(key string) bool {
		value, _ := u.Param(key)
		return value != ""
	})
	inEnvironment := slices.ContainsFunc(u.Dialect.serverVars, func(name string) bool { return os.Getenv(name) != "" })
	return inURL || inEnvironment
}
