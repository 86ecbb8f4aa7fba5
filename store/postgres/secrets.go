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

	"github.com/aaravsoft/leasehold/internal/dsn"
	"github.com/aaravsoft/leasehold/internal/secret"
	"github.com/aaravsoft/leasehold/internal/secret/pgpass"
)

// readSecretsAtLogin makes each login of a pool use the password and the certificate authorities as they are then. The
// driver does that by itself only for the client's certificate.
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

// trustAs replaces the certificate authorities of used, but never how strictly it checks. With verify-ca the driver
// keeps the authorities in a function.
func trustAs(used, now *tls.Config) {
	if used == nil || now == nil || used.RootCAs == nil || now.RootCAs == nil {
		return
	}
	used.RootCAs = now.RootCAs
	if used.VerifyPeerCertificate != nil && now.VerifyPeerCertificate != nil {
		used.VerifyPeerCertificate = now.VerifyPeerCertificate
	}
}

// reread parses the string again, which reads the files that it names. It returns nil if they cannot be read now, or if
// the string has come to mean another login than c, because a service or the environment has changed.
func (a *address) reread(ctx context.Context, c *pgconn.Config) *pgconn.Config {
	file := func(key string) string { return cmp.Or(a.param(key), os.Getenv("PG"+strings.ToUpper(key))) }
	passfile := pgpass.Path(a.param("passfile"))
	if slices.ContainsFunc([]string{passfile, file("servicefile"), file("sslrootcert"), file("sslcert"), file("sslkey")}, secret.IsStream) {
		return nil
	}
	text, remove := a.driverText()
	defer remove()
	fresh, err := pgconn.ParseConfig(text)
	if err != nil || fresh.Host != c.Host || fresh.Port != c.Port || fresh.User != c.User || fresh.Database != c.Database {
		return nil
	}
	fresh.Password = pgpass.Password(ctx, passfile, fresh)
	return fresh
}

// tlsConfigs returns the TLS settings of each attempt of a login. They are nil for an attempt without encryption.
func tlsConfigs(c *pgconn.Config) []*tls.Config {
	return column(loginAttempts(c), func(a *pgconn.FallbackConfig) *tls.Config { return a.TLSConfig })
}

// driverText returns the string for one call of the driver's parser. If the file of the certificate authority has a byte
// order mark, which psql accepts and the driver does not, the string names a copy. remove deletes that.
func (a *address) driverText() (text string, remove func()) {
	plain := secret.CopyPEM(a.authorityFile())
	if plain == "" {
		return a.text, func() {}
	}
	text = a.text + " sslrootcert='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(plain) + "'" // the last one counts
	if u, err := dialect.ParseURL(a.text); err == nil {
		text = u.With("sslrootcert", plain).String()
	}
	return text, func() { _ = os.Remove(plain) }
}

// authorityFile returns the file that the driver will read, or "" if that is not certain.
func (a *address) authorityFile() string {
	if file, found := (dsn.URL{Params: a.params}).Param("sslrootcert"); found {
		return file
	}
	if a.param("service")+os.Getenv("PGSERVICE") != "" {
		return "" // the service may name another one
	}
	return os.Getenv("PGSSLROOTCERT")
}
