package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	secret = "S3cret!"

	storeVar        = "LEASEHOLD_STORE"
	passwordVar     = "LEASEHOLD_PASSWORD"
	passwordFileVar = "LEASEHOLD_PASSWORD_FILE"
)

// malformed are connection strings that contain a password. The driver would accept some of them, but with another meaning.
var malformed = []string{
	"sqlserver://u:S3cret!@[bad].host?database=d",
	"sqlserver://u:S3cret!@[bad/",
	"sqlserver://u:S3cret!%zz@host?database=d",
	"sqlserver://u:S3cret!@host:port?database=d",
	"sqlserver://u:S3cret!@?database=d",
	"sqlserver:u:S3cret!@host",
	"sqlserver:/u:S3cret!@host",
	"mssql://u:S3cret!@host",
	"sqlserver://u:1/S3cret!@127.0.0.1?database=d",
	"sqlserver://u:1#S3cret!@127.0.0.1?database=d",
	"sqlserver://u:1?S3cret!@127.0.0.1?database=d",
	"sqlserver://127.0.0.1:1?user id=u;password=S3cret!;database=d",
	"sqlserver://127.0.0.1:1?user id=u&password=S3cret!&Password=S3cret!",
	"sqlserver://u:S3cret!@127.0.0.1:1?password=S3cret!",
	"sqlserver://u@127.0.0.1:1?user id=u&password=S3cret!",
	"server=127.0.0.1,1;user id=u;password=S3cret!;encrypt=S3cret!",
	"server=x:1;user id=u;password=S3cret!",
	"server=tcp:127.0.0.1,1 user id=u password=S3cret!",
	"sqlserver:server=x;user id=u;password=S3cret!",
	"odbc:server=x;uid=u;pwd={S3cret!",
	"S3cret!@host",
	"sqlserver://u@host?change+password=S3cret!",
	"sqlserver://:1433?password=S3cret!",
	"postgres://u:1/S3cret!@127.0.0.1/d",
	"postgres:u:S3cret!@host/d",
	"postgres://u:S3cret!@127.0.0.1:1/d?password=S3cret!",
}

func TestMalformedAddress(t *testing.T) {
	t.Parallel()
	t.Run("the error is about the format that the user has written", func(t *testing.T) {
		_, _, errs := inProcess(t, []string{storeVar + "=odbc:server=x;uid=u;pwd={S3cret!"}, "list")
		assert.Contains(t, errs, "each { has its }")
	})
	t.Run("a cut is named before the missing user", func(t *testing.T) {
		code, _, errs := inProcess(t, []string{storeVar + "=Server=127.0.0.1,1;User", passwordVar + "=" + secret}, "list")
		assert.Equal(t, codeMisconfigured, code)
		assert.Contains(t, errs, "cut it at a space")

		code, _, errs = inProcess(t, []string{storeVar + "=postgres://app:a;b@127.0.0.1:1/orders"}, "list")
		assert.Equal(t, codeUnavailable, code, "a URL has no keys: %s", errs)
	})
	t.Run("a malformed store name is refused without contacting a server, and is not shown", func(t *testing.T) {
		for _, target := range malformed {
			for _, test := range []struct{ env, args []string }{
				{[]string{storeVar + "=" + target}, []string{"run", "x", "-v", "--", "true"}},
				{[]string{storeVar + "=" + target}, []string{"list", "--json"}},
				{nil, []string{"show", "x", "--store", target}},
				{nil, []string{"break", "x", "--owner", "a/b", "--store", target}},
				{nil, []string{"schema", "--apply", "--store", target}},
				{nil, []string{"list", "--store", "sqlserver://127.0.0.1:1", "--replica", target}},
			} {
				code, out, errs := inProcess(t, test.env, test.args...)
				assert.Equal(t, codeMisconfigured, code, "%v: %s", test.args, errs)
				assert.NotEmpty(t, errs)
				assert.NotContains(t, out+errs, secret)
				assert.NotContains(t, out+errs, "cret", "no part of the password is shown")
			}
		}
	})
}
