package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// PowerShell joins the lines of "$(leasehold schema)", so a line comment would hide the rest of the script.
func TestSchemaScriptHasNoLineComment(t *testing.T) {
	t.Parallel()
	for _, dsn := range []string{"postgres://app@db/orders", "mysql://app@db/orders", "sqlserver://app@db?database=orders"} {
		code, out, errs := inProcess(t, nil, "schema", "--grant", "app", "--store", dsn)
		require.Zero(t, code, errs)
		assert.Contains(t, out, "GRANT")
		assert.NotRegexp(t, "--|#", out)
	}
}

func TestSchemaScript(t *testing.T) {
	t.Parallel()
	code, out, errs := inProcess(t, nil, "schema", "--grant", "the app", "--table", "Locks")
	require.Zero(t, code, errs)
	assert.Contains(t, out, "CREATE TABLE [lease].[Locks]")
	assert.Contains(t, out, "GRANT SELECT, INSERT, UPDATE, DELETE ON [lease].[Locks] TO [the app];")
	path := filepath.Join(t.TempDir(), "x.db")
	defer func() { assert.NoFileExists(t, path) }()
	for _, args := range [][]string{
		{"schema", "--grant", ""},
		{"schema", "--apply", "--store", "sqlite:" + path},
		{"list", "--table", "x", "--store", "sqlite:" + path},
		{"schema", "more"},
	} {
		code, _, errs := inProcess(t, nil, args...)
		assert.Equal(t, codeUsage, code, "%v: %s", args, errs)
	}
}
