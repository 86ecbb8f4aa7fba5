package chaos

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	kernel32       = windows.NewLazySystemDLL("kernel32.dll")
	queryCounter   = kernel32.NewProc("QueryPerformanceCounter")
	queryFrequency = kernel32.NewProc("QueryPerformanceFrequency")
)

// sinceBoot reads a clock that all processes of a machine share. The usual one steps by up to 16 ms, which is too coarse
// to order events.
func sinceBoot() time.Duration {
	var ticks, perSecond int64
	_, _, _ = queryFrequency.Call(uintptr(unsafe.Pointer(&perSecond)))
	_, _, _ = queryCounter.Call(uintptr(unsafe.Pointer(&ticks)))
	return time.Duration(ticks/perSecond*1e9 + ticks%perSecond*1e9/perSecond)
}

// lockFile keeps others out until the file is closed.
func lockFile(f *os.File) error {
	return windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, new(windows.Overlapped))
}
