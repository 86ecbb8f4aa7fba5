package main

import (
	"os"
	"slices"
	"testing"
	"unicode/utf16"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"

	"github.com/aaravsoft/leasehold/internal/testkit/freeze"
)

// watchGroup watches the processes that stay has named.
func watchGroup(t *testing.T, pids []int) (supervisor int, alive func() []int) {
	t.Helper()
	for _, pid := range pids {
		openProcess(t, pid)
	}
	return pids[0], func() []int { return slices.DeleteFunc(slices.Clone(pids), isGone) }
}

// openProcess returns a handle until the test ends. Until then no other process gets the pid.
func openProcess(t *testing.T, pid int) windows.Handle {
	t.Helper()
	handle, err := windows.OpenProcess(windows.PROCESS_QUERY_INFORMATION|windows.PROCESS_VM_READ, false, uint32(pid))
	require.NoError(t, err)
	t.Cleanup(func() { windows.CloseHandle(handle) })
	return handle
}

// canAskToStop reports whether Ctrl+Break reaches a command. That needs a console, and Wine does not send it.
func canAskToStop() bool {
	_, noConsole := windows.GetConsoleCP()
	return noConsole == nil && windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() != nil
}

func commandLineOf(t *testing.T, pid int) string {
	var p windows.RTL_USER_PROCESS_PARAMETERS
	handle, at := parametersOf(t, pid)
	at += unsafe.Offsetof(p.CommandLine)
	size := peek[uint16](t, handle, at, 1)[0]
	return peekText(t, handle, at+unsafe.Offsetof(p.CommandLine.Buffer), uintptr(size))
}

func environmentOf(t *testing.T, pid int) string {
	var p windows.RTL_USER_PROCESS_PARAMETERS
	handle, at := parametersOf(t, pid)
	size := peek[uintptr](t, handle, at+unsafe.Offsetof(p.EnvironmentSize), 1)[0]
	return peekText(t, handle, at+unsafe.Offsetof(p.Environment), size)
}

// parametersOf returns where a process keeps its RTL_USER_PROCESS_PARAMETERS.
func parametersOf(t *testing.T, pid int) (windows.Handle, uintptr) {
	handle := openProcess(t, pid)
	var info struct{ _, peb, _, _, _, _ uintptr } // PROCESS_BASIC_INFORMATION, without a pointer that Go would follow
	require.NoError(t, windows.NtQueryInformationProcess(handle, windows.ProcessBasicInformation, unsafe.Pointer(&info), uint32(unsafe.Sizeof(info)), nil))
	return handle, peek[uintptr](t, handle, info.peb+unsafe.Offsetof(windows.PEB{}.ProcessParameters), 1)[0]
}

// peekText follows a pointer in another process to a text of size bytes.
func peekText(t *testing.T, handle windows.Handle, pointer, size uintptr) string {
	return string(utf16.Decode(peek[uint16](t, handle, peek[uintptr](t, handle, pointer, 1)[0], size/2)))
}

// peek reads n numbers from the memory of another process.
func peek[T uint16 | uintptr](t *testing.T, handle windows.Handle, at, n uintptr) []T {
	all := make([]T, n)
	require.NoError(t, windows.ReadProcessMemory(handle, at, (*byte)(unsafe.Pointer(&all[0])), n*unsafe.Sizeof(all[0]), nil))
	return all
}

// TestToolAndSupervisorAreKilled leaves only Windows itself to end the command.
func TestToolAndSupervisorAreKilled(t *testing.T) {
	t.Parallel()
	tl := newWorld(t).start("run", "svc", "--", "stay", "-child", "-deaf").ready()
	require.NoError(t, freeze.Process(tl.cmd.Process.Pid))
	require.NoError(t, must(os.FindProcess(tl.supervisor)).Kill())
	require.NoError(t, tl.cmd.Process.Kill())
	tl.gone()
}
