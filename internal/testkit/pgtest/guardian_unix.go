//go:build unix

package pgtest

import (
	"os/exec"
	"syscall"
)

// removeScript defines a shell function that kills the servers in the given data directories, and deletes the
// directories. It finds a server's processes by their working directory. A killed server cannot free its System V
// shared memory, so the function removes that too.
//
// On macOS, a killed server also leaves System V semaphores behind, whose IDs are recorded nowhere. "postgres --check"
// (since PostgreSQL 15) reclaims them as a restart would, and frees them when it exits. The file postmaster.opts begins
// with the path of postgres.
const removeScript = `working_in() {
	[ -e /proc/self/cwd ] || { lsof -t -a -d cwd "$1"; return; }
	for p in /proc/[0-9]*; do
		if [ "$p/cwd" -ef "$1" ]; then echo "${p#/proc/}"; fi
	done
}
remove() {
	for data in "$@"; do
		for try in 1 2 3 4 5 6 7 8 9; do
			found=$(working_in "$data")
			[ "$found" ] || break
			kill -9 $found
			sleep 0.05
		done
		if [ -e "$data/postmaster.pid" ]; then
			set -- $(sed -n 7p "$data/postmaster.pid")
			ipcrm -m "$2"
			postgres=$(sed 's/ ".*//' "$data/postmaster.opts")
			if [ "$(uname)" = Darwin ]; then "$postgres" --check -D "$data"; fi
		fi
		rm -rf "$data" "$data.log"
	done
}
`

// guardian returns a command that waits for the end of its input, and then removes dir with all its servers.
func guardian(dir string) (*exec.Cmd, error) {
	cmd := exec.Command("sh", "-c", removeScript+`read -r _; remove "$0"/*.data; rm -rf "$0"`, dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd, nil
}

// remove removes a server and its files.
func remove(data string) error {
	return exec.Command("sh", "-c", removeScript+`remove "$0"`, data).Run()
}
