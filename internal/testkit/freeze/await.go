package freeze

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Await waits until [Process] has taken effect. On Linux, the signal first has to reach one thread, and until then the
// others keep running, so a node of a cluster could still acknowledge a commit. Without /proc, Await returns at once.
func Await(pid int) error {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		if !slices.ContainsFunc(threads, canRun) {
			return err
		}
	}
	return fmt.Errorf("process %d has not stopped within a minute", pid)
}

// canRun reports whether the thread with this stat file has neither stopped nor ended.
func canRun(file string) bool {
	stat, err := os.ReadFile(file)
	return err == nil && !bytes.Contains(stat, []byte(") T ")) && !bytes.Contains(stat, []byte(") Z "))
}
