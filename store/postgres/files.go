package postgres

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/aaravsoft/leasehold/internal/database/secret"
)

// namedFile returns the file that a parameter such as sslkey, or its environment variable, names. It returns "" if neither
// is set.
func (a *address) namedFile(key string) string {
	return cmp.Or(a.param(key), os.Getenv("PG"+strings.ToUpper(key)))
}

// serviceFile returns the file in which the driver looks for a service.
func (a *address) serviceFile() string {
	const name = ".pg_service.conf"
	if named := a.namedFile("servicefile"); named != "" {
		return named
	}

	if runtime.GOOS == "windows" {
		preferred := filepath.Join(os.Getenv("APPDATA"), "postgresql", name)
		if _, err := os.Stat(preferred); err == nil {
			return preferred
		}
	}
	home, _ := os.UserHomeDir()
	return filepath.Join(home, name)
}

// adviceOnEncoding returns advice if a file that the driver reads has a byte order mark, and otherwise "". The driver's
// errors do not name that cause.
func (a *address) adviceOnEncoding() string {
	home, _ := os.UserHomeDir()
	certificates := filepath.Join(home, ".postgresql")
	if runtime.GOOS == "windows" {
		certificates = filepath.Join(os.Getenv("APPDATA"), "postgresql")
	}

	var files []string
	add := func(key, byDefault string) { files = append(files, cmp.Or(a.namedFile(key), byDefault)) }
	if a.usesService() {
		files = append(files, a.serviceFile())
	}
	if a.authorityFile() == "" { // otherwise the driver gets a copy without a mark
		add("sslrootcert", filepath.Join(certificates, "root.crt"))
	}
	add("sslcert", filepath.Join(certificates, "postgresql.crt"))
	add("sslkey", filepath.Join(certificates, "postgresql.key"))

	for _, file := range files {
		if secret.HasByteOrderMark(file) {
			return fmt.Sprintf("; the file %q has a byte order mark: save it as UTF-8 without one", file)
		}
	}
	return ""
}
