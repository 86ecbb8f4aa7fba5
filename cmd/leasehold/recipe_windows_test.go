package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestScheduledTaskRecipe runs the lines of examples/schedulers.md, with a temporary directory for C: and an SQLite store. It
// creates no task: it starts what schtasks would be told to start.
func TestScheduledTaskRecipe(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	page, err := os.ReadFile("../../examples/schedulers.md")
	require.NoError(t, err)
	find := func(pattern string) string {
		found := regexp.MustCompile(pattern).FindSubmatch(page)
		require.NotNil(t, found, pattern)
		return strings.ReplaceAll(string(found[1]), `C:\`, drive+`\`)
	}
	install := func(name string, content []byte) {
		path := filepath.Join(drive, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, content, 0o700))
	}
	self := must(os.ReadFile(must(os.Executable())))
	locks := filepath.Join(drive, "a&b.db")
	batch := strings.NewReplacer(find(`set "LEASEHOLD_STORE=(.*)"`), "sqlite:"+locks, "\n", "\r\n").Replace(withRecentSchedule(find("(?s)(@echo off.*?)```")))
	install(`Report Jobs\nightly.cmd`, []byte(batch))
	install(`Report Jobs\report.exe`, self)
	install(`Program Files\leasehold\leasehold.exe`, self)

	words, err := shell("report " + find(`(?m)^schtasks (.*)`)).Output()
	require.NoError(t, err)
	task := `"` + drive + `\Report Jobs\nightly.cmd"`
	require.Contains(t, string(words), fmt.Sprintf(`"/rp" "*" "/tr" %q]`, task), "the arguments of schtasks")
	agent := shell("")
	agent.SysProcAttr.CmdLine = find("`(cmd /c .*)`")
	for _, cmd := range []*exec.Cmd{shell(task), agent} {
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	log, err := os.ReadFile(filepath.Join(drive, `Report Jobs\report.log`))
	require.NoError(t, err)
	assert.Equal(t, 1, strings.Count(string(log), `["--title" "Profit & loss"]`), "the job runs once: %s", log)

	require.NoError(t, os.Remove(locks))
	failing := shell(task)
	failing.Env = append(os.Environ(), "REPORT_FAILS=1")
	assert.EqualError(t, failing.Run(), "exit status 7", "the scheduler gets the job's exit code")
}

// reportJob is the recipe's report.exe.
func reportJob() {
	fmt.Printf("%q\n", os.Args[1:])
	if os.Getenv("REPORT_FAILS") != "" {
		os.Exit(7)
	}
}
