package drivers

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/azuread"
	_ "github.com/microsoft/go-mssqldb/integratedauth/krb5" // authenticator=krb5
	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// SQLServer describes SQL Server, Azure SQL and Babelfish.
var SQLServer = &Kind{
	form:    "sqlserver://USER@HOST?database=NAME&encrypt=true",
	Dialect: dsn.SQLServer,
	native:  regexp.MustCompile(`(?is)^(odbc:)?([\w ]+=.*;\s*)?(server|data source|addr|address|network address)\s*=`),
	open: func(address string, cfg Config) (Store, error) {
		c := cfg.mssql()
		if usesEntra(address) || slices.ContainsFunc(cfg.Replicas, usesEntra) {
			c.Connector = azuread.NewConnector
		}
		return mssql.Open(address, c)
	},
	Schema: func(cfg Config) (string, error) { return mssql.Schema(cfg.mssql()) },
	Grants: func(cfg Config, principal string) (string, error) { return mssql.Grants(cfg.mssql(), principal) },
	said: func(err error) (string, bool) {
		e, _ := errors.AsType[mssqldb.Error](err)
		return e.Message, strings.HasPrefix(e.Message, "login error")
	},
}

func (c Config) mssql() mssql.Config {
	return mssql.Config{
		Schema:   c.Schema,
		Table:    c.Table,
		Replicas: c.Replicas,
		Password: c.Password,
		MaxConns: c.MaxConns,
	}
}

// usesEntra reports whether a connection string authenticates with Microsoft Entra ID.
func usesEntra(address string) bool {
	config, _ := msdsn.Parse(address) // mssql.Open reports a string that cannot be parsed
	method, found := config.Parameters["fedauth"]
	return found && !dsn.IsSQLPassword(method)
}

// AsURL returns a URL that leads to the same database as a connection string for SQL Server in the format of ADO.NET or
// ODBC. It returns any other string unchanged. The URL has only the parameters that the driver reads, because an unknown
// one may be the rest of a password.
func AsURL(address string) string {
	if Of(address) != nil || nativeKind(address) != SQLServer {
		return address
	}

	config, _ := msdsn.Parse(dsn.Trim(address)) // mssql.Open reports a string that cannot be parsed
	query := url.Values{}
	for key, value := range config.Parameters {
		if dsn.SQLServer.Reads(key) && key != msdsn.Server && key != msdsn.Port {
			query.Set(key, value)
		}
	}

	u := url.URL{Scheme: "sqlserver", RawQuery: query.Encode()}
	u.Host, u.Path, _ = strings.Cut(config.Parameters[msdsn.Server], `\`)
	if strings.Count(u.Host, ":") > 1 {
		u.Host = "[" + strings.Trim(u.Host, "[]") + "]"
	}
	if port := strings.TrimSpace(config.Parameters[msdsn.Port]); port != "" {
		u.Host += ":" + port
		u.Path = "" // the driver ignores an instance beside a port
	}
	return u.String()
}
