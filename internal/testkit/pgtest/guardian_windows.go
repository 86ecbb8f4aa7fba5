package pgtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// guardian returns a command that waits for the end of its input, and then removes dir. Windows itself kills the servers,
// but their files stay open for a moment. cmd has no sleep; two pings take a second.
func guardian(dir string) *exec.Cmd {
	const line = `cmd /d /c set /p line= & for /l %%i in (1,1,60) do if exist %[1]s (ping -n 2 127.0.0.1 & rmdir /s /q %[1]s)`
	cmd := exec.Command("cmd")
	cmd.Dir = filepath.Dir(dir) // so the line needs no quotes
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: fmt.Sprintf(line, filepath.Base(dir)), CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
	return cmd
}

// remove removes the files of a stopped server. The guardian removes those that are still open, in a virus scanner for
// example.
func remove(data string) error {
	_ = os.RemoveAll(data)
	return nil
}
