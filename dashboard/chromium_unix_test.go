//go:build unix

package dashboard_test

import (
	"os"
	"os/exec"
)

func passPipes(chromium *exec.Cmd, in, out *os.File) { chromium.ExtraFiles = []*os.File{in, out} }
