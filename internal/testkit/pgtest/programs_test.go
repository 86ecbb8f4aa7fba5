package pgtest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyOldVersionsAreRejected(t *testing.T) {
	for _, version := range []string{"9.6.24", "12.3"} {
		assert.ErrorContains(t, checkVersion("postgres (PostgreSQL) "+version), "too old", version)
	}
	for _, version := range []string{"13.0", "15.8 (Debian 15.8-0+deb12u1)", "19rc1", "unknown"} {
		assert.NoError(t, checkVersion("postgres (PostgreSQL) "+version))
	}
}
