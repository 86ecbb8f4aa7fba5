package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRunPrintsHelpOnlyIfAskedTo(t *testing.T) {
	env := []string{"LEASEHOLD_STORE=sqlite:" + filepath.Join(t.TempDir(), "locks.db")}
	acquire := func(args ...string) string {
		code, handle, stderr := inProcess(t, env, append([]string{"acquire", "--for", "1h"}, args...)...)
		require.Zero(t, code, stderr)
		return strings.TrimSpace(handle)
	}
	handles := strings.NewReplacer("HANDLE", acquire("backup"), "SLOT", acquire("--slots", "2", "backup"))

	for line, hint := range map[string]string{
		"run -n backup pg_dump -h db orders":     "put -- before the command: leasehold run backup -- pg_dump",
		"run backup df -h":                       "put -- before",
		"run backup df --help":                   "put -- before",
		"run backup df --help=true":              "put -- before",
		"run backup df --version":                "put -- before",
		"run backup rsync -vh from to":           "put -- before",
		"run backup rsync -hq from to":           "put -- before",
		"run backup mysqldump -hdb":              "put -- before",
		"run pg_dump -h db":                      "put -- before",
		"run backup grep -h -- pattern file":     "give one NAME",
		"run backup -h db -- pg_dump":            "give one NAME",
		"run --handle HANDLE df -h":              "put -- before",
		"run --handle HANDLE df --help":          "put -- before",
		"run --handle HANDLE backup df -h":       "put -- before",
		"run --handle HANDLE grep -h -- pattern": "which is not NAME",
		"run --handle SLOT --slots 2 df -h":      "put -- before",
		"run --handle= df -h":                    "handle",
	} {
		code, stdout, stderr := inProcess(t, env, strings.Fields(handles.Replace(line))...)
		assert.Equal(t, codeUsage, code, line)
		assert.Empty(t, stdout, line)
		assert.Contains(t, stderr, hint, line)
	}

	for _, line := range []string{
		"run -h",
		"run -nh",
		"run --help",
		"run backup -h",
		"run backup -h -- df /",
		"run backup --help df",
		"run -h backup df",
		"run --help backup df -h",
		"run -h -- -backup -- df",
		"run --handle HANDLE -h",
		"run --handle HANDLE -h -- df",
		"run --handle HANDLE backup -h -- df",
		"run --handle SLOT --slots 2 backup -h -- df",
		"help run",
		"help run backup df",
	} {
		code, stdout, _ := inProcess(t, env, strings.Fields(handles.Replace(line))...)
		assert.Zero(t, code, line)
		assert.Contains(t, stdout, "Usage:", line)
	}
}
