package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// TestMain lets the test binary also run as the CLI and as its supervisor.
func TestMain(m *testing.M) {
	procgroup.Main()
	testscript.Main(attentive{m}, commands())
}

// attentive runs the tests without ignored signals. Under nohup, or started with & in a shell, their processes would
// inherit ignored signals.
type attentive struct{ *testing.M }

func (m attentive) Run() int {
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig) // child processes do not inherit a handler
		}
	}
	testenv.Reset()
	pace.Overlap()
	code := m.M.Run()
	if reapsOrphans() {
		log.Print("FAIL: a test has let the CLI start a command in the test process: see inProcess")
		return 1
	}
	return code
}

// reapsOrphans reports whether this process has ever started a procgroup.Group. Only on Linux does that reap orphans.
var reapsOrphans = func() bool { return false }

func TestScripts(t *testing.T) {
	t.Parallel() // each script has its own directory and store
	files, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txtar")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runScript(t, file)
		})
	}
}

func runScript(t *testing.T, file string) {
	testscript.Run(t, testscript.Params{
		Files:               []string{file},
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("LEASEHOLD_STORE", "sqlite:"+filepath.Join(env.WorkDir, "leases.db"))
			env.Setenv("LEASEHOLD_HELD", "")
			env.Setenv("TZ", "UTC")
			daily, tick := recentSchedule()
			env.Setenv("DAILY", daily)
			env.Setenv("TICK", tick.Format(time.RFC3339))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code":  scriptCode,
			"row":   scriptRow,
			"await": scriptAwait,
			"keep":  scriptKeep,
			"lock":  scriptLock,
			"paste": scriptPaste,
		},
	})
}

// scriptCode runs a command and expects an exit code: code 75 leasehold run …
func scriptCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code N command [arg…]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// scriptKeep puts the output of the last command into a variable: keep NAME
func scriptKeep(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}

// scriptPaste gives the command that was just printed to this system's shell.
func scriptPaste(ts *testscript.TestScript, _ bool, _ []string) {
	_, args, _ := strings.Cut(ts.ReadFile("stdout"), "  leasehold ")
	cmd := shell("leasehold " + strings.TrimSpace(args))
	cmd.Dir, cmd.Stdout, cmd.Stderr = ts.MkAbs("."), ts.Stdout(), ts.Stderr()
	cmd.Env = append(os.Environ(), storeVar+"="+ts.Getenv(storeVar))
	ts.Check(cmd.Run())
}

// scriptRow writes a row into a store: row FILE NAME OWNER TTL [NOTE]
func scriptRow(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 4 || len(args) > 5 {
		ts.Fatalf("usage: row file name owner ttl [note]")
	}
	ttl, err := time.ParseDuration(args[3])
	ts.Check(err)
	st, err := sqlite.Open(ts.MkAbs(args[0]))
	ts.Check(err)
	defer st.Close()
	claim := store.Claim{Name: args[1], Owner: args[2], TTL: max(ttl, time.Minute), Metadata: strings.Join(args[4:], "")}
	_, err = st.Acquire(context.Background(), claim)
	ts.Check(err)
	if ttl < claim.TTL { // After a slow commit, the sweep at the end of Acquire would have deleted such a short row.
		claim.TTL = ttl
		_, err = st.Renew(context.Background(), []store.Claim{claim})
		ts.Check(err)
	}
}

// scriptLock locks an SQLite file until the script ends: lock FILE
func scriptLock(ts *testscript.TestScript, _ bool, args []string) {
	db, err := sql.Open("sqlite", ts.MkAbs(args[0]))
	ts.Check(err)
	db.SetMaxOpenConns(1)
	_, err = db.Exec("BEGIN IMMEDIATE")
	ts.Check(err)
	ts.Defer(func() { db.Close() })
}

// scriptAwait waits for a file, or with ! for a row of that name to expire: await FILE | ! await FILE NAME
func scriptAwait(ts *testscript.TestScript, neg bool, args []string) {
	done := func() bool {
		_, err := os.Stat(ts.MkAbs(args[0]))
		return err == nil
	}
	if neg {
		st, err := sqlite.Open(ts.MkAbs(args[0]))
		ts.Check(err)
		defer st.Close()
		done = func() bool {
			l, err := st.Get(context.Background(), args[1])
			return err != nil || l.Left <= 0
		}
	}
	for end := time.Now().Add(10 * time.Second); !done(); {
		if time.Now().After(end) {
			ts.Fatalf("waited too long for %v", args)
		}
		time.Sleep(time.Millisecond) // poll the other process
	}
}

// inProcess runs the CLI in this process, unless it may start a command. Then the CLI reaps orphans, and would take
// the children that other tests wait for. So it gets a process of its own.
func inProcess(t *testing.T, env []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	stdin, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer stdin.Close()
	outFile, errFile := tempFile(t), tempFile(t)
	if slices.Contains(args, "run") {
		cmd := exec.CommandContext(t.Context(), "leasehold", args...)
		cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEASEHOLD_") })
		cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(cmd.Env, env...), stdin, outFile, errFile
		err = cmd.Run()
		require.NotNil(t, cmd.ProcessState, "%v", err)
		code = cmd.ProcessState.ExitCode()
	} else {
		code = run(t.Context(), args, env, stdin, outFile, errFile)
	}
	return code, contents(t, outFile), contents(t, errFile)
}

// minimalEnv returns the given variables, and those that every child process needs. With the flag -cover, a child
// without GOCOVERDIR prints a warning.
func minimalEnv(variables ...string) []string {
	var env []string
	for _, name := range []string{"PATH", "SystemRoot", "GOCOVERDIR"} {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return slices.Clip(append(env, variables...)) // Parallel tests append to the result.
}

func tempFile(t *testing.T) *os.File {
	t.Helper()
	f, err := os.CreateTemp(t.TempDir(), "")
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func contents(t *testing.T, f *os.File) string {
	t.Helper()
	_, err := f.Seek(0, io.SeekStart)
	require.NoError(t, err)
	var b bytes.Buffer
	_, err = b.ReadFrom(f)
	require.NoError(t, err)
	return b.String()
}
