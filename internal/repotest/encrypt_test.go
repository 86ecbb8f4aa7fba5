package repotest

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// sqlServerString matches a connection string that a reader could paste, in a URL or in the format of ADO.NET or ODBC.
var sqlServerString = regexp.MustCompile("(?m)sqlserver://[^\\s`'\"]*\\?[^\\s`'\"]+|(^|`)(odbc:server|Server)=[^\n`]*;[^\n`]+")

// The application's own pool gets the same string, and keeps the driver's default, which accepts any certificate.
func TestPrintedStringsForSQLServerSetEncrypt(t *testing.T) {
	files := pages(t)
	for _, p := range packages(t) {
		entries, err := os.ReadDir(path.Join(root, p.name()))
		assert.NoError(t, err)
		for _, entry := range entries {
			if strings.HasSuffix(entry.Name(), ".go") && !strings.HasSuffix(entry.Name(), "_test.go") {
				files = append(files, path.Join(p.name(), entry.Name()))
			}
		}
	}

	found := 0
	for _, file := range files {
		for _, text := range sqlServerString.FindAllString(read(t, file), -1) {
			found++
			assert.Contains(t, strings.ToLower(text), "encrypt=", file)
		}
	}
	assert.Greater(t, found, 10, "the pattern must find the samples")
}
