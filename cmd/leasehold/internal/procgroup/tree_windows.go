package procgroup

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// killedCode is the exit code of killed processes. It is an NTSTATUS from the range that Windows leaves to programs.
const killedCode = 0xE0000009

// tree is a Job Object. No process can leave it, and Windows kills all its processes when the last handle to it is
// closed. The CLI has one handle, and the supervisor has one.
type tree struct {
	job        windows.Handle
	supervisor int          // the supervisor's PID, which is also the command's console process group
	command    atomic.Int64 // the command's PID, or 0 before it has started
	child      *os.Process  // the supervisor if this is the CLI, and the command if this is the supervisor
}

// startSupervisor creates the Job Object and starts the supervisor, which receives the handles of the pipes followed by
// the handle of the job.
func startSupervisor(streams [3]*os.File, ends [pipes]*os.File) (*tree, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, err
	}

	job, err := newJob()
	if err != nil {
		return nil, fmt.Errorf("create a Job Object: %w", err)
	}
	// Go passes only the listed handles to a child. So the command gets neither the job nor a pipe, and cannot keep them
	// open.
	handles := []uintptr{ends[feedPipe].Fd(), ends[orderPipe].Fd(), ends[reportPipe].Fd(), uintptr(job)}
	sys := &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	for _, handle := range handles {
		sys.AdditionalInheritedHandles = append(sys.AdditionalInheritedHandles, syscall.Handle(handle))
	}

	supervisor, err := os.StartProcess(path, supervisorArgs(handles), &os.ProcAttr{
		Env:   []string{"SystemRoot=" + os.Getenv("SystemRoot")},
		Files: streams[:],
		Sys:   sys,
	})
	if err != nil {
		_ = windows.CloseHandle(job)
		return nil, err
	}
	return &tree{job: job, supervisor: supervisor.Pid, child: supervisor}, nil
}

func newJob() (windows.Handle, error) {
	inheritable := windows.SecurityAttributes{InheritHandle: 1}
	inheritable.Length = uint32(unsafe.Sizeof(inheritable))
	job, err := windows.CreateJobObject(&inheritable, nil)
	if err != nil {
		return 0, err
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	ok, _, err := setJobInformation.Call(uintptr(job), windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), unsafe.Sizeof(limits))
	if ok == 0 {
		_ = windows.CloseHandle(job)
		return 0, err
	}
	return job, nil
}

// These functions are called directly. Package x/sys lacks the last one, and its wrappers for the other two take a
// pointer as a uintptr, which becomes invalid if the stack moves.
var (
	kernel32              = windows.NewLazySystemDLL("kernel32.dll")
	setJobInformation     = kernel32.NewProc("SetInformationJobObject")
	queryJobInformation   = kernel32.NewProc("QueryInformationJobObject")
	setConsoleCtrlHandler = kernel32.NewProc("SetConsoleCtrlHandler")
)

// processes returns the processes of the job, up to 1,024 of them.
func (t *tree) processes() (found []Process) {
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		_      uint32
		listed uint32
		pids   [1024]uintptr
	}
	_, _, _ = queryJobInformation.Call(uintptr(t.job), windows.JobObjectBasicProcessIdList,
		uintptr(unsafe.Pointer(&list)), unsafe.Sizeof(list), 0)
	for _, pid := range list.pids[:list.listed] {
		if int(pid) != t.supervisor {
			found = append(found, Process{PID: int(pid), Name: programName(uint32(pid))})
		}
	}
	return found
}

func programName(pid uint32) string {
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if err != nil {
		return "?"
	}
	defer func() { _ = windows.CloseHandle(process) }()
	var path [windows.MAX_PATH]uint16
	if windows.QueryFullProcessImageName(process, 0, &path[0], new(uint32(len(path)))) != nil {
		return "?"
	}
	return filepath.Base(windows.UTF16ToString(path[:]))
}

// hasAtMost reports whether the job is known to have no more than n living processes, with the supervisor.
func (t *tree) hasAtMost(n uint32) bool {
	var accounting struct { // JOBOBJECT_BASIC_ACCOUNTING_INFORMATION
		_      [4]int64
		_      [2]uint32
		active uint32
		_      uint32
	}
	ok, _, _ := queryJobInformation.Call(uintptr(t.job), windows.JobObjectBasicAccountingInformation,
		uintptr(unsafe.Pointer(&accounting)), unsafe.Sizeof(accounting), 0)
	return ok != 0 && accounting.active <= n
}

// signal sends Ctrl+Break for SIGTERM. It reaches the processes that share the CLI's console. SIGINT needs no
// forwarding: the console has sent Ctrl+C to all of them.
func (t *tree) signal(sig syscall.Signal) error {
	if sig != syscall.SIGTERM {
		return nil
	}
	return windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, uint32(t.supervisor))
}

// endLeftovers signals all processes, because no process can leave a Job Object to become a daemon.
func (t *tree) endLeftovers(sig syscall.Signal) {
	if sig == syscall.SIGKILL {
		t.kill()
		return
	}
	_ = t.signal(sig)
}

// kill kills all processes, and the supervisor with them.
func (t *tree) kill() { _ = windows.TerminateJobObject(t.job, killedCode) }

// haltKnown does nothing, because kill needs no listing.
func (*tree) haltKnown() {}

func (t *tree) killSupervisor() { _ = t.child.Kill() }

// killAbandoned kills the processes of a dead supervisor, and returns when they are dead.
func (t *tree) killAbandoned() {
	poll(func() bool {
		t.kill()
		return t.hasAtMost(0)
	})
}

func (t *tree) close() {
	t.killSupervisor()
	_, _ = t.child.Wait()
	_ = windows.CloseHandle(t.job)
}

// becomeSupervisor prepares this process for its role. This function and the ones below it run in the supervisor.
func becomeSupervisor(handles []uintptr) (*tree, error) {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM) // the command's signals reach this process too
	// A new process group ignores Ctrl+C, and the command would inherit that.
	_, _, _ = setConsoleCtrlHandler.Call(0, 0)
	t := &tree{job: windows.Handle(handles[len(handles)-1]), supervisor: os.Getpid()}
	if err := windows.AssignProcessToJobObject(t.job, windows.CurrentProcess()); err != nil {
		return nil, fmt.Errorf("join the Job Object: %w", err)
	}
	return t, nil
}

func (t *tree) start(c command) (err error) {
	t.child, err = os.StartProcess(c.Path, nil, &os.ProcAttr{
		Env:   c.Env,
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   &syscall.SysProcAttr{CmdLine: c.Line},
	})
	if err != nil {
		return err
	}
	t.command.Store(int64(t.child.Pid))
	// On a busy machine the supervisor must run before the command.
	_ = windows.SetPriorityClass(windows.CurrentProcess(), windows.HIGH_PRIORITY_CLASS)
	return nil
}

// wait reports the end of the command, and returns when no other process is left.
func (t *tree) wait(report func(Event)) {
	if state, err := t.child.Wait(); err == nil && uint32(state.ExitCode()) != killedCode {
		report(Event{Kind: Exited, Code: state.ExitCode()})
	}
	poll(func() bool { return t.hasAtMost(1) })
}
