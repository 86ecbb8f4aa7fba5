package drivers

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/internal/database/secret/pgpass"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// Postgres describes PostgreSQL.
var Postgres = &Kind{
	form:    "postgres://USER@HOST/DATABASE",
	Dialect: dsn.Postgres,
	native:  regexp.MustCompile(`^(\w+\s*=[^;]*\s)?(host|dbname|service)\s*=`),

	OtherPasswords: "$PGPASSWORD, or a line of .pgpass for this host, port, database and user",

	open: func(address string, cfg Config) (Store, error) { return postgres.Open(address, cfg.postgres()) },
	inherit: func(replica *dsn.URL, primary dsn.URL) {
		if replica.Database() == "" {
			replica.Path = primary.Path
		}
		if len(replica.Params) == 0 {
			replica.Params = primary.Without("host").Params // an inherited host would lead back to the primary
		}
	},
	Schema: func(cfg Config) (string, error) { return postgres.Schema(cfg.postgres()) },
	Grants: func(cfg Config, role string) (string, error) { return postgres.Grants(cfg.postgres(), role) },
	toRead: func(u dsn.URL) dsn.URL {
		target, named := u.Param("target_session_attrs")
		chosen := named && target != "any" // "any" is the default

		// If there are several hosts, keep reading from the primary, because a standby may lag.
		if chosen || !hasOneHost(u) {
			return u
		}
		return u.With("target_session_attrs", "prefer-standby") // this accepts a single host in either role
	},
	said: func(err error) (string, bool) {
		if e, ok := errors.AsType[*pgconn.PgError](err); ok {
			return e.Message, strings.HasPrefix(e.Code, "28")
		}
		return "", false
	},
}

// hasOneHost reports whether a URL leads to a single host. It asks the driver if it can, because the hosts may also
// come from the environment or a service file. However, the driver reads every file that the settings name. If one of
// them is a pipe, nothing would be left in it for the real connection, so hasOneHost then looks only at the URL and
// PGHOST.
func hasOneHost(u dsn.URL) bool {
	setting := func(key string) string {
		value, _ := u.Param(key)
		return cmp.Or(value, os.Getenv("PG"+strings.ToUpper(key)))
	}
	files := []string{
		pgpass.Path(setting("passfile")),
		setting("servicefile"),
		setting("sslrootcert"),
		setting("sslcert"),
		setting("sslkey"),
	}
	if !slices.ContainsFunc(files, secret.IsStream) {
		// ParseConfig fails if a certificate file has a byte order mark.
		if c, err := pgconn.ParseConfig(u.String()); err == nil {
			return !slices.ContainsFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool {
				return f.Host != c.Host || f.Port != c.Port
			})
		}
	}

	host, _ := u.Param("host")
	return !strings.Contains(cmp.Or(u.Host+host, os.Getenv("PGHOST")), ",")
}

func (c Config) postgres() postgres.Config {
	return postgres.Config{
		Schema:   c.Schema,
		Table:    c.Table,
		Replicas: c.Replicas,
		Password: c.Password,
		MaxConns: c.MaxConns,
	}
}
