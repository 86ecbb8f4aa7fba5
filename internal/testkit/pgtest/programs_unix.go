//go:build unix

package pgtest

import (
	"errors"
	"os"
	"os/user"
	"strconv"
	"sync"
	"syscall"
)

// usualDirectories are where Debian, Red Hat and Homebrew install the programs.
var usualDirectories = []string{"/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin", "/opt/homebrew/opt/postgresql@*/bin", "/usr/local/opt/postgresql@*/bin"}

// account returns the user as whom the server runs, or nil for the current user. Only root needs another one, because
// PostgreSQL refuses to run as root.
var account = sync.OnceValues(func() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil // nil means this user
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
		if err := errors.Join(err, err2); err != nil {
			return nil, err
		}
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
	}
	return nil, errors.New("PostgreSQL refuses to run as root, and there is no user postgres or nobody")
})

// attributes make a program run as the server's user, and in a session of its own, so that Ctrl-C in the terminal does
// not stop it.
func attributes() (*syscall.SysProcAttr, error) {
	as, err := account()
	return &syscall.SysProcAttr{Credential: as, Setsid: true}, err
}

// giveToServer makes the server's user the owner of a file.
func giveToServer(path string) error {
	as, err := account()
	if as == nil {
		return err
	}
	return os.Chown(path, int(as.Uid), int(as.Gid))
}
