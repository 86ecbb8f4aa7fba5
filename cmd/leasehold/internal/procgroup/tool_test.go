//go:build linux

package procgroup_test

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

// toolEnv starts the test binary as a tool: a process with a Group that reads orders from fd 3 and replies on fd 4, one
// JSON object per line. The tests kill it, stop it, and check which processes are left.
const toolEnv = "PROCGROUP_TEST_TOOL"

var streams = [3]*os.File{os.Stdin, os.Stdout, os.Stderr}

func TestMain(m *testing.M) {
	procgroup.Main()
	if os.Getenv(toolEnv) != "" {
		os.Exit(newToolSide().serve())
	}
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(sig) { // under nohup, or with & in a shell; all processes of the tests would inherit this
			signal.Notify(make(chan os.Signal, 1), sig) // child processes do not inherit a handler
		}
	}
	testenv.Reset()
	os.Exit(m.Run())
}

type order struct {
	Do     string         `json:"do"`
	Argv   []string       `json:"argv,omitempty"`
	In     time.Duration  `json:"in,omitempty"` // time to the deadline
	Signal syscall.Signal `json:"signal,omitempty"`
	Count  int            `json:"count,omitempty"`
	Order  *order         `json:"order,omitempty"`
}

type report struct {
	Event  procgroup.Kind      `json:"event,omitempty"` // 0: the reply to an order
	Code   int                 `json:"code,omitempty"`
	Signal syscall.Signal      `json:"signal,omitempty"`
	Err    string              `json:"err,omitempty"`
	At     time.Duration       `json:"at,omitempty"` // boot clock
	Left   []procgroup.Process `json:"left,omitempty"`
	Yes    bool                `json:"yes,omitempty"`
	Counts [2]int              `json:"counts,omitzero"` // children, descriptors
}

type toolSide struct {
	orders  *bufio.Scanner
	mu      sync.Mutex
	reports *json.Encoder
	group   *procgroup.Group
}

func newToolSide() *toolSide {
	unix.CloseOnExec(3)
	unix.CloseOnExec(4)
	return &toolSide{
		orders:  bufio.NewScanner(os.NewFile(3, "orders")),
		reports: json.NewEncoder(os.NewFile(4, "reports")),
	}
}

func (s *toolSide) serve() int {
	for s.orders.Scan() {
		var o order
		if err := json.Unmarshal(s.orders.Bytes(), &o); err != nil {
			return 1
		}
		s.report(s.obey(o))
	}
	return 0
}

func (s *toolSide) report(r report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reports.Encode(r)
}

func (s *toolSide) obey(o order) (r report) {
	var err error
	switch o.Do {
	case "start":
		if s.group, err = procgroup.Start(streams); err == nil {
			go s.forward(s.group)
		}
	case "deadline":
		r.At = procgroup.BootClock() + o.In
		err = s.group.Deadline(r.At)
	case "exec":
		err = s.group.Exec(o.Argv, os.Environ())
	case "signal":
		err = s.group.Signal(o.Signal)
	case "kill":
		s.group.Kill()
	case "end leftovers":
		s.group.EndLeftovers(o.Signal)
	case "disown":
		s.group.Disown()
	case "processes":
		r.Left = s.group.Processes()
	case "in background": // The test has made the order hang, so it ends with the process.
		go s.obey(*o.Order)
	case "mount":
		err = unix.Mount(o.Argv[0], o.Argv[1], "", unix.MS_BIND, "")
	case "close":
		s.group.Close()
	case "in front":
		var front int
		front, err = unix.IoctlGetInt(0, unix.TIOCGPGRP)
		r.Yes = front == unix.Getpgrp()
	case "give":
		err = s.group.GiveTerminal()
	case "take back":
		s.group.TakeTerminal()
	case "hear":
		signal.Notify(make(chan os.Signal, 1), o.Signal)
	case "stop self":
		procgroup.Suspend()
	case "stop job":
		err = procgroup.StopJob(o.Signal)
	case "mute":
		err = mute()
	case "subprocess":
		err = spawn(o.Argv)
	case "cycles":
		err = s.cycles(o)
	case "count":
		r.Counts = counts()
	case "find goroutines":
		err = goleak.Find()
	default:
		err = fmt.Errorf("unknown order %q", o.Do)
	}
	if err != nil {
		r.Err = err.Error()
	}
	if err, ok := errors.AsType[*procgroup.ExecError](err); ok {
		r.Code = err.Code
	}
	return r
}

func (s *toolSide) forward(g *procgroup.Group) {
	for e := range g.Events() {
		r := report{Event: e.Kind, Code: e.Code, Signal: e.Signal, At: procgroup.BootClock()}
		if e.Err != nil {
			r.Err = e.Err.Error()
		}
		s.report(r)
	}
}

// mute closes the CLI's own output, so that the output ends with the command.
func mute() error {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	return cmp.Or(unix.Dup3(int(null.Fd()), 1, 0), unix.Dup3(int(null.Fd()), 2, 0))
}

// spawn runs a child of the CLI outside of the group.
func spawn(argv []string) error {
	child, err := os.StartProcess(argv[0], argv, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return err
	}
	state, err := child.Wait()
	if err == nil && !state.Success() {
		err = errors.New(state.String())
	}
	return err
}

// cycles runs a command many times, each time in a new group.
func (s *toolSide) cycles(o order) error {
	for i := range o.Count {
		g, err := procgroup.Start(streams)
		if err != nil {
			return err
		}
		err = cmp.Or(g.Deadline(procgroup.BootClock()+time.Minute), g.Exec(o.Argv, os.Environ()))
		if err != nil {
			return err
		}
		code := -1
		for e := range g.Events() {
			if e.Kind == procgroup.Exited {
				code = e.Code
			}
		}
		g.Close()
		if code != 0 {
			return fmt.Errorf("run %d: code %d", i, code)
		}
	}
	return nil
}

func counts() [2]int {
	children := 0
	for _, p := range processes() {
		if p.parent == os.Getpid() {
			children++
		}
	}
	descriptors, _ := os.ReadDir("/proc/self/fd")
	return [2]int{children, len(descriptors)}
}
