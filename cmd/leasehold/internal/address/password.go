package address

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/internal/app/drivers"
	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/secret"
)

// password is the password for the store, and for each replica that has none of its own. The zero value means that
// there is no password.
type password struct {
	current secret.Source
	origin  string // where the password came from, for messages
}

// findPassword looks for the password in the URL, in --password-file and in the environment.
func (s *Settings) findPassword(ctx context.Context) (password, error) {
	p, err := s.passwordOutsideURL(ctx)
	inURL, urlHasPassword := s.url.Login.Password()
	_, usesEntra := s.url.Param("fedauth")

	switch {
	case err == nil && p.current == nil && inURL != "":
		return password{secret.Fixed(inURL), "the store's URL"}, nil
	case p.current == nil:
		return p, err
	case urlHasPassword:
		return p, errorf("there is a password in the store's URL and another one in %s: remove one", p.origin)
	case s.url.Login.Username() == "" && !usesEntra:
		return p, errorf("there is a password in %s, but the store's URL names no user: write USER@HOST", p.origin)
	}

	return p, nil
}

func (s *Settings) passwordOutsideURL(ctx context.Context) (password, error) {
	if file, origin := s.namedPasswordFile(); file != "" {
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

// namedPasswordFile returns the path of the password file, or "", and the flag or variable that names it.
func (s *Settings) namedPasswordFile() (path, origin string) {
	if s.passwordFile != "" {
		return s.passwordFile, "--password-file"
	}
	path, _ = s.env.Lookup(PasswordFileVar)
	return strings.TrimRight(path, "\r\n"), "$" + PasswordFileVar
}

// removedPasswords describes the passwords that a nested call does not get, so that it can explain a failed login.
type removedPasswords struct {
	Variable bool     `json:",omitempty"` // $LEASEHOLD_PASSWORD, which could serve any store
	Stores   []string `json:",omitempty"` // the [fingerprint] of each connection string that had a password
}

// removedPasswords returns what this run and the runs around it keep from the command.
func (s *Settings) removedPasswords() removedPasswords {
	removed := s.enclosing().Removed
	if value, _ := s.env.Lookup(PasswordVar); value != "" {
		removed.Variable = true
	}

	exported, _ := s.env.Lookup(StoreVar)
	for _, target := range []string{exported, s.store} {
		if HasPassword(target) {
			removed.Stores = append(removed.Stores, fingerprint(target))
		}
	}
	return removed
}

// includes reports whether the password for a store was removed.
func (r removedPasswords) includes(target string) bool {
	return r.Variable || slices.Contains(r.Stores, fingerprint(target))
}

// LoginHint returns a possible reason for a failed login, such as a missing password or a trailing space. It returns ""
// if it has none.
func (s *Settings) LoginHint() string {
	if s.password.current == nil {
		if s.enclosing().Removed.includes(s.name) {
			return "an enclosing run has removed the password from the environment: " +
				"put the password into a file, and pass that to this call with --password-file"
		}

		hint := "there is no password in the URL, $" + PasswordVar + " or --password-file"
		if others := s.Server().OtherPasswords; others != "" {
			hint += ", so it must be in " + others
		}
		return hint
	}

	current, _ := s.password.current(context.Background()) // the CLI's password sources never fail or block
	if oddity := secret.Oddity(current); oddity != "" {
		return "the password in " + s.password.origin + " " + oddity
	}
	return ""
}

// withoutPassword returns a connection string without its secrets. It returns false if the string cannot be parsed,
// because the password could then be anywhere in it.
func withoutPassword(target string) (string, bool) {
	target = drivers.AsURL(target)
	k := drivers.Of(target)
	switch k {
	case drivers.SQLite:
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

// HasPassword reports whether a connection string contains a password. If it cannot be parsed, HasPassword looks for
// anything that could be one.
func HasPassword(target string) bool {
	if safe, ok := withoutPassword(target); ok {
		return safe != dsn.Trim(drivers.AsURL(target))
	}
	return possiblePassword.MatchString(scheme.ReplaceAllString(target, ""))
}

var (
	scheme           = regexp.MustCompile(`^\s*(?i:jdbc:)?[\w+]+://`)
	possiblePassword = regexp.MustCompile(`(?is):.*@|(pas+w?|pwd|secret|token|assertion)\w*\s*(=|%3D)`)
)
