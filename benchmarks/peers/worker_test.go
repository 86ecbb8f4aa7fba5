package peers

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

const (
	roleVar  = "PEERS_ROLE" // makes this binary run as a worker for the named library, or as etcd
	etcdRole = "etcd server"
)

func TestMain(m *testing.M) {
	var err error
	switch role := os.Getenv(roleVar); role {
	case "":
		testenv.Reset()
		os.Exit(m.Run())
	case etcdRole:
		err = runEtcd()
	default:
		err = runWorker(role, os.Getenv("PEERS_URL"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// worker is a process that takes locks. It reads commands from standard input, and reports each event with a timestamp.
type worker struct {
	tb    testing.TB
	cmd   *exec.Cmd
	in    io.Writer
	heard map[string]chan report
}

type report struct {
	at   time.Time
	text string
}

// The events that a worker reports.
const (
	ready    = "ready"
	locked   = "locked"
	ended    = "ended" // the library has canceled the work's context
	unlocked = "unlocked"
	flooded  = "flooded"
	served   = "served"
)

func (p peer) worker(tb testing.TB, s server, address string, ttl time.Duration) *worker {
	self, err := os.Executable()
	require.NoError(tb, err)
	w := &worker{tb: tb, cmd: exec.Command(self), heard: map[string]chan report{}}
	w.cmd.Env = append(os.Environ(), roleVar+"="+p.opener, "PEERS_URL="+s.url(address), "PEERS_TTL="+ttl.String())
	w.cmd.Stderr = os.Stderr
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	w.in, err = w.cmd.StdinPipe()
	require.NoError(tb, err)
	out, err := w.cmd.StdoutPipe()
	require.NoError(tb, err)
	for _, what := range []string{ready, locked, ended, unlocked, flooded, served} {
		w.heard[what] = make(chan report, 1000)
	}
	require.NoError(tb, w.cmd.Start())
	tb.Cleanup(w.kill)
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			what, rest, _ := strings.Cut(lines.Text(), " ")
			at, text, _ := strings.Cut(rest, " ")
			nano, _ := strconv.ParseInt(at, 10, 64)
			w.heard[what] <- report{time.Unix(0, nano), text}
		}
	}()
	w.must(ready)
	return w
}

func (w *worker) kill() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait()
}

func (w *worker) send(format string, args ...any) {
	_, err := fmt.Fprintf(w.in, format+"\n", args...)
	require.NoError(w.tb, err)
}

// hear waits for a report. It returns false if none arrives within limit.
func (w *worker) hear(what string, limit time.Duration) (report, bool) {
	select {
	case r := <-w.heard[what]:
		return r, true
	case <-time.After(limit):
		return report{}, false
	}
}

func (w *worker) must(what string) report {
	w.tb.Helper()
	r, ok := w.hear(what, time.Minute)
	require.True(w.tb, ok, "%s: no %q", w.cmd.Env[len(w.cmd.Env)-3], what)
	return r
}

func (w *worker) lock(name string) time.Time {
	w.tb.Helper()
	w.send("lock %s", name)
	return w.must(locked).at
}

// runWorker is the main function of a worker process.
func runWorker(opener, url string) error {
	say := func(what string, at time.Time, text string) { fmt.Println(what, at.UnixNano(), text) }
	ttl, err := time.ParseDuration(os.Getenv("PEERS_TTL"))
	if err != nil {
		return err
	}
	take, err := openers[opener](url, ttl)
	if err != nil {
		return err
	}
	// Like a real service, the worker retries while its server is unavailable.
	insist := func(name string) (context.Context, func() error) {
		for {
			work, unlock, err := take(context.Background(), name)
			if err == nil {
				return work, unlock
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	_, unlock := insist("warm-up " + strconv.Itoa(os.Getpid()))
	for unlock() != nil { // the first connections to a server can be slow
		_, unlock = insist("warm-up " + strconv.Itoa(os.Getpid()))
	}
	say(ready, time.Now(), "")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch words[0] {
		case "lock":
			var work context.Context
			work, unlock = insist(words[1])
			say(locked, time.Now(), "")
			context.AfterFunc(work, func() { say(ended, time.Now(), "") })
		case "unlock":
			began := time.Now()
			err := unlock()
			say(unlocked, began, fmt.Sprint(err))
		case "flood":
			say(flooded, time.Now(), flood(take, words[1]))
		case "serve":
			waits, err := serveArrivals(take, words[1])
			if err != nil {
				return err
			}
			say(served, time.Now(), waits)
		}
	}
	return nil
}
