package mysqltest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyOldVersionsAreRejected(t *testing.T) {
	banner := func(version string) string { return "/usr/sbin/mysqld  Ver " + version + " for Linux on x86_64\n" }
	for _, version := range []string{"5.7.20", "8.0.29", "10.6.18-MariaDB-0ubuntu0.22.04.1"} {
		assert.ErrorContains(t, checkVersion(banner(version)), "too old", version)
	}
	for _, version := range []string{"8.0.30", "8.4.0", "9.7.4-1", "10.11.2-MariaDB", "11.8.9-MariaDB", "unknown"} {
		assert.NoError(t, checkVersion(banner(version)))
	}
}
