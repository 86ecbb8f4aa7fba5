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

// usualFolders are where Debian, Red Hat and Homebrew install the programs.
var usualFolders = []string{"/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin", "/opt/homebrew/opt/postgresql@*/bin", "/usr/local/opt/postgresql@*/bin"}

// account returns the user for the server. That is this user, except for root: PostgreSQL refuses to run as root.
var account = sync.OnceValues(func() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil //nolint:nilnil // nil means this user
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

// attributes let a program run as the server's user, where Ctrl-C in the terminal does not stop it.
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
