package mysql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/store"
)

// leadsTo describes the server, the credentials and the encryption that a connection would use.
func leadsTo(t *testing.T, a *address) string {
	if a.Hosts != nil {
		var each []string
		for _, host := range a.Hosts {
			each = append(each, leadsTo(t, host))
		}
		return strings.Join(each, "; ")
	}
	login, err := a.Login(t.Context())
	require.NoError(t, err)
	var safety string
	switch {
	case login.TLS == nil:
		safety = "plain"
	case login.AllowFallbackToPlaintext:
		safety = "preferred"
	case !login.TLS.InsecureSkipVerify:
		safety = "identity"
	case login.TLS.VerifyConnection != nil:
		safety = "ca"
	default:
		safety = "required"
	}
	return fmt.Sprint(login.User, " ", login.Passwd, " ", login.Net, " ", login.Addr, " ", login.DBName, " ", safety)
}

func TestAddressLeadsWhereItSays(t *testing.T) {
	for text, want := range map[string]string{
		"mysql://app@db/shop": "app asked tcp db:3306 shop preferred",
		"\ufeffmariadb://app:a%40b+c@[::1]:3307/my%20shop\r\n": "app a@b+c tcp [::1]:3307 my shop preferred",
		"mysql://app:p@ss#@db/shop?ssl-mode=verify_identity":   "app p@ss# tcp db:3306 shop identity",
		"mysql://app@localhost/shop?socket=/run/mysqld.sock":   "app asked unix /run/mysqld.sock shop preferred",
		"mysql://app@/shop?unix_socket=/tmp/a@b&tls=false":     "app asked unix /tmp/a@b shop plain",
		"mysql://app@db/shop?sslaccept=strict":                 "app asked tcp db:3306 shop identity",
		"mysql://db/shop?user=app&password=pw&useSSL=false":    "app pw tcp db:3306 shop plain",
		"mysql://app@db/shop?useSSL=true&requireSSL=false":     "app asked tcp db:3306 shop required",
		"mysql://app@db/shop?verifyServerCertificate=true":     "app asked tcp db:3306 shop identity",
		"mysql://app@db/shop?sslMode=verify-full&useSSL=true":  "app asked tcp db:3306 shop identity",

		"mysql://app@a,[::1]:3307/shop?ssl=true":                  "app asked tcp a:3306 shop identity; app asked tcp [::1]:3307 shop identity",
		"mariadb:sequential://a:3307,b/shop?user=app&password=pw": "app pw tcp a:3307 shop preferred; app pw tcp b:3306 shop preferred",
		"jdbc:mysql://a,b:3307/shop?user=app&password=pw":         "app pw tcp a:3306 shop preferred; app pw tcp b:3307 shop preferred",
		"jdbc:mariadb:sequential://a/shop?user=app&sslMode=trust": "app asked tcp a:3306 shop required",
		"jdbc:mysql:pw@tcp(a)/shop":                               "jdbc mysql:pw tcp a:3306 shop preferred",
		"app:pw@tcp(a,b:3307)/shop?tls=false":                     "app pw tcp a:3306 shop plain; app pw tcp b:3307 shop plain",

		"app:a%40/b@c?@tcp(db)/shop?parseTime=true&tls=true": "app a%40/b@c? tcp db:3306 shop identity",
		"app:pw@(db:3307)/shop":                              "app pw tcp db:3307 shop preferred",
		"mysql:pw@tcp(db:3307)/shop?tls=skip-verify":         "mysql pw tcp db:3307 shop required",
		"app@unix(/run/mysqld.sock)/shop?strict=true":        "app asked unix /run/mysqld.sock shop preferred",
		"app:@cloudsql-mysql(project:region:db)/shop":        "app asked cloudsql-mysql project:region:db shop preferred",
	} {
		a, err := parseAddress(text, Config{Password: secret.Fixed("asked")})
		if assert.NoError(t, err, text) {
			assert.Equal(t, want, leadsTo(t, a), text)
		}
	}
}

func TestAddressIsRefusedWithoutItsPassword(t *testing.T) {
	for text, want := range map[string]string{
		"mysql://app:S3cret@db":                                     "names no database",
		"mysql://app:S3cret@db?database=shop":                       "names no database",
		"mysql://app:S3cret@/shop":                                  "names no server",
		"mysql://app:S3cret@:3306/shop":                             "names no server",
		"mysql://app:S3cret@db/shop?database=other":                 "repeats",
		"mysql://app:S3cret@db/shop?databaseName=other":             "does not take the database",
		"mysql://app:S3cret@db/shop?port=3307":                      "does not take the port",
		"mysql://app:S3cret@db/shop?host=other":                     "repeats",
		"mysql://app:S3cret@db/shop?socket=/tmp/s":                  "a socket and a host",
		"mysql://app:S3cret@db/shop?allow-replica=maybe":            "true or false",
		"mysql://app:S3cret@db/shop?require-cluster=maybe":          "true or false",
		"mysql://app:S3cret@a,/shop":                                "hosts is empty",
		"app:S3cret@tcp(a, b)/shop":                                 "has a blank",
		"mysql://app:S3cret@a,b/shop?socket=/tmp/s":                 "a socket and a host",
		"mysql://app:S3cret@tcp(db:3306)/shop":                      "without tcp( )",
		"mysql://app:S3cret@db/shop#x":                              "#",
		"mysql://app:S3/cret@db/shop":                               "percent-encode",
		"mysql://db/shop?user=app&password=S3&cret":                 "percent-encode",
		"mysql://db/shop;user=app;password=S3cret":                  "must follow a ?",
		"r2dbc:mysql://db/shop?user=app&password=S3cret":            "R2DBC",
		"jdbc:mysql+srv://db/shop?user=app&password=S3cret":         "JDBC",
		"jdbc:mysql://app:S3cret@tcp(db)/shop":                      "without tcp( )",
		"mysql+pymysql://app:S3cret@db/shop":                        "SQLAlchemy",
		"Server=db;Database=shop;Uid=app;Pwd=S3cret":                "key=value",
		"app:S3cret@db:3306/shop":                                   "no scheme",
		"app:S3cret@/shop":                                          "no scheme",
		"app:S3cret@tcp()/shop":                                     "names no server",
		"app:S3cret@tcp(db)/":                                       "names no database",
		`"app:S3cret@tcp(db)/shop"`:                                 "in quotes",
		"app@tcp(db)/shop?password=S3cret":                          "must not be parameters",
		"app:S3cret@tcp(db)/shop?timeout=S3cret":                    "does not accept the value",
		"app:S3cret@tcp(db)/shop?tls=unregistered":                  "does not accept the value",
		"mysql://app:S3cret@db/shop?ssl-mode=REQUIRE":               "unknown value",
		"mysql://app:S3cret@db/shop?trustCertificateKeyStoreUrl=ks": "about encryption",
		"mysql://app:S3cret@db/shop?encrypt=true":                   "does not take the encryption",
		"mysql://app:S3cret@db/shop?useSSL=false&sslMode=REQUIRED":  "another turns it off",
		"mysql://app:S3cret@db/shop?ssl-ca=missing.pem":             "ssl-ca: open missing.pem",
		"mysql://app:S3cret@db/shop?ssl-ca=address.go":              "no certificate",
		"mysql://app:S3cret@db/shop?ssl-cert=address.go":            "a certificate and its key",
	} {
		_, err := parseAddress(text, Config{})
		if assert.ErrorIs(t, err, store.ErrInvalid, text) {
			assert.ErrorContains(t, err, want, text)
			assert.NotRegexp(t, "S3|cret", err.Error(), text)
		}
	}
}

func TestVariablesOfTheServerAreOnlyNamed(t *testing.T) {
	for _, variable := range []string{
		"sql_mode=TRADITIONAL", "SQL_MODE=%27ANSI%2CSTRICT_ALL_TABLES%27", "sessionVariables=sql_mode=ANSI", "time_zone=UTC",
		"lock_wait_timeout=30", "autocommit=1", "allowAllFiles=true", "transaction_isolation=SERIALIZABLE",
	} {
		for _, server := range []string{"mysql://app@db/shop?", "app:pw@tcp(db)/shop?"} {
			a, err := parseAddress(server+variable, Config{})
			require.NoError(t, err, variable)
			assert.Contains(t, a.Warnings.Advice(), "is not used", variable)
			assert.Contains(t, a.Warnings.Advice(), "your application's own pool", variable)
		}
	}
	_, err := parseAddress("mysql://app@db/shop?sql-mode=REQUIRED", Config{})
	assert.ErrorContains(t, err, "does not take the encryption", "that is a typing error")
}

func TestTimeoutsThatTheManualAsksForCauseNoWarning(t *testing.T) {
	for _, server := range []string{"mysql://app@db/shop?", "app:pw@tcp(db)/shop?"} {
		a, err := parseAddress(server+"wait_timeout=30&idle_transaction_timeout=30", Config{})
		require.NoError(t, err)
		assert.Empty(t, a.Warnings, server)
	}
}

func TestVerifyCAWithoutAnAuthorityVerifiesTheHostName(t *testing.T) {
	for text, want := range map[string]string{
		"mysql://app@db/shop?ssl-mode=VERIFY_CA":             "app  tcp db:3306 shop identity",
		"mysql://app@db/shop?ssl-mode=VERIFY_CA&ssl-ca=":     "app  tcp db:3306 shop identity",
		"mysql://app@a,b/shop?sslMode=verify-ca":             "app  tcp a:3306 shop identity; app  tcp b:3306 shop identity",
		"app@tcp6([::1]:3306)/shop?ssl-mode=VERIFY_CA":       "app  tcp6 [::1]:3306 shop identity",
		"app@tunnel(db:3306)/shop?ssl-mode=VERIFY_CA":        "app  tunnel db:3306 shop identity",
		"mysql://app@/shop?socket=/run/s&ssl-mode=VERIFY_CA": "app  unix /run/s shop ca",
		"app@unix(/run/s)/shop?verifyServerCertificate=true": "app  unix /run/s shop ca",
		"mysql://app@db/shop?ssl-mode=REQUIRED":              "app  tcp db:3306 shop required",
	} {
		a, err := parseAddress(text, Config{})
		require.NoError(t, err, text)
		assert.Equal(t, want, leadsTo(t, a), text)
		assert.Empty(t, a.Warnings, text)
	}
}

func TestParameterWithoutEffectIsNamed(t *testing.T) {
	a, err := parseAddress("mysql://app@db/shop?serverTimezone=UTC&charset=utf8mb4&connection_limit=5", Config{})
	require.NoError(t, err)
	require.Len(t, a.Warnings, 2)
	require.Contains(t, a.Warnings[0].Found, `"servertimezone" is not used`)
	require.Contains(t, a.Warnings[1].Remedy, "Config.MaxConns")
}

func TestSchemaOfATenantRequiresAChosenTable(t *testing.T) {
	const tenant = "mysql://app@db/shop?schema=tenant"
	_, err := parseAddress(tenant, Config{})
	require.ErrorIs(t, err, store.ErrInvalid)
	require.ErrorContains(t, err, `--schema (in Go, Config.Schema), or "shop"`)

	for _, cfg := range []Config{{Schema: "tenant"}, {Schema: "shop"}, {Table: "tenant_locks"}} {
		_, err = parseAddress(tenant, cfg)
		assert.NoError(t, err, cfg)
	}
	for _, shared := range []string{"shop", "public", ""} {
		_, err = parseAddress("mysql://app@db/shop?schema="+shared, Config{})
		assert.NoError(t, err, shared)
	}
}
