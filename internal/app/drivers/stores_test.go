package drivers

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
)

func TestAddressChoosesTheStore(t *testing.T) {
	for address, want := range map[string]string{
		"postgres://app@db/orders?pool_max_conns=4":                 "*postgres.Store",
		"host=db user=app password=a;b dbname=orders":               "*postgres.Store",
		"user=app password='x server=y' dbname=orders host=db\n":    "*postgres.Store",
		"sqlserver://app@db?database=orders":                        "*mssql.Store",
		"sqlserver://db?database=orders&fedauth=ActiveDirectoryMSI": "*mssql.Store",
		"Server=db;Database=orders;User ID=app;Password=a host=b":   "*mssql.Store",
		"mariadb://app@db/orders":                                   "*mysql.Store",
		"app:a;server=b@tcp(db:3306)/orders?parseTime=true":         "*mysql.Store",
		"mysql:secret@tcp(db:3306)/orders":                          "*mysql.Store",
		"odbc:database=orders; server=db":                           "*mssql.Store",
		"sqlite:" + filepath.Join(t.TempDir(), "locks.db"):          "*sqlite.Store",
	} {
		st, err := Open(address, Config{}) // it does not connect
		require.NoError(t, err, address)
		assert.Equal(t, want, fmt.Sprintf("%T", st), address)
		require.NoError(t, st.Close())
	}
}

func TestUnknownAddressIsNeitherAFileNorShown(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, address := range []string{"", "S3cret.db", "redis://:S3cret@db", "$DATABASE_URL", `"postgres://app:S3cret@db/orders"`, "password=S3cret"} {
		_, err := Open(address, Config{})
		require.ErrorIs(t, err, store.ErrInvalid, address)
		require.ErrorContains(t, err, Forms(), address)
		assert.NotContains(t, err.Error(), "S3cret")
	}
	created, _ := filepath.Glob("*")
	assert.Empty(t, created)
}

func TestURLAroundTheFormOfMySQLsDriverIsRefused(t *testing.T) {
	_, err := Open("mysql://app:S3cret@tcp(db:3306)/orders", Config{})
	require.ErrorContains(t, err, "without tcp( )")
	assert.NotContains(t, err.Error(), "S3cret")
}

func parsed(t *testing.T, target string) dsn.URL {
	t.Helper()
	u, err := Of(target).ParseURL(target)
	require.NoError(t, err, target)
	return u
}

func TestURLForTheStore(t *testing.T) {
	for target, want := range map[string]string{
		"sqlserver://app:pw@host:1433?database=d":                   "sqlserver://app:pw@host:1433?database=d",
		"sqlserver://host/instance?Database=d&App+Name=x":           "sqlserver://host/instance?database=d&app+name=x",
		"sqlserver://host?User+ID=app&PASSWORD=p%40w":               "sqlserver://app:p%40w@host",
		"sqlserver://app@host?password=pw&database=d":               "sqlserver://app:pw@host?database=d",
		"SQLServer://[::1]:1433?database=d\r\n":                     "sqlserver://[::1]:1433?database=d",
		"Postgres://app:p%40w@a:1,b:2/d?sslmode=require":            "postgres://app:p%40w@a:1,b:2/d?sslmode=require",
		"postgresql://a/d?user=app&password=p+w&options=-c%20x%3D1": "postgresql://app:p+w@a/d?options=-c%20x%3D1",
		"postgres://a/d#":                                                "postgres://a/d",
		"\tpostgres://a/d?application_name":                              "postgres://a/d?application_name=",
		"postgres:///d?host=/run/postgresql":                             "postgres:///d?host=%2Frun%2Fpostgresql",
		"postgres://app@%2Frun%2Fpostgresql/d":                           "postgres://app@%2Frun%2Fpostgresql/d",
		"sqlserver://host?FedAuth=ActiveDirectoryMSI&user+id=a%40tenant": "sqlserver://a%40tenant@host?fedauth=ActiveDirectoryMSI",
	} {
		u := parsed(t, target)
		assert.Equal(t, want, u.String(), target)
		assert.Equal(t, strings.Contains(target, "FedAuth"), usesEntra(u.String()), target)
	}
}

func TestReplicaTakesWhatItLacksFromTheStore(t *testing.T) {
	for _, test := range []struct{ store, replica, want string }{
		{"postgres://app:pw@a/d?sslmode=require", "postgres://b", "postgres://app:pw@b/d?sslmode=require"},
		{"postgres://app@a/d?sslmode=require", "postgres://other@b?dbname=e", "postgres://other@b?dbname=e&sslmode=require"},
		{"mysql://app:pw@/d?socket=/run/s&ssl-mode=REQUIRED", "mysql://b", "mysql://app:pw@b/d?ssl-mode=REQUIRED"},
		{"postgres://app@/d?host=/run/postgresql", "postgres://b", "postgres://app@b/d"},
		{"sqlserver://app@a/one?database=d", "sqlserver://b?database=d", "sqlserver://app@b?database=d"},
	} {
		u, err := Of(test.store).replicaOf(parsed(t, test.store), test.replica)
		require.NoError(t, err)
		assert.Equal(t, test.want, u.String())
	}
	_, err := Postgres.replicaOf(parsed(t, "postgres://a"), "sqlserver://b")
	assert.ErrorContains(t, err, "wrong scheme")
}

func TestPathOfAnSQLiteAddress(t *testing.T) {
	for _, test := range []struct{ goos, target, want string }{
		{"windows", "sqlite:///C:/x/l.db", "C:/x/l.db"},
		{"windows", `sqlite:C:\x\l.db`, `C:\x\l.db`},
		{"windows", `sqlite:\\?\C:\x\l.db`, `\\?\C:\x\l.db`},
		{"linux", "sqlite:///C:/x/l.db", "///C:/x/l.db"},
		{"linux", "\ufeffSQLite: l.db\r", "l.db"},
		{"linux", "sqlite://l.db", ""},
		{"linux", "sqlite:///:memory:", ""},
		{"linux", "sqlite:l.db?cache=shared", ""},
	} {
		got, err := pathOn(test.goos, test.target)
		assert.Equal(t, test.want, got, test.target)
		assert.Equal(t, test.want == "", err != nil, test.target)
	}
}
