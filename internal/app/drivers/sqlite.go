package drivers

import (
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"strings"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// SQLite describes SQLite.
var SQLite = &Kind{
	form: "sqlite:PATH",
	open: func(address string, cfg Config) (Store, error) {
		if !reflect.ValueOf(cfg).IsZero() {
			return nil, fmt.Errorf("%w Config: the address is a file, "+
				"but Schema, Table, Replicas, PasswordFile and MaxConns are for servers", store.ErrInvalid)
		}

		path, err := Path(address)
		if err != nil {
			return nil, err
		}
		return sqlite.Open(path)
	},
}

// Path returns the file name in a connection string of the form sqlite:PATH. Its errors match [store.ErrInvalid].
func Path(address string) (string, error) { return pathOn(runtime.GOOS, address) }

// driveInURL matches a Windows path as it is written in a file URL, such as ///C:/locks.db.
var driveInURL = regexp.MustCompile(`^(/|///)[A-Za-z]:[/\\]`)

// pathOn is like Path, but for the given operating system, so that tests can check the rules for Windows anywhere.
func pathOn(goos, address string) (string, error) {
	_, written := cutScheme(address)
	switch {
	case goos == "windows" && driveInURL.MatchString(written):
		written = strings.TrimLeft(written, "/")
	case strings.HasPrefix(written, "//") && !strings.HasPrefix(written, "///"):
		return "", fmt.Errorf("%w path: sqlite:PATH takes a path, not //: "+
			"sqlite:/absolute/path or sqlite:relative/path", store.ErrInvalid)
	}

	path, _, err := dsn.Path(written)
	return path, err
}
