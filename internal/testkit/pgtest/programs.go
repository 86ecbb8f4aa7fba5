package pgtest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// binVar is an environment variable with the directory of the server's programs.
const binVar = "LEASEHOLD_POSTGRES_BIN"

var errNoPostgres = errors.New("no PostgreSQL server is installed (apt-get install postgresql), or " + binVar + " must name the directory of its programs")

// programs returns the directory that contains initdb, postgres and the other programs.
func programs() (string, error) {
	directories := []string{os.Getenv(binVar)}
	if directories[0] == "" {
		if path, err := exec.LookPath("postgres"); err == nil {
			if target, err := filepath.EvalSymlinks(path); err == nil {
				path = target
			}
			directories = append(directories, filepath.Dir(path))
		}
		if out, err := exec.Command("pg_config", "--bindir").Output(); err == nil {
			directories = append(directories, strings.TrimSpace(string(out)))
		}
		for _, pattern := range usualDirectories {
			found, _ := filepath.Glob(pattern)
			slices.SortFunc(found, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(b, a)) }) // the newest first
			directories = append(directories, found...)
		}
	}
	for _, dir := range directories {
		if _, err := exec.LookPath(filepath.Join(dir, "initdb")); dir != "" && err == nil {
			return dir, nil
		}
	}
	return "", errNoPostgres
}

// checkInstallation returns an error unless a supported version is installed.
var checkInstallation = sync.OnceValue(func() error {
	cmd, err := command("postgres", "--version")
	if err != nil {
		return err
	}
	banner, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s cannot start (%s selects another one): %w\n%s", cmd.Path, binVar, err, banner)
	}
	return checkVersion(string(banner))
})

// checkVersion returns an error if the output of "postgres --version" shows a version that is too old. A server with
// an unknown banner is given a try.
func checkVersion(banner string) error {
	const oldest = 13

	var major int
	_, err := fmt.Sscanf(banner, "postgres (PostgreSQL) %d", &major)
	if err == nil && major < oldest {
		return fmt.Errorf("PostgreSQL %d is too old: set %s to the programs of version %d or later", major, binVar, oldest)
	}
	return nil
}

// command returns a command that runs as the server's user. program is one of the server's programs, or an absolute
// path.
func command(program string, args ...string) (*exec.Cmd, error) {
	dir, err := programs()
	if err != nil {
		return nil, err
	}
	if !filepath.IsAbs(program) {
		program = filepath.Join(dir, program)
	}
	cmd := exec.Command(program, args...)
	cmd.Dir = os.TempDir()                                                                               // that user may not be allowed to use the current directory
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PG") }) // settings for other servers
	cmd.Env = append(cmd.Env, "PATH="+dir+string(filepath.ListSeparator)+os.Getenv("PATH"), "LC_ALL=C", "PGCONNECT_TIMEOUT=10")
	cmd.SysProcAttr, err = attributes()
	return cmd, err
}

// run runs one of the programs. An error includes its output.
func run(program string, args ...string) error { return runIn(os.TempDir(), program, args...) }

// runIn is like run, for a program that leaves files in its working directory.
func runIn(dir, program string, args ...string) error {
	cmd, err := command(program, args...)
	if err != nil {
		return err
	}
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}
