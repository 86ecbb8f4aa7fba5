package postgres

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
)

// addresses lists connection strings with their expected destinations. A string without a destination must be rejected.
// The field says holds part of the expected error or warning.
var addresses = []struct{ text, to, says string }{
	{"postgres://app:S3cret@db:5433/orders", "app@db:5433/orders", ""},
	{"postgresql://db", "me@db:5432/", ""},
	{"postgres://a:1,b:2/orders?sslmode=verify-full", "me@a:1,b:2/orders encrypted", ""},
	{"postgres://[::1]:1,[::2]/orders", "me@::1:1,::2:5432/orders", ""},
	{"postgres://app@%2Frun%2Fpostgresql/orders", "app@/run/postgresql:5432/orders", ""},
	{"postgres:///orders?host=/cloudsql/a:b:c", "me@/cloudsql/a:b:c:5432/orders", ""},
	{"postgres:///orders", "me@pghost:5432/orders", ""},
	{"postgres://db?dbname=a+b&user=app@tenant&password=S3cret", "app@tenant@db:5432/a+b", ""},
	{"postgres://app@tenant:S3cret@db/orders", "app@tenant@db:5432/orders", ""},
	{"postgres://app:a#b?S3cret@db/orders", "app@db:5432/orders", ""},
	{"postgres://db/my%20orders?ssl=true", "me@db:5432/my orders encrypted", ""},
	{"postgres://db/orders?sslmode=verify-full&ssl=true", "me@db:5432/orders encrypted", ""},
	{"postgres://db/orders?sslMode=require", "me@db:5432/orders encrypted", ""},
	{"postgres://db/orders?options=-c statement_timeout=5s&app.user=a@b&TimeZone=UTC", "me@db:5432/orders", ""},
	{"postgres://db/orders?search_path=leasehold", "me@db:5432/orders", ""},
	{"postgres://db/orders\n", "me@db:5432/orders", ""},
	{"\ufeffhost=db dbname=orders", "", "byte order mark"},
	{"\ufefftimezone=utc host=db", "", "byte order mark"},
	{"\ufeff postgres://db/orders\r\n", "me@db:5432/orders", ""},
	{"host=db port=5433 dbname=orders user=app password='S3cret host=x'", "app@db:5433/orders", ""},
	{"host = db\ndbname = 'my orders'\nsslmode = require\n", "me@db:5432/my orders encrypted", ""},
	{"dbname=orders TimeZone=Asia/Seoul password=S3cret;db=1", "me@pghost:5432/orders", ""},

	// Parts without an effect.
	{"postgres://db/orders?schema=public", "me@db:5432/orders", `"schema" is not used`},
	{"postgres://db/orders?ssl=false", "me@db:5432/orders", "sslmode="},
	{"postgres://db/orders?pool_max_conns=2", "me@db:5432/orders", ""},
	{"postgres://db/orders?pgbouncer=true&connection_limit=1", "me@db:5432/orders", `"connection_limit" is not used`},
	{"host=db keepalives=1", "me@db:5432/", `"keepalives" is not used`},
	{"postgres://db/orders?ApplicationName=shop", "me@db:5432/orders", `spell it "application_name"`},
	{"postgres://db/orders?client_encoding=LATIN1", "me@db:5432/orders", `"client_encoding" is not used`},
	{"postgres://localhost/orders?host=/run/pg", "me@/run/pg:5432/orders", `"host" replaces`},
	{"postgres://app:S3cret@db?password=S3cret2", "app@db:5432/", `"password" replaces`},

	// A variable was not set.
	{"postgres://app@db/", "app@db:5432/", "database name is empty"},
	{"postgres://app@db/?sslmode=require", "app@db:5432/ encrypted", "database name is empty"},
	{"postgres://app@db?dbname=", "app@db:5432/", "database name is empty"},
	{"host=db dbname=", "me@db:5432/", "database name is empty"},
	{"postgres://app@db/?dbname=orders", "app@db:5432/orders", ""},

	// A file was saved in Latin-1.
	{"postgres://app@m\xfcnchen/orders", "app@m\xfcnchen:5432/orders", ""},

	// The driver would go elsewhere.
	{" \n", "", "empty"},
	{"postgres://db/orders?currentSchema=tenant", "", "--schema"},
	{"jdbc:postgresql://db/orders?password=S3cret", "", "JDBC"},
	{"Postgres://app:S3cret@db/orders?sslmode=disable", "", "capital"},
	{"postgresql+psycopg2://app:S3cret@db/orders?a=b", "", "SQLAlchemy"},
	{"postgis://app:S3cret@db/orders?a=b", "", "wrong scheme"},
	{"postgres:/app:S3cret@db/orders?a=b", "", "// after its scheme"},
	{"app:S3cret@db/orders?sslmode=require", "", "no scheme"},
	{"'postgres://app:S3cret@db/orders?a=b'", "", "quotes"},
	{"psql 'postgresql://app:S3cret@db/orders?sslmode=require'", "", "give only the URL"},
	{"DATABASE_URL: postgres://app:S3cret@db/orders", "", "give only the URL"},
	{"<postgres://app:S3cret@db/orders>", "", "give only the URL"},
	{"export DATABASE_URL=postgres://app:S3cret@db/orders", "", "name of a variable"},
	{"spring.datasource.url=jdbc:postgresql://db/orders", "", "name of a variable"},
	{"p\x00o\x00s\x00t\x00", "", "UTF-8"},
	{"\xff\xfepostgres://db/orders", "", "UTF-8"},
	{"Host=db;Database=orders;Password=S3cret", "", "separate parameters with spaces"},
	{"Driver={PostgreSQL Unicode};Server=db;Pwd=S3cret", "", "separate parameters with spaces"},
	{"host=db;pooling=true", "", "separate parameters with spaces"},
	{"Host=db dbname=orders", "", `spell it "host"`},
	{"pgsql:host=db", "", "special characters"},
	{"server=db", "", "host=HOST"},
	{"hostaddr=127.0.0.2 dbname=orders", "", `"hostaddr"`},
	{"host=db password= dbname=orders", "", "leave no value empty"},
	{"host=db user= password=S3cret", "", "leave no value empty"},
	{"postgres://db?databaseName=orders", "", "/DATABASE"},
	{"postgres://db/app?dbname=orders", "", "second database"},
	{"postgres://db/orders&password=S3cret", "", "must follow a ?"},

	// The encryption would be lost.
	{"postgres://db/orders?ssl=require", "", "sslmode="},
	{"postgres://db/orders?ssl-mode=REQUIRED", "", `spell it "sslmode"`},
	{"postgres://db/orders?encrypt=true", "", "sslmode="},
	{"host=db requiressl=1", "", "sslmode="},
	{"postgres://db/orders?sslmode=require&sslmode=disable", "", "gives up the encryption"},
	{"postgres://db/orders?application_name=a;sslmode=require", "", "separate parameters with &"},
	{"postgres://db/orders?application_name=a?sslmode=require", "", "separate parameters with &"},
	{"postgres://db/orders?a.b=c&amp;sslmode=require", "", "separate parameters with &"},

	// Mistakes.
	{"postgres://app:S3cret@db?sslmode=disabled", "", "sslmode is invalid"},
	{"postgres://app:S3cret@db?connect_timeout=10s", "", "invalid connect_timeout"},
	{"postgres://app:S3cret@db?sslrootcert=missing.pem", "", "missing.pem"},
	{"password=S3cret service=locks servicefile=missing", "", "service file"},
	{"postgres://db:99999/orders", "", "invalid port"},
	{"postgres://::1/orders", "", "IPv6"},
	{"postgres://app:1/S3cret@db/orders", "", "%2F"},
	{"postgres://app:S3cret%@db/orders", "", "%25"},
	{"postgres://db/orders?sslmode", "", "no = and no value"},
	{"host=db password=a S3cret dbname=orders", "", "single quotes"},
}

// ownEnvironment sets the defaults for what a connection string leaves out.
func ownEnvironment(t testing.TB) {
	t.Helper()
	for name, value := range map[string]string{"PGHOST": "pghost", "PGUSER": "me", "PGPASSFILE": "missing"} {
		t.Setenv(name, value)
	}
}

func leadsTo(c *pgconn.Config) string {
	hosts := fmt.Sprint(c.Host, ":", c.Port)
	for _, f := range c.Fallbacks {
		if next := fmt.Sprint(f.Host, ":", f.Port); !strings.HasSuffix(hosts, next) {
			hosts += "," + next
		}
	}
	to := c.User + "@" + hosts + "/" + c.Database
	if destination(c, table{}).Encrypted {
		to += " encrypted"
	}
	return to
}

// said returns the driver's settings for a string, and all that the store says about it.
func said(t *testing.T, text string) (c *pgconn.Config, message string) {
	t.Helper()
	at, err := parseAddress(text, Config{})
	if err != nil {
		require.ErrorIs(t, err, store.ErrInvalid)
		require.ErrorContains(t, err, dialect.Form)
		return nil, err.Error()
	}
	return &at.config.ConnConfig.Config, at.warnings.Advice()
}

func TestAddressLeadsWhereItSaysOrIsRefused(t *testing.T) {
	ownEnvironment(t)
	for i, want := range addresses {
		t.Run(fmt.Sprint("row ", i+1), func(t *testing.T) {
			c, message := said(t, want.text)
			to := ""
			if c != nil {
				to = leadsTo(c)
			}
			assert.Equal(t, want.to, to, "%q: %s", want.text, message)
			assert.Contains(t, message, want.says, "%q", want.text)
			assert.Equal(t, want.says == "", message == "", "%q: %s", want.text, message)
			assert.NotContains(t, strings.ToLower(message), "s3cret", "%q", want.text)
		})
	}
	c, _ := said(t, "postgres://db?keepalives=1&gssencmode=disable&application_name=shop&lock_timeout=1s")
	assert.Equal(t, map[string]string{"application_name": "shop", "lock_timeout": "1s"}, c.RuntimeParams, "the server gets only its own settings")
}

func TestReplicasAreCheckedAndEachWarningComesOnce(t *testing.T) {
	ownEnvironment(t)
	_, err := Open("postgres://db", Config{Replicas: []string{"postgres://a", "Host=b"}})
	require.ErrorContains(t, err, "replica 2: invalid")
	s, err := Open("postgres://db?pgbouncer=true", Config{Replicas: []string{"postgres://a?pgbouncer=true&keepalives=1"}})
	require.NoError(t, err)
	defer s.Close()
	assert.Equal(t, 1, strings.Count(s.Advice(), "pgbouncer"))
	assert.Equal(t, 1, strings.Count(s.Advice(), "keepalives"))
}

// FuzzAddressIsNeverRedirected compares with the driver alone, which is what other programs use.
func FuzzAddressIsNeverRedirected(f *testing.F) {
	ownEnvironment(f)
	for _, a := range addresses {
		f.Add(a.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		now, _ := said(t, text)
		old, err := pgconn.ParseConfig(text)
		if now == nil || err != nil || neverWorked(text, old) {
			return
		}
		assert.Equal(t, leadsTo(old), leadsTo(now))
		assert.Equal(t, old.Password, now.Password)
	})
}

// neverWorked reports whether the driver alone has misread a URL so that no login succeeds: with a line end in a name,
// the query in the login, an @ in a host, or its own key in capitals, which the server refuses.
func neverWorked(text string, c *pgconn.Config) bool {
	_, hosts, _ := strings.Cut(strings.TrimPrefix(leadsTo(c), c.User), "@")
	misread := strings.Trim(text, " ") != dsn.Trim(text) || strings.HasPrefix(text, " ") ||
		strings.Contains(c.User, "?") || strings.Contains(c.Password, "?user=") || strings.Contains(strings.TrimSuffix(hosts, c.Database), "@")
	for key := range c.RuntimeParams {
		misread = misread || key != strings.ToLower(key)
	}
	return misread && dialect.IsURL(text)
}

// FuzzPasswordIsNeverShown puts special characters around a password, and does not encode them.
func FuzzPasswordIsNeverShown(f *testing.F) {
	ownEnvironment(f)
	const special = "@/?#%&;=:\\ '\"{}[],.+1\n"
	for _, before := range special {
		f.Add("1"+string(before), "=")
		f.Add("@1"+string(before), string(before))
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		if strings.Trim(before+after, special) != "" {
			return
		}
		for _, form := range []string{
			"postgres://app:%s@db:5432/orders", "postgres://db/orders?password=%s&sslmode=require",
			"host=db password=%s dbname=orders", "Host=db;Password=%s",
		} {
			c, message := said(t, fmt.Sprintf(form, before+"s3cret"+after))
			if c != nil {
				message += fmt.Sprint(leadsTo(c), c.RuntimeParams) // errors of the network and the server show them
			}
			assert.NotContains(t, message, "s3cret", form)
		}
	})
}

func TestEmptyDatabaseInAServiceFile(t *testing.T) {
	ownEnvironment(t)
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("services", []byte("[empty]\r\ndbname=\r\n[named]\r\ndbname=app\r\n"), 0o600))
	t.Setenv("PGSERVICEFILE", "services")
	warns := func(text string) bool {
		s, err := Open(text, Config{})
		require.NoError(t, err)
		defer s.Close()
		return strings.Contains(s.Advice(), "database name is empty")
	}
	assert.True(t, warns("postgres://db?service=empty"))
	assert.False(t, warns("postgres://db?service=named"))
	assert.False(t, warns("postgres://db/app?service=empty"))
	assert.False(t, warns("host=db"))
	t.Setenv("PGSERVICE", "empty")
	assert.True(t, warns("host=db"))
}
