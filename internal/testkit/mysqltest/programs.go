package mysqltest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Environment variables.
const (
	binVar      = "LEASEHOLD_MYSQL_BIN"      // the directory of the server's programs
	requiredVar = "LEASEHOLD_MYSQL_REQUIRED" // if set, tests fail instead of being skipped when no server works
)

var errNoServer = errors.New("no MariaDB or MySQL server is installed (apt-get install mariadb-server), or " + binVar + " must name the directory of its programs")

// find returns the path of a program, or "".
func find(program string) string {
	directories := []string{os.Getenv(binVar)}
	if directories[0] == "" {
		directories = append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin")
	}
	for _, dir := range directories {
		if path, err := exec.LookPath(filepath.Join(dir, program)); err == nil && runtime.GOOS != "windows" {
			return path
		}
	}
	return ""
}

// MariaDB reports whether the servers are MariaDB, and not MySQL.
func MariaDB() bool { return find("mariadbd") != "" }

// either returns its first argument if the servers are MariaDB, and its second if they are MySQL.
func either[T any](mariaDB, mySQL T) T {
	if MariaDB() {
		return mariaDB
	}
	return mySQL
}

func daemon() string { return find(either("mariadbd", "mysqld")) }

// need skips or fails the test unless a suitable version is installed.
func need(t testing.TB) {
	t.Helper()
	if err := checkInstallation(); err != nil {
		skip(t, err)
	}
}

// skip skips a test that cannot have a server, or fails it if a server is required.
func skip(t testing.TB, err error) {
	t.Helper()
	if os.Getenv(requiredVar) != "" {
		t.Fatal(err)
	}
	t.Skip(err)
}

// checkInstallation returns an error unless a suitable version is installed.
var checkInstallation = sync.OnceValue(func() error {
	lacksInstaller := MariaDB() && find("mariadb-install-db") == ""
	if daemon() == "" || lacksInstaller {
		return errNoServer
	}
	banner, err := exec.Command(daemon(), "--no-defaults", "--version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s cannot start (%s selects another one): %w\n%s", daemon(), binVar, err, banner)
	}
	return checkVersion(string(banner))
})

// checkVersion returns an error if the output of "mysqld --version" shows a version that is too old. A server with an
// unknown banner is given a try.
func checkVersion(banner string) error {
	oldest := []int{8, 0, 30} // The store needs only 8.0, but this package sets innodb_redo_log_capacity.
	if strings.Contains(banner, "-MariaDB") {
		oldest = []int{10, 11, 0}
	}

	_, text, _ := strings.Cut(banner, " Ver ")
	version := make([]int, 3)
	_, err := fmt.Sscanf(text, "%d.%d.%d", &version[0], &version[1], &version[2])
	if err == nil && slices.Compare(version, oldest) < 0 {
		return fmt.Errorf("%s is too old for the tests: set %s to the programs of version %d.%d.%d or later",
			strings.TrimSpace(banner), binVar, oldest[0], oldest[1], oldest[2])
	}
	return nil
}

// options returns the options that both the installation and the running server need. They keep a server small and
// fast, and make it ignore this machine's option files.
func options(data, user string) []string {
	list := []string{"--no-defaults", "--datadir=" + data, "--innodb-buffer-pool-size=64M", "--skip-name-resolve", "--innodb-use-native-aio=0"}
	if os.Getuid() == 0 {
		list = append(list, "--user="+cmp.Or(user, "root"))
	}
	list = append(list, "--innodb-flush-method=nosync", "--innodb-file-per-table=0")
	if MariaDB() {
		return append(list, "--innodb-log-file-size=16M", "--debug-no-sync")
	}
	// MySQL does not start if the default directory for secure_file_priv is missing, as with Debian's mysql-server-core.
	return append(list, "--innodb-redo-log-capacity=32M", "--secure-file-priv=NULL")
}

// lifeline is the guardian's standard input. The operating system closes it when this process ends, which wakes the
// guardian. The variable keeps the garbage collector from closing it earlier.
var lifeline io.WriteCloser //nolint:unused // only keeps the pipe open

// home returns the directory for all servers of this process. It also starts the guardian, which is a shell that waits
// until this process has ended for any reason, and then removes the servers and files that are left.
var home = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "leasehold-mysql-")
	if err != nil {
		return "", err
	}
	guardian := exec.Command("sh", "-c", `trap '' INT TERM HUP; read -r _; kill -9 $(cat "$0"/*.pid); rm -rf "$0" || { sleep 1; rm -rf "$0"; }`, dir)
	if lifeline, err = guardian.StdinPipe(); err != nil { // nothing is written to it
		return "", err
	}
	return dir, guardian.Start()
})

// template returns a data directory that has never been used. Copying it is much faster than another installation.
var template = sync.OnceValues(func() (string, error) {
	dir, err := home()
	if err != nil {
		return "", err
	}
	data := filepath.Join(dir, "template")

	// A server that starts deletes the temporary tables in its tmpdir, which would crash another process's installation.
	args := append(options(data, ""), "--tmpdir="+dir)
	install := exec.Command(daemon(), append(args, "--initialize-insecure")...)
	if MariaDB() {
		install = exec.Command(find("mariadb-install-db"), append(args, "--auth-root-authentication-method=normal", "--skip-test-db")...)
	}
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", install.Path, err, out)
	}
	return data, os.RemoveAll(filepath.Join(data, "auto.cnf")) // it has MySQL's server UUID, which must differ between the copies
})
