package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/examples/handles"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestHandlesAcrossProcesses runs the three recipes of the manual, with a new process for each step.
func TestHandlesAcrossProcesses(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	for database, open := range map[string]func(*testing.T) (dsn string, db *sql.DB, table string){
		"SQLite": func(t *testing.T) (string, *sql.DB, string) {
			return "sqlite:" + filepath.Join(t.TempDir(), "leases.db"), nil, ""
		},
		"PostgreSQL": func(t *testing.T) (string, *sql.DB, string) {
			dsn := pgtest.Start(t).DSN()
			return dsn, must(sql.Open("pgx", dsn)), "leasehold.leases"
		},
		"MySQL": func(t *testing.T) (string, *sql.DB, string) {
			server := mysqltest.Shared(t)
			at, name := server.Address(), server.Database(t)
			return mysqltest.URL(at, name), must(sql.Open("mysql", mysqltest.DSN(at, name))), "leasehold_leases"
		},
		"SQL Server": func(t *testing.T) (string, *sql.DB, string) {
			sim, _ := onServer(t)
			dsn := sim.DSNFor("app", secret)
			return dsn, must(sql.Open("sqlserver", dsn)), "lease.Leases"
		},
	} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			dsn, db, table := open(t)
			p := programs(minimalEnv(storeVar + "=" + dsn))
			if db != nil {
				defer db.Close()
				p.expect(t, 0, "leasehold", "schema", "--apply")
				t.Run("locked row", func(t *testing.T) { p.testLockedRow(t, db, table) })
			}
			t.Run("deploy lock", p.testDeployLock)
			t.Run("deploy script", p.testDeployScript)
			t.Run("killed step", p.testKilledStep)
			t.Run("broken step", p.testBrokenStep)
			t.Run("edit lock", p.testEditLock)
			t.Run("queued job", p.testQueuedJob)
		})
	}
}

// silentRelease is a store that loses the response to each release of the lock "deploy".
type silentRelease struct{ *memory.Store }

func (silentRelease) Passes(store.Store) bool { return true }

func (s silentRelease) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := s.Store.Release(ctx, claims)
	if claims[0].Name == "deploy" {
		return nil, &store.UnavailableError{Op: "release", Unclear: true, Err: io.EOF}
	}
	return results, err
}

func TestCleanupGetsPastALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := must(mutex.New(silentRelease{memory.New()}, mutex.Config{}))
		defer locks.Close(t.Context())
		h := must(locks.Detach(must(locks.Lock(t.Context(), "deploy")), time.Hour))
		assert.ErrorIs(t, releaseHandle(t.Context(), locks, h), mutex.ErrLost, "release exits with 0 after this error")
	})
}

// programs is the environment of processes that share a store.
type programs []string

func (p programs) command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = p
	return cmd
}

// expect runs a program, checks its exit code, and returns its output. Any goroutine may call it.
func (p programs) expect(t *testing.T, code int, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := p.command(t, args...)
	cmd.Stderr = &stderr
	out, _ := cmd.Output()
	assert.Equal(t, code, cmd.ProcessState.ExitCode(), "%v: %s", args, &stderr)
	return strings.TrimSpace(string(out))
}

// startWaiter starts a run that appends to a file once it gets the lock. It returns when that run is next in line.
func (p programs) startWaiter(t *testing.T, name, file string) *exec.Cmd {
	t.Helper()
	waiter := p.command(t, "leasehold", "run", name, "--", "visit", file, "0s")
	require.NoError(t, waiter.Start())
	eventually(t, "a waiter", func() bool { return strings.Contains(p.expect(t, 0, "leasehold", "show", name, "--json"), `"next"`) })
	return waiter
}

// testLockedRow checks that a row which another session has locked delays a step, instead of looking like a lost lock.
func (p programs) testLockedRow(t *testing.T, db *sql.DB, table string) {
	h := p.expect(t, 0, "leasehold", "acquire", "blocked", "--for", "1h")
	tx := must(db.BeginTx(t.Context(), nil))
	defer tx.Rollback()
	must(tx.ExecContext(t.Context(), "UPDATE "+table+" SET Metadata = 'edited'"))
	step := p.command(t, "leasehold", "run", "--handle", h, "--", "exit-with", "7")
	notices := bufio.NewReader(must(step.StderrPipe()))
	require.NoError(t, step.Start())
	notice, _ := notices.ReadString('\n')
	assert.Contains(t, notice, `waiting for "blocked"`)
	require.NoError(t, tx.Rollback())
	must(io.Copy(io.Discard, notices))
	_ = step.Wait()
	assert.Equal(t, 7, step.ProcessState.ExitCode())
	p.expect(t, 0, "leasehold", "release", h)
}

func (p programs) testDeployLock(t *testing.T) {
	steps, intruder := filepath.Join(t.TempDir(), "steps"), filepath.Join(t.TempDir(), "intruder")
	h := p.expect(t, 0, "leasehold", "acquire", "deploy", "--for", "1h")
	waiter := p.startWaiter(t, "deploy", intruder)
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() { p.expect(t, 0, "leasehold", "run", "--handle", h, "--", "visit", steps, "100ms") })
		all.Go(func() { p.expect(t, 0, "leasehold", "extend", h) })
	}
	all.Wait()
	assert.Equal(t, strings.Repeat("in\nout\n", 3), string(must(os.ReadFile(steps))))
	assert.NoFileExists(t, intruder)

	p.expect(t, 0, "leasehold", "release", h)
	require.NoError(t, waiter.Wait())
	next := p.expect(t, 0, "leasehold", "acquire", "deploy", "--for", "1h")
	p.expect(t, 0, "leasehold", "release", h)
	p.expect(t, codeLost, "leasehold", "extend", h)
	assert.JSONEq(t, `{"name": "deploy", "released": true}`, p.expect(t, 0, "leasehold", "release", next, "--json"))
}

func (p programs) testDeployScript(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script needs a POSIX shell")
	}
	dir := t.TempDir()
	for step, code := range map[string]int{"migrate": 0, "rollout": 3} {
		script := fmt.Sprintf("#!/bin/sh\necho %s under $LEASEHOLD_NAME\nexit %d\n", step, code)
		require.NoError(t, os.WriteFile(filepath.Join(dir, step+".sh"), []byte(script), 0o700))
	}
	cmd := p.command(t, "sh", must(filepath.Abs("../../examples/handles/deploy.sh")))
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput()
	assert.Equal(t, "migrate under deploy\nrollout under deploy\n", string(out))
	assert.Equal(t, 3, cmd.ProcessState.ExitCode())
	p.expect(t, codeNoMatch, "leasehold", "show", "deploy")
}

func (p programs) testKilledStep(t *testing.T) {
	intruder := filepath.Join(t.TempDir(), "intruder")
	h := p.expect(t, 0, "leasehold", "acquire", "killed", "--for", "1h")
	waiter := p.startWaiter(t, "killed", intruder)
	step := startTool(t, p, "run", "--handle", h, "--ttl", "12s", "--", "worker", os.DevNull)
	grandchild := readPID(t, step)
	p.expect(t, codeHeld, "leasehold", "run", "--handle", h, "--try", "--", "exit-with", "0")
	p.expect(t, codeHeld, "leasehold", "release", h, "--try")

	require.NoError(t, step.Process.Kill())
	step.code()
	p.expect(t, 7, "leasehold", "run", "--handle", h, "--", "exit-with", "7")
	assertGone(t, grandchild)
	assert.NoFileExists(t, intruder)
	p.expect(t, 0, "leasehold", "release", h)
	require.NoError(t, waiter.Wait())
}

func (p programs) testBrokenStep(t *testing.T) {
	h := p.expect(t, 0, "leasehold", "acquire", "broken", "--for", "1h")
	step := startTool(t, p, "run", "--handle", h, "--ttl", "12s", "--", "worker", os.DevNull)
	grandchild := readPID(t, step)
	var row struct{ Owner string }
	require.NoError(t, json.Unmarshal([]byte(p.expect(t, 0, "leasehold", "show", "broken", "--json")), &row))
	p.expect(t, 0, "leasehold", "break", "broken", "--owner", row.Owner)
	assert.Equal(t, codeLost, step.code())
	assertGone(t, grandchild)
	p.expect(t, codeLost, "leasehold", "run", "--handle", h, "--", "exit-with", "0")
	p.expect(t, 0, "leasehold", "release", h)
	p.expect(t, 0, "leasehold", "run", "broken", "--try", "--", "exit-with", "0")
}

func (p programs) testEditLock(t *testing.T) {
	request := func(method, path, handle string) string { return p.expect(t, 0, "edit-request", method, path, handle) }
	status, alice, _ := strings.Cut(request("POST", "/documents/7/lock", ""), " ")
	require.Equal(t, "200", status)
	assert.Equal(t, "409", request("POST", "/documents/7/lock", ""))
	assert.Equal(t, "200", request("PUT", "/documents/7/lock", alice))
	assert.Equal(t, "saved 7\n200", request("PUT", "/documents/7", alice))
	assert.Equal(t, "400", request("PUT", "/documents/8", alice))
	assert.Equal(t, "200", request("DELETE", "/documents/7/lock", alice))

	_, bob, _ := strings.Cut(request("POST", "/documents/7/lock", ""), " ")
	assert.Equal(t, "412", request("PUT", "/documents/7", alice))
	assert.Equal(t, "200", request("DELETE", "/documents/7/lock", bob))
	assert.Equal(t, "412", request("PUT", "/documents/7/lock", alice), "the lock is free, but Bob has had it")
}

func (p programs) testQueuedJob(t *testing.T) {
	message := p.expect(t, 0, "start-export")
	p.expect(t, 1, "start-export")
	tokens := make([]string, 4)
	var workers sync.WaitGroup
	for i := range tokens {
		workers.Go(func() { tokens[i] = p.expect(t, 0, "handle-export", message) })
	}
	workers.Wait()
	exported := strings.Fields(strings.Join(tokens, " "))
	require.Len(t, exported, 1, "exactly one worker runs the export")
	later := p.expect(t, 0, "handle-export", p.expect(t, 0, "start-export"))
	assert.Greater(t, must(strconv.ParseUint(later, 10, 64)), must(strconv.ParseUint(exported[0], 10, 64)))
}

// withLocks returns a program that runs f with a client of the store in its environment.
func withLocks(f func(context.Context, *mutex.Client) error) func() {
	return func() {
		ctx := context.Background()
		locks := must(leasehold.Open(ctx, os.Getenv(storeVar), leasehold.Config{}))
		if err := errors.Join(f(ctx, locks), locks.Close(ctx)); err != nil {
			log.Fatal(err)
		}
	}
}

// editRequest serves one request, and prints the status and the handle of the response: edit-request METHOD PATH HANDLE
func editRequest(ctx context.Context, locks *mutex.Client) error {
	editor := handles.Editor{Locks: locks, Save: func(_ context.Context, id string, _ io.Reader) error {
		_, err := fmt.Println("saved", id)
		return err
	}}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, os.Args[1], os.Args[2], http.NoBody)
	r.Header.Set("Edit-Lock", os.Args[3])
	editor.Handler().ServeHTTP(w, r)
	_, err := fmt.Println(w.Code, w.Header().Get("Edit-Lock"))
	return err
}

// startExport prints the message that it would enqueue: start-export
func startExport(ctx context.Context, locks *mutex.Client) error {
	return handles.StartExport(ctx, locks, 42, func(m handles.Message) error { return json.NewEncoder(os.Stdout).Encode(m) })
}

// handleExport prints its fencing token if it gets to run the export: handle-export MESSAGE
func handleExport(ctx context.Context, locks *mutex.Client) error {
	var m handles.Message
	if err := json.Unmarshal([]byte(os.Args[1]), &m); err != nil {
		return err
	}
	return handles.HandleExport(ctx, locks, m, func(ctx context.Context) error {
		guard, _ := mutex.FromContext(ctx, "export/42")
		_, err := fmt.Println(guard.Token())
		return err
	})
}
