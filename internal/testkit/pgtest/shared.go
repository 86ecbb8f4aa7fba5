package pgtest

import (
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Environment variables.
const (
	dsnVar      = "LEASEHOLD_POSTGRES_DSN"      // a server for tests that do not need a private one
	requiredVar = "LEASEHOLD_POSTGRES_REQUIRED" // if set, tests fail instead of being skipped when there is no PostgreSQL
)

// Shared returns the connection string of a server that all tests of the process use.
func Shared(t testing.TB) string {
	t.Helper()
	if dsn := os.Getenv(dsnVar); dsn != "" {
		return dsn
	}
	need(t)
	s, err := common()
	require.NoError(t, err)
	return s.DSN()
}

// common is a server that is started once, and ends with the process.
var common = sync.OnceValues(func() (*Server, error) { return create(nil) })

// skip skips a test that cannot have a server, or fails it if PostgreSQL is required.
func skip(t testing.TB, err error) {
	t.Helper()
	if os.Getenv(requiredVar) != "" {
		t.Fatal(err)
	}
	t.Skip(err)
}
