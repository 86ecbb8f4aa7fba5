package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestErrorRepeatsNoPassword(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, args := range [][]string{
		{"run", "dump", "--", `MYSQL_PWD=Tiger "Lily9`, "mysqldump"},
		{"run", "dump", "DB_PASSWORD=it's Lily9", "./dump"},
		{"run", "dump", "--", "mysqldump -u jobs -pLily9 shop"},
		{"run", "dump", "--", "sqlcmd -U jobs -P Lily9"},
		{"run", "dump", "--", "curl -u jobs:Lily9 example.com"},
		{"run", "dump", "--", "./migrate jobs:Lily9@tcp(db)/shop up"},
		{"run", "dump", "--", "./flush redis://:Lily9@cache"},
		{"run", "dump", "PGPASSWORD=aLily9", "PGPASSWORD=a"},
		{"run", "dump", "--max-hold", "--stor=mysql://jobs:Lily9@127.0.0.1:1/shop", "--", "true"},
		{"run", "dump", "--slots=Pwd=Lily9", "--", "true"},
		{"show", "-pLily9=x", "dump"},
		{"show", "dump", "--store", "Server=127.0.0.1,1;Initial", "Catalog=shop;Pwd=Lily9"},
		{"show", "postgres://app:Lily9@db/orders"},
		{"show", "PGPASSWORD=Lily9" + strings.Repeat("x", 300)},
		{"check", "postgres://app:Lily9@db/orders", "--within", "1h"},
	} {
		code, out, errs := inProcess(t, f.env, args...)
		assert.NotZero(t, code, args)
		assert.Contains(t, out+errs, "(not shown)", args)
		assert.NotContains(t, out+errs, "Lily9", args)
	}
}

func TestErrorShowsOtherArguments(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, name := range []string{"copy-prod", "mail:ada@example.com", "password reset", "token="} {
		f.tool("acquire", name, "--for", "1h")
		_, _, errs := inProcess(t, f.env, "run", name, "--try", "--", "cp", "-pr", "a", "b")
		assert.Contains(t, errs, `"`+name+`" is held`)
	}

	_, _, errs := inProcess(t, f.env, "run", "dump", "--", "PGPASSWORD=Lily9", "pg_dump")
	assert.Contains(t, errs, "PGPASSWORD=(not shown)")
}

func TestPasswordIsNotStored(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	const target = "postgres://app:Lily9@127.0.0.1:1/orders"
	for _, args := range [][]string{
		{"run", target, "--min-hold", "1h", "--", "true"},
		{"acquire", target, "--for", "1h"},
		{"pause", target, "--for", "1h", "--slots", "1"},
		{"run", "job", "--min-hold", "1h", "--metadata", "migrating " + target, "--", "true"},
		{"run", "job", "--min-hold", "1h", "--instance", target, "--", "true"},
		{"pause", "job", "--for", "1h", "--slots", "1", "--note", target},
		{"schema", "--table", target},
	} {
		code, out, errs := inProcess(t, f.env, args...)
		assert.Equal(t, codeUsage, code, args)
		assert.Contains(t, errs, "contains a password", args)
		assert.NotContains(t, out+errs, "Lily9", args)
	}
	assert.Empty(t, f.tool("list", "--json"))
}

func TestNameAndNoteWithoutAPasswordAreStored(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, text := range []string{
		"deploy:prod@ci(main)", "bypass=1", "step=3 password=rotated", "migrate postgres://app:$PASSWORD@db/shop",
		"postgres://db:5432 is down, ask ada@example.com",
	} {
		f.tool("acquire", text, "--for", "1h", "--metadata", text)
		assert.Contains(t, f.tool("list", "--json"), text)
	}
}
