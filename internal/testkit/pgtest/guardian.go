package pgtest

import (
	"io"
	"os"
	"sync"
)

// lifeline is a pipe to the guardian. The variable keeps it open until the process ends.
var lifeline io.WriteCloser //nolint:unused // only keeps the pipe open

// home returns the folder for all servers of this process. A shell, the guardian, waits until this process has ended in
// any way, and removes what is left.
var home = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "leasehold-postgres-")
	if err != nil {
		return "", err
	}
	if err := giveToServer(dir); err != nil {
		return "", err
	}
	shell, err := guardian(dir)
	if err != nil {
		return "", err
	}
	if lifeline, err = shell.StdinPipe(); err != nil { // nothing is written to it
		return "", err
	}
	return dir, shell.Start()
})
