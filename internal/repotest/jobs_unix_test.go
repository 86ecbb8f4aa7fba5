//go:build unix

package repotest

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

// TestCommandsForJobs runs the printed commands with the real CLI, and without the variables of the test's environment.
func TestCommandsForJobs(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it links all drivers
	bin := t.TempDir()
	output(t, root, "go", "build", "-ldflags=-s", "-o", bin, "./cmd/leasehold")

	t.Run("a job is repeated by hand at once", func(t *testing.T) { repeatByHand(t, newMachine(t, bin)) })
	t.Run("a pod's retry fails after a crash", func(t *testing.T) { retryCrashedPod(t, newMachine(t, bin)) })
}

func repeatByHand(t *testing.T, m machine) {
	page := read(t, "docs/jobs.md")
	setup := excerpt(t, page, "(?s)```sh\n(export .*?)```")
	tick := excerpt(t, page, `(?m)^0 3 \* \* \* +(.*)`)
	byHand := excerpt(t, page, "(?s)## Repeat a job by hand.*?```sh\n(.*?)```")
	pause := excerpt(t, page, "(?s)## Pause a job.*?```sh\n(.*?)```")

	m.run(t, setup)
	assert.Equal(t, "ran\n", m.run(t, tick))
	assert.Empty(t, m.run(t, tick), "a late machine")

	assert.Contains(t, m.run(t, setup+byHand), "\nran\n")

	m.run(t, setup+excerpt(t, page, `\$ (leasehold check report .*)`))
	m.run(t, setup+pause)
	assert.Empty(t, m.run(t, tick), "neither a run by hand nor a pause reopens the tick")
}

func retryCrashedPod(t *testing.T, m machine) {
	words := excerpt(t, read(t, "examples/schedulers.md"), `command: \[(.*) /report\]`)
	const setup = "export LEASEHOLD_STORE=postgres://app@db.example.com/app\n"
	pod := setup + "exec " + strings.ReplaceAll(words, ",", "")
	m.run(t, setup+"leasehold schema --apply")

	first := m.command(t, pod+" sh -c 'echo began; exec sleep 600'")
	out, err := first.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, first.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, first.Process.Kill())
	require.Error(t, first.Wait())

	retry := m.command(t, pod+" true")
	require.Error(t, retry.Run())
	assert.Equal(t, 75, retry.ProcessState.ExitCode())
}

// machine runs printed commands with a database of its own, and with a job that prints "ran".
type machine struct {
	env   []string
	local *strings.Replacer
}

func newMachine(t *testing.T, bin string) machine {
	home := t.TempDir()
	return machine{
		env: []string{"HOME=" + home, "PATH=" + bin + ":" + os.Getenv("PATH")},
		local: strings.NewReplacer(
			"postgres://app@db.example.com/app", pgtest.Start(t).DSN(),
			"/etc/leasehold/password", write(t, home, "password", "secret"),
			"/usr/local/bin/report", "echo ran",
			"/usr/local/bin/leasehold", "leasehold",
			"UTC 0 3 ", time.Now().UTC().Add(-time.Hour).Format("UTC 4 15 "), // so that the test does not meet a tick
		),
	}
}

func (m machine) command(t *testing.T, script string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-ec", m.local.Replace(script))
	cmd.Env = m.env
	cmd.Stderr = t.Output()
	return cmd
}

// run returns the standard output of a script, which must succeed.
func (m machine) run(t *testing.T, script string) string {
	out, err := m.command(t, script).Output()
	require.NoError(t, err, script)
	return string(out)
}

// excerpt returns the first group of the pattern's first match.
func excerpt(t *testing.T, text, pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(t, found, "nothing matches %s in:\n%s", pattern, text)
	return found[1]
}
