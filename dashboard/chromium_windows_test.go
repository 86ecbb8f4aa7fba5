package dashboard_test

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

func passPipes(chromium *exec.Cmd, in, out *os.File) {
	chromium.Args = append(chromium.Args, fmt.Sprintf("--remote-debugging-io-pipes=%d,%d", in.Fd(), out.Fd()))
	chromium.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(in.Fd()), syscall.Handle(out.Fd())}}
}
