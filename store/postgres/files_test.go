package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorNamesAFileWithAByteOrderMark(t *testing.T) {
	for _, variable := range []string{"PGSERVICEFILE", "PGSSLROOTCERT", "PGSSLCERT", "PGSSLKEY"} {
		for encoding, text := range map[string]string{"UTF-8": "\ufeff[orders]\n", "UTF-16": "\xff\xfe[\x00o\x00]\x00"} {
			t.Run(variable+" in "+encoding, func(t *testing.T) {
				ownEnvironment(t)
				save := func(name, text string) string {
					file := filepath.Join(t.TempDir(), name)
					require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
					return file
				}
				t.Setenv("PGSERVICE", "orders")
				t.Setenv("PGSERVICEFILE", save("service", "[orders]\nuser=app\n"))
				t.Setenv("PGSSLCERT", save("certificate", "not a certificate"))
				t.Setenv("PGSSLKEY", save("key", "not a key"))

				_, err := parseAddress("postgres://db/orders?sslmode=verify-full", Config{})
				require.Error(t, err)
				require.NotContains(t, err.Error(), "byte order mark")

				t.Setenv(variable, save("marked", text))
				_, err = parseAddress("postgres://db/orders?sslmode=verify-full", Config{})
				require.ErrorContains(t, err, `marked" has a byte order mark`)
			})
		}
	}
}

func TestDefaultServiceFileIsBlamedOnlyIfItIsUsed(t *testing.T) {
	ownEnvironment(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	require.NoError(t, os.WriteFile(filepath.Join(home, ".pg_service.conf"), []byte("\ufeff[orders]\nuser=app\n"), 0o600))

	_, err := parseAddress("service=orders", Config{})
	require.ErrorContains(t, err, "byte order mark")

	_, err = parseAddress("host=db sslmode=sometimes", Config{})
	require.Error(t, err)
	require.NotContains(t, err.Error(), "byte order mark")
}
