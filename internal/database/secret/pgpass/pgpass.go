// Package pgpass looks up passwords in a .pgpass file where pgx cannot: in a file that has a byte order mark or is in
// UTF-16, and under the directory of a Unix socket.
package pgpass

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/aaravsoft/leasehold/internal/database/secret"
)

// Path returns the password file that the driver uses. passfile is the value of that connection parameter, or "".
func Path(passfile string) string { return cmp.Or(passfile, os.Getenv("PGPASSFILE"), defaultPath()) }

func defaultPath() string {
	if dir, err := os.UserConfigDir(); err == nil && runtime.GOOS == "windows" {
		return filepath.Join(dir, "postgresql", "pgpass.conf")
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, ".pgpass")
	}
	return ""
}

// IsExposed reports whether other users have access to the file. psql ignores such a file, but pgx reads it.
func IsExposed(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows"
}

// Password returns the password that the driver has already found for a connection. If there is none, it returns the
// matching entry of the file, or "".
func Password(ctx context.Context, path string, c *pgconn.Config) string {
	if c.Password != "" {
		return c.Password
	}

	text, err := secret.Read(ctx, path)
	if err != nil {
		return ""
	}
	entries, err := pgpassfile.ParsePassfile(strings.NewReader(text))
	if err != nil {
		return ""
	}

	find := func(host string) string {
		return entries.FindPassword(host, strconv.Itoa(int(c.Port)), c.Database, c.User)
	}
	if network, _ := pgconn.NetworkAddress(c.Host, c.Port); network == "unix" {
		// pgx looks only under localhost, whereas psql also looks under the directory of the socket.
		return cmp.Or(find("localhost"), find(c.Host))
	}
	return find(c.Host)
}
