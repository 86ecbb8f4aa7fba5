package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/internal/database/secret/pgpass"
)

// readSecretsAtLogin makes a pool reload the password and the root certificates for each new connection. The driver
// reloads only the client's certificate.
func (a *address) readSecretsAtLogin(cfg *pgxpool.Config) {
	next := cfg.BeforeConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error { // c is a copy for this login
		if err := a.readSecrets(ctx, &c.Config); err != nil || next == nil {
			return err
		}
		return next(ctx, c)
	}
}

func (a *address) readSecrets(ctx context.Context, c *pgconn.Config) (err error) {
	if fresh := a.reread(ctx, c); fresh != nil {
		c.Password = cmp.Or(fresh.Password, c.Password)
		for _, now := range tlsConfigs(fresh) {
			for _, used := range tlsConfigs(c) {
				trustAs(used, now)
			}
		}
	}

	if a.password != nil {
		ctx, cancel := context.WithTimeout(ctx, loginLimit)
		defer cancel()
		c.Password, err = secret.Ask(ctx, a.password)
	}
	return err
}

// trustAs copies the root certificates from the current TLS configuration (now) to the one in use (used). It never
// changes how strictly the server is verified. With verify-ca, the driver keeps the certificates in a closure, so that
// is copied too.
func trustAs(used, now *tls.Config) {
	if used == nil || now == nil || used.RootCAs == nil || now.RootCAs == nil {
		return
	}
	used.RootCAs = now.RootCAs
	if used.VerifyPeerCertificate != nil && now.VerifyPeerCertificate != nil {
		used.VerifyPeerCertificate = now.VerifyPeerCertificate
	}
}

// reread parses the connection string again, which reloads the files that it names. It returns nil if the files cannot
// be read now, or if the string now names another server, user or database than c, because a service file or the
// environment has changed.
func (a *address) reread(ctx context.Context, c *pgconn.Config) *pgconn.Config {
	passfile := pgpass.Path(a.param("passfile"))
	files := []string{passfile, a.namedFile("servicefile"), a.namedFile("sslrootcert"), a.namedFile("sslcert"), a.namedFile("sslkey")}
	if slices.ContainsFunc(files, secret.IsStream) {
		return nil
	}

	text, remove := a.driverText()
	defer remove()

	fresh, err := pgconn.ParseConfig(text)
	if err != nil {
		return nil
	}

	sameServer := fresh.Host == c.Host && fresh.Port == c.Port
	sameLogin := fresh.User == c.User && fresh.Database == c.Database
	if !sameServer || !sameLogin {
		return nil
	}

	fresh.Password = pgpass.Password(ctx, passfile, fresh)
	return fresh
}

// tlsConfigs returns the TLS settings of each connection attempt. An entry is nil for an attempt without encryption.
func tlsConfigs(c *pgconn.Config) []*tls.Config {
	return column(loginAttempts(c), func(a *pgconn.FallbackConfig) *tls.Config { return a.TLSConfig })
}

// driverText returns the string for one call of the driver's parser. If the root certificate's file has a byte order
// mark, which psql accepts but the driver does not, the string names a temporary copy without it. The caller must call
// remove to delete that copy.
func (a *address) driverText() (text string, remove func()) {
	plain := secret.CopyPEM(a.authorityFile())
	if plain == "" {
		return a.text, func() {}
	}
	return withParam(a.text, "sslrootcert", plain), func() { _ = os.Remove(plain) }
}

// withParam sets a parameter in a connection string of either form.
func withParam(text, key, value string) string {
	if u, err := dialect.ParseURL(text); err == nil {
		return u.With(key, value).String()
	}

	quoted := "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
	return text + " " + key + "=" + quoted // the last value of a key wins
}

// authorityFile returns the root certificate's file that the driver will read, or "" if that is not certain.
func (a *address) authorityFile() string {
	if file, found := (dsn.URL{Params: a.params}).Param("sslrootcert"); found {
		return file
	}
	if a.usesService() {
		return "" // the service may name another one
	}
	return os.Getenv("PGSSLROOTCERT")
}
