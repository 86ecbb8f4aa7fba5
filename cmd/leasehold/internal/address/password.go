package address

import (
	"context"
	"strings"

	"github.com/aaravsoft/leasehold/internal/dsn"
	"github.com/aaravsoft/leasehold/internal/secret"
	"github.com/aaravsoft/leasehold/internal/stores"
)

// password is the password of the store, and of replicas that have none. The zero value means that there is none.
type password struct {
	current secret.Source
	origin  string // for messages
}

// findPassword looks in the URL, the flag and the environment.
func (s *Settings) findPassword(ctx context.Context) (password, error) {
	p, err := s.passwordOutsideURL(ctx)
	inURL, has := s.url.Login.Password()
	_, usesEntra := s.url.Param("fedauth")
	switch {
	case err == nil && p.current == nil && inURL != "":
		return password{secret.Fixed(inURL), "the store's URL"}, nil
	case p.current == nil:
		return p, err
	case has:
		return p, errorf("there is a password in the store's URL and another one in %s: remove one", p.origin)
	case s.url.Login.Username() == "" && !usesEntra:
		return p, errorf("there is a password in %s, but the store's URL names no user: write USER@HOST", p.origin)
	}
	return p, nil
}

func (s *Settings) passwordOutsideURL(ctx context.Context) (password, error) {
	file, origin := s.passwordFile, "--password-file"
	if file == "" {
		file, _ = s.env.Lookup(PasswordFileVar)
		file, origin = strings.TrimRight(file, "\r\n"), "$"+PasswordFileVar
	}
	if file != "" {
		source, err := secret.File(ctx, file)
		if err != nil {
			return password{}, errorf("the password file that %s names: %w", origin, err)
		}
		return password{source, origin}, nil
	}
	if value, _ := s.env.Lookup(PasswordVar); value != "" {
		return password{secret.Fixed(value), "$" + PasswordVar}, nil
	}
	return password{}, nil
}

// LoginHint returns what may explain that the server has refused the login, or "".
func (s *Settings) LoginHint() string {
	if s.password.current == nil {
		hint := "there is no password in the URL, $" + PasswordVar + " or --password-file"
		if others := s.Server().OtherPasswords; others != "" {
			hint += ", so it must be in " + others
		}
		return hint
	}
	current, _ := s.password.current(context.Background()) // the tool's sources neither fail nor wait
	if oddity := secret.Oddity(current); oddity != "" {
		return "the password in " + s.password.origin + " " + oddity
	}
	return ""
}

// withoutPassword returns an address without its secrets. It returns false if the address cannot be parsed, because then
// the password can be anywhere.
func withoutPassword(target string) (string, bool) {
	k := stores.Of(target)
	switch k {
	case stores.SQLite:
		return dsn.Trim(target), true
	case nil:
		return "", false
	}
	u, err := k.ParseURL(target)
	if err != nil {
		return "", false
	}
	if safe, found := u.WithoutSecrets(); found {
		return safe.String(), true
	}
	return dsn.Trim(target), true
}

// HasPassword reports whether an address holds a password, or may hold one.
func HasPassword(target string) bool {
	if safe, ok := withoutPassword(target); ok {
		return safe != dsn.Trim(target)
	}
	return strings.ContainsAny(target, "@=")
}
