//go:build linux || darwin

package procgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
)

// command has the arguments of execve.
type command struct {
	Path string
	Args []string
	Env  []string
}

// findCommand finds the file that execvp would execute. Whether it may be executed is for the kernel to decide.
func findCommand(argv, env []string) (command, error) {
	name := argv[0]
	path := name
	missing := error(unix.ENOENT)
	if name != "" && !strings.Contains(name, "/") {
		path = search(name, env)
		missing = errors.New("not found in PATH")
	}
	if exists(path) {
		return command{Path: path, Args: argv, Env: env}, nil
	}
	if here, err := os.Stat(name); err == nil && !here.IsDir() {
		missing = fmt.Errorf("%w; for the one in this directory, write ./%s", missing, name)
	} else if strings.ContainsAny(name, " \t\n;|&<>") {
		missing = fmt.Errorf("%w; for a shell command, write -- sh -c 'COMMAND'", missing)
	}
	return command{}, &ExecError{Name: cmp.Or(name, `""`), Code: CodeNotFound, Err: missing}
}

// search returns the first executable file of that name in the PATH, or else the first that exists, or "".
func search(name string, env []string) (found string) {
	dirs, set := environ.List(env).Lookup("PATH")
	if !set {
		dirs = "/bin:/usr/bin"
	}
	for _, dir := range filepath.SplitList(dirs) {
		path := filepath.Join(dir, name) // An empty entry means the current directory.
		// Access lets the kernel decide. Before Linux 5.8, Faccessat with AT_EACCESS is only emulated, and ignores
		// access control lists.
		if unix.Access(path, unix.X_OK) == nil && !isDirectory(path) {
			return path
		}
		if found == "" && exists(path) {
			found = path
		}
	}
	return found
}

// exists reports whether a file exists. It also returns true if this user is not allowed to find out.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR)
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// explain says why the kernel did not execute a file that exists.
func (c command) explain(errno syscall.Errno) error {
	if isDirectory(c.Path) {
		return unix.EISDIR
	}
	if errno != unix.ENOEXEC && errno != unix.ENOENT {
		return errno
	}

	line := firstLine(c.Path)
	rest, script := strings.CutPrefix(line, "#!")
	interpreter, _, _ := strings.Cut(strings.TrimLeft(rest, " \t"), " ")
	switch {
	case script && strings.HasSuffix(interpreter, "\r"):
		return fmt.Errorf("its interpreter %q: %w; save the script with Unix line ends", interpreter, errno)
	case script:
		return fmt.Errorf("its interpreter %q: %w", interpreter, errno)
	case strings.HasPrefix(line, "\ufeff"), strings.HasPrefix(line, "\xff\xfe"):
		return fmt.Errorf("%w; save the script as UTF-8 without a byte order mark", errno)
	case errno == unix.ENOENT:
		return fmt.Errorf("its loader: %w (a program for another system?)", errno)
	}
	return fmt.Errorf("%w (a script without a #! line?)", errno)
}

// firstLine returns as much of a file's first line as the kernel reads, or "".
func firstLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 256))
	line, _, _ := strings.Cut(string(head), "\n")
	return line
}
