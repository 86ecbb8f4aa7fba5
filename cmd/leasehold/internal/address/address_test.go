package address

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
	"github.com/aaravsoft/leasehold/internal/database/dsn"
)

func TestLoginsThatAskAPerson(t *testing.T) {
	for method, want := range map[string]bool{
		"ActiveDirectoryInteractive": true, "Active+Directory+Device+Code+Flow": true, "activedirectorydevicecode": true, "ActiveDirectoryDefault": false, "": false,
	} {
		u, err := dsn.SQLServer.ParseURL("sqlserver://host?fedauth=" + method)
		require.NoError(t, err)
		assert.Equal(t, want, isInteractive(u), method)
	}
}

func TestWithoutPassword(t *testing.T) {
	for target, want := range map[string]string{
		"sqlite:/a/b:c@d":                                     "sqlite:/a/b:c@d",
		"sqlserver://app@host?Database=d\n":                   "sqlserver://app@host?Database=d",
		"sqlserver://app:S3cret!@host?Database=d":             "sqlserver://app@host?database=d",
		"sqlserver://host?user+id=app&password=S3cret!":       "sqlserver://app@host",
		"sqlserver://host?SystemToken=S3cret!&pwd=S3cret!":    "sqlserver://host",
		"sqlserver://host?fedauth=x&ClientAssertion=S3cret!":  "sqlserver://host?fedauth=x",
		"sqlserver://:S3cret!@host?fedauth=x&userassertion=y": "sqlserver://@host?fedauth=x",
		"sqlserver://host?trustStorePassword=S3cret!":         "sqlserver://host",
		"mysql://host/d?pasword=S3cret!":                      "mysql://host/d",
		"postgres://host/d?sslpassword=S3cret!":               "postgres://host/d",
		"postgres://u:1/S3cret!@host/d":                       "",
		"server=x;password=S3cret!":                           "sqlserver://@x",
		"server=x;password='a;S3cret!'":                       "sqlserver://@x",
		"Server=x;Initial Catalog=d":                          "sqlserver://x?database=d",
		"postgres://app@host:port/d?sslmode=disable":          "",
		"postgres://app@host:port/d?password=S3cret!":         "",
		"plain": "",
	} {
		got, ok := withoutPassword(target)
		assert.Equal(t, want != "", ok, target)
		assert.Equal(t, want, got, target)
		assert.Equal(t, strings.Contains(target, "S3cret!"), HasPassword(target), target)
	}
}

func TestLoginHintNamesALineEnd(t *testing.T) {
	s := New(new(pflag.FlagSet), environ.List{StoreVar + "=sqlserver://app@host", PasswordVar + "=S3cret\r"}, t.Errorf)
	st, err := s.Open(t.Context(), Existing) // it does not connect
	require.NoError(t, err)
	defer st.Close()
	assert.Equal(t, "the password in $LEASEHOLD_PASSWORD has a line end in it", s.LoginHint())
}

func TestLoginHintNamesPgpass(t *testing.T) {
	s := New(new(pflag.FlagSet), environ.List{StoreVar + "=postgres://app@host/orders"}, t.Errorf)
	assert.Contains(t, s.LoginHint(), "a line of .pgpass")
}
