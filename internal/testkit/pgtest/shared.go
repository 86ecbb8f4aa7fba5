package pgtest

import (
	"fmt"
	"os"
	"sync"
	"testing"
)

// Environment variables.
const (
	dsnVar      = "LEASEHOLD_POSTGRES_DSN"      // a server for tests that do not need a private one
	requiredVar = "LEASEHOLD_POSTGRES_REQUIRED" // if set, tests fail instead of being skipped when no server works
)

// Shared returns the connection string of a server that all tests of the process use.
func Shared(t testing.TB) string {
	t.Helper()
	if dsn := os.Getenv(dsnVar); dsn != "" {
		return dsn
	}
	return needCommon(t).DSN()
}

// need skips or fails the test unless a supported version is installed.
func need(t testing.TB) {
	t.Helper()
	if err := checkInstallation(); err != nil {
		skip(t, err)
	}
}

// needCommon returns the common server. It skips or fails the test if that server does not start.
func needCommon(t testing.TB) *Server {
	t.Helper()
	need(t)
	s, err := common()
	if err != nil {
		skip(t, fmt.Errorf("the installed PostgreSQL cannot start (%s selects another one): %w", binVar, err))
	}
	return s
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
