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
		{"run", "dump", "--max-hold", "--store=mysql://jobs:Lily9@127.0.0.1:1/shop", "--", "true"},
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

func TestWhatCountsAsAPassword(t *testing.T) {
	for _, text := range []string{
		"postgres://app:S3cret@db/orders", "migrate/postgres://app:S3/cret@db/orders", "redis://:S3cret@cache",
		"amqp://app:1234@queue", "https://app:9S3cret@example.com", "app:S3cret@tcp(db)/orders", "app:S3cret@/orders",
		"host=db password=S3cret", "password=S3cret host=db", "Server=db; Pwd = S3cret", "PGPASSWORD=S3cret",
		"jdbc:oracle:thin:@db?password=S3cret", "sqlserver://db?systemtoken=S3cret", "MYSQL_PWD=S3cret",
		"app:S3cret@(db)/orders", "app:S3cret@cloudsql(p:r:i)/orders", "host=db Password = S3cret",
	} {
		assert.True(t, hasPassword(text), text)
	}
	for _, text := range []string{
		"postgres://app@db:5432/orders", "copy postgres://db:5432/orders?user=a@b", "mail:ada@example.com", "password reset",
		"reset-password=42", "pwd=/home/ada user=ada", "token=7", "https://example.com:8443/npm/@shop", "git@example.com:shop/app.git",
		"docker://app:v1@sha256:0a1b", `{"ci":"http://ci:8080","by":"ada@example.com"}`, "Server=db;Database=orders",
	} {
		assert.False(t, hasPassword(text), text)
	}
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

func TestFlagDoesNotSwallowTheNextOne(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, line := range []string{
		"acquire job --for 1h --metadata --store=postgres://app:Lily9@127.0.0.1:1/orders",
		"pause job --for 1h --slots 1 --note --store=sqlite:other.db",
		"run job --metadata --min-hold=1h -- true",
	} {
		code, _, errs := inProcess(t, f.env, strings.Fields(line)...)
		assert.Equal(t, codeUsage, code, line)
		assert.Contains(t, errs, "has no value", line)
		assert.NotContains(t, errs, "Lily9", line)
	}
	assert.Empty(t, f.tool("list", "--json"))

	for _, note := range []string{"--metadata=--ttl=5", "--metadata --full=yes", "--metadata --verbose", "--metadata ttl=5"} {
		f.tool(strings.Fields("run job " + note + " -- true")...)
	}
}
