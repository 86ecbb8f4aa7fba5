package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// addSystemCommands adds the programs of Unix that the tests use, as far as they use them.
func addSystemCommands(all map[string]func()) {
	if os.Getenv("TZ") == "UTC" { // Go ignores that variable on Windows
		time.Local = time.UTC
	}
	args := os.Args[1:]
	all["report"] = reportJob
	all["true"] = func() {}
	all["cat"] = func() { must(io.Copy(os.Stdout, os.Stdin)) }
	all["touch"] = func() { appendTo(args[0]) }
	all["echo"] = func() { fmt.Println(strings.Join(args, " ")) }
	all["printenv"] = func() { fmt.Println(os.Getenv(args[0])) }
	all["printf"] = func() {
		for _, arg := range args[1:] {
			fmt.Printf(args[0], arg)
		}
	}
	// In the process that runs the scripts, the name env would replace their own command. Names of files ignore case.
	env := "ENV"
	if strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe") == "env" {
		env = "env"
	}
	all[env] = func() { // env [-u NAME COMMAND…]
		if len(args) == 0 {
			fmt.Println(strings.Join(os.Environ(), "\n"))
			return
		}
		must(args, os.Unsetenv(args[1]))
		cmd := exec.Command(args[2], args[3:]...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		_ = cmd.Run()
		os.Exit(cmd.ProcessState.ExitCode())
	}
}

func shell(line string) *exec.Cmd {
	cmd := exec.Command("cmd")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /d /s /c "` + line + `"`}
	return cmd
}

func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
}

func isGone(pid int) bool {
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return errors.Is(err, windows.ERROR_INVALID_PARAMETER)
	}
	defer windows.CloseHandle(process)
	var code uint32
	return windows.GetExitCodeProcess(process, &code) == nil && code != uint32(windows.STATUS_PENDING)
}
