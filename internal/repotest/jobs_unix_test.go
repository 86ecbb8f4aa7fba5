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
	server := pgtest.Start(t)

	for name, test := range map[string]func(*testing.T, machine){
		"the zone must be replaced":        replaceZone,
		"a tick that is taken is repeated": repeatTakenTick,
		"a tick that is free is repeated":  repeatFreeTick,
		"several days are repeated":        repeatSeveralDays,
		"a run by hand leaves a tick free": leaveTickFree,
		"Nagios learns the reason":         alertInNagios,
		"a future tick is skipped":         skipFutureTick,
		"a job is added without a run":     addJob,
		"a schedule is changed":            changeSchedule,
		"a pod is retried after a kill":    retryCrashedPod,
		"a killed command is retried":      retryKilledCommand,
		"a skip ends the retries":          endRetries,
	} {
		t.Run(name, func(t *testing.T) { test(t, newMachine(t, bin, server)) })
	}
}

// jobCommands are the commands of docs/jobs.md.
type jobCommands struct {
	setup, cronLine, retryLine, alert string
	nagios, repeatOne, repeatDays     string
	skip, change, pause, resume       string
}

func readJobCommands(t *testing.T) jobCommands {
	page := read(t, "docs/jobs.md")
	block := func(after string) string { return excerpt(t, page, "(?s)"+after+".*?```sh\n(.*?)```") }
	pause, resume, _ := strings.Cut(block("## Pause a job"), "\n")
	return jobCommands{
		setup:      block("# Scheduled jobs"),
		cronLine:   excerpt(t, page, `(?m)^0 3 \* \* \* +(.*)`),
		retryLine:  excerpt(t, page, `(?m)^\*/15 3-6 \* \* \* +(.*)`),
		alert:      excerpt(t, page, `\$ (leasehold check report .*)`),
		nagios:     block("Nagios"),
		repeatOne:  block("### Repeat a tick"),
		repeatDays: block("A date is enough"),
		skip:       block("### Skip a tick"),
		change:     block("### Change a schedule"),
		pause:      pause,
		resume:     resume,
	}
}

func replaceZone(t *testing.T, m machine) {
	for _, line := range []string{m.cronLine, m.retryLine, m.alert, m.repeatOne, m.skip, m.change} {
		schedule := excerpt(t, line, `'(CRON_TZ=.*?)'`)
		pasted := strings.Replace(line, schedule, "CRON_TZ=YOUR_ZONE @daily", 1) // the machine does not replace this
		require.Contains(t, schedule, "YOUR_ZONE")
		m.expect(t, 64, pasted)
	}
}

func repeatTakenTick(t *testing.T, m machine) {
	m.expect(t, 1, failing(m.cronLine))
	assert.Empty(t, m.run(t, m.cronLine), "a late machine")
	assert.Contains(t, m.expect(t, 1, m.alert), "has not succeeded for the tick of "+m.tick.Format(time.RFC3339))

	older := m.tick.AddDate(0, 0, -3)
	assert.Equal(t, ranFor(older), m.repeat(t, older))
	m.expect(t, 1, m.alert)

	for range 2 {
		assert.Equal(t, ranFor(m.tick), m.repeat(t, m.tick))
		m.run(t, m.alert)
	}

	m.run(t, m.pause)
	m.run(t, m.resume)
	assert.Empty(t, m.run(t, m.cronLine), "neither a repetition nor a pause reopens the tick")
}

func repeatFreeTick(t *testing.T, m machine) {
	m.expect(t, 1, failing(m.retryLine))
	m.expect(t, 1, m.alert)

	assert.Equal(t, ranFor(m.tick), m.repeat(t, m.tick))
	m.run(t, m.alert)
	assert.Empty(t, m.run(t, m.retryLine))
}

func repeatSeveralDays(t *testing.T, m machine) {
	first, second := m.tick.AddDate(0, 0, -2), m.tick.AddDate(0, 0, -1)
	loop := strings.NewReplacer(
		"2027-01-03", first.Format(time.DateOnly),
		"2027-01-04", second.Format(time.DateOnly),
		"2027-01-05", m.tick.Format(time.DateOnly),
	).Replace(m.repeatDays)

	m.expect(t, 1, failing(loop))
	assert.Equal(t, 1, strings.Count(m.run(t, "leasehold history report"), "failed"), "the loop stops at a failure")

	for range 2 {
		assert.Equal(t, ranFor(first)+ranFor(second)+ranFor(m.tick), m.run(t, loop))
		m.run(t, m.alert)
	}
}

func alertInNagios(t *testing.T, m machine) {
	assert.Contains(t, m.expect(t, 2, m.nagios), "has not succeeded")
	m.run(t, m.cronLine)
	assert.Contains(t, m.run(t, m.nagios), "which covers the tick")
	assert.Contains(t, m.expect(t, 2, "LEASEHOLD_PASSWORD_FILE=missing "+m.nagios), "missing")
}

func leaveTickFree(t *testing.T, m machine) {
	byHand := "LEASEHOLD_TICK=" + m.tick.Format(time.RFC3339) + " leasehold run report -- /usr/local/bin/report"
	m.run(t, byHand)
	m.expect(t, 1, m.alert) // the job has no history yet

	m.expect(t, 1, failing(m.retryLine))
	assert.Equal(t, ranFor(m.tick), m.run(t, byHand))
	m.run(t, m.alert)
	assert.Equal(t, ranFor(m.tick), m.run(t, m.retryLine))
}

func skipFutureTick(t *testing.T, m machine) {
	m.withTick(m.tick.Add(-time.Hour)).run(t, m.cronLine)
	m.run(t, m.pause)
	assert.Empty(t, m.run(t, m.cronLine))
	assert.Empty(t, m.run(t, m.retryLine))
	m.expect(t, 75, onDayOf(m.tick, m.skip))

	m.run(t, m.resume)
	m.expect(t, 1, m.alert)
	assert.Equal(t, ranFor(m.tick), m.run(t, m.retryLine), "the tick is still free")
}

func addJob(t *testing.T, m machine) {
	for range 2 {
		m.run(t, onDayOf(m.tick, m.skip))
	}
	assert.Empty(t, m.run(t, m.cronLine))
	assert.Empty(t, m.run(t, m.retryLine))
	m.run(t, m.alert)

	next := m.tick.Add(time.Hour)
	assert.Equal(t, ranFor(next), m.withTick(next).run(t, m.cronLine))
}

func changeSchedule(t *testing.T, m machine) {
	edited := strings.NewReplacer("0 3 * * *", "0 5 * * *")
	assert.Equal(t, ranFor(m.tick), m.run(t, m.cronLine))

	for range 2 {
		m.run(t, onDayOf(m.tick.Add(2*time.Hour), m.change))
	}
	for _, line := range []string{m.cronLine, m.retryLine} {
		assert.Empty(t, m.run(t, line), "a machine with the old schedule")
		assert.Empty(t, m.run(t, edited.Replace(line)), "a machine with the new schedule")
	}
	m.run(t, m.alert)
	m.run(t, edited.Replace(m.alert))

	next := m.tick.Add(time.Hour)
	assert.Equal(t, ranFor(next.Add(2*time.Hour)), m.withTick(next).run(t, edited.Replace(m.cronLine)))
}

// repeat repeats a tick, and returns the job's output.
func (m machine) repeat(t *testing.T, tick time.Time) string {
	printed := excerpt(t, m.repeatOne, `--repeat (\S+)`)
	return m.run(t, strings.Replace(m.repeatOne, printed, tick.Format(time.RFC3339), 1))
}

// onDayOf returns a line that names the date of the tick.
func onDayOf(tick time.Time, line string) string {
	return strings.Replace(line, "TICK", tick.Format(time.DateOnly), 1)
}

// failing returns a line whose job fails.
func failing(line string) string { return strings.Replace(line, "/usr/local/bin/report", "false", 1) }

// ranFor returns what the job prints.
func ranFor(tick time.Time) string { return "ran for " + tick.Format(time.RFC3339) + "\n" }

func retryCrashedPod(t *testing.T, m machine) {
	words := excerpt(t, read(t, "examples/schedulers.md"), `command: \[(.*) /report\]`)
	pod := "exec " + strings.ReplaceAll(words, ",", "")

	m.crash(t, pod)
	m.expect(t, 75, pod+" true")

	m.passTTL(t)
	assert.Contains(t, m.run(t, pod+" echo again 2>&1"), "has probably crashed\nagain\n")
	m.expect(t, 75, pod+" true")
}

func retryKilledCommand(t *testing.T, m machine) {
	line := strings.Replace(m.retryLine, "--reopen-on-crash", "--reopen-on-failure", 1)
	m.expect(t, 137, strings.Replace(line, "/usr/local/bin/report", "sh -c 'kill -9 $$'", 1))
	assert.Equal(t, ranFor(m.tick), m.run(t, line))
}

func endRetries(t *testing.T, m machine) {
	for range 2 {
		m.crash(t, "exec "+strings.TrimSuffix(m.retryLine, "/usr/local/bin/report"))
		m.passTTL(t)
	}
	m.run(t, onDayOf(m.tick, m.skip))
	m.passTTL(t)
	assert.Empty(t, m.run(t, m.retryLine))
}

// crash adds a command to the line, and kills the CLI while that command runs.
func (m machine) crash(t *testing.T, line string) {
	cli := m.command(t, line+" sh -c 'echo began; exec sleep 600'")
	out, err := cli.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cli.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, cli.Process.Kill())
	require.Error(t, cli.Wait())
}

// passTTL ages all rows by the default TTL.
func (m machine) passTTL(t *testing.T) {
	_, err := m.server.Ask(t.Context(), "UPDATE leasehold.leases SET expires = expires - interval '30 s'")
	require.NoError(t, err)
}

// machine runs printed commands with an empty lock table, and with a job that prints its tick.
type machine struct {
	jobCommands
	server   *pgtest.Server
	env      []string
	dsn      string
	password string    // the path of the file
	tick     time.Time // stands for 03:00, so that no test has to wait for a tick, or meets one
}

func newMachine(t *testing.T, bin string, server *pgtest.Server) machine {
	home := t.TempDir()
	m := machine{
		jobCommands: readJobCommands(t),
		server:      server,
		env:         []string{"HOME=" + home, "PATH=" + bin + ":" + os.Getenv("PATH")},
		dsn:         server.DSN(),
		password:    write(t, home, "password", "secret"),
		tick:        time.Now().UTC().Add(-6 * time.Hour).Truncate(time.Minute),
	}

	_, err := server.Ask(t.Context(), "DROP SCHEMA IF EXISTS leasehold CASCADE")
	require.NoError(t, err)

	exported := m.run(t, m.setup+"env")
	m.env = append(m.env, regexp.MustCompile(`(?m)^LEASEHOLD_.*`).FindAllString(exported, -1)...)
	return m
}

// withTick returns the machine as it is on another day, whose 03:00 is at the given time.
func (m machine) withTick(tick time.Time) machine {
	m.tick = tick
	return m
}

func (m machine) command(t *testing.T, script string) *exec.Cmd {
	local := strings.NewReplacer(
		"postgres://app@db.example.com/app", m.dsn,
		"/etc/leasehold/password", m.password,
		"/usr/local/bin/report", `sh -c 'echo "ran for $LEASEHOLD_TICK"'`,
		"/usr/local/bin/leasehold", "leasehold",
		"UTC 0 3 ", m.tick.Format("UTC 4 15 "),
		"YOUR_ZONE 0 3 ", m.tick.Format("UTC 4 15 "),
		"YOUR_ZONE 0 5 ", m.tick.Add(2*time.Hour).Format("UTC 4 15 "),
	)
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-ec", local.Replace(script))
	cmd.Env = m.env
	cmd.Stderr = t.Output()
	return cmd
}

// expect returns the standard output of a script, which must exit with the code.
func (m machine) expect(t *testing.T, code int, script string) string {
	t.Helper()
	cmd := m.command(t, script)
	out, err := cmd.Output()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "%s: %v: %s", script, err, out)
	return string(out)
}

// run is like expect, for a script that must succeed.
func (m machine) run(t *testing.T, script string) string {
	t.Helper()
	return m.expect(t, 0, script)
}
