package drivers

import (
	"cmp"
	"errors"

	driver "github.com/go-sql-driver/mysql"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// MySQL describes MySQL and MariaDB.
var MySQL = &Kind{
	form:    "mysql://USER@HOST/DATABASE",
	Dialect: dsn.MySQL,
	native:  dsn.MySQLDriverForm,
	open:    func(address string, cfg Config) (Store, error) { return mysql.Open(address, cfg.mysql()) },
	inherit: func(replica *dsn.URL, primary dsn.URL) {
		replica.Path = cmp.Or(replica.Path, primary.Path)
		if len(replica.Params) == 0 {
			// A socket is not inherited, because it would lead back to the primary.
			replica.Params = primary.Without("socket").Without("unix_socket").Params
		}
	},
	Schema: func(cfg Config) (string, error) { return mysql.Schema(cfg.mysql()) },
	Grants: func(cfg Config, user string) (string, error) { return mysql.Grants(cfg.mysql(), user) },
	toRead: func(u dsn.URL) dsn.URL {
		if _, chosen := u.Param("allow-replica"); chosen {
			return u
		}
		return u.With("allow-replica", "true")
	},
	said: func(err error) (string, bool) {
		if e, ok := errors.AsType[*driver.MySQLError](err); ok {
			return e.Message, string(e.SQLState[:]) == "28000"
		}
		return "", false
	},
}

func (c Config) mysql() mysql.Config {
	return mysql.Config{
		Schema:   c.Schema,
		Table:    c.Table,
		Replicas: c.Replicas,
		Password: c.Password,
		MaxConns: c.MaxConns,
	}
}
