package drivers

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPgpassThatOthersCanReadGetsAWarning(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no modes")
	}
	t.Chdir(t.TempDir())
	t.Setenv("PGPASSWORD", "")
	require.NoError(t, os.WriteFile("passwords", []byte("*:*:*:app:S3cret\n"), 0o600))
	advice := func(login string) string {
		st, err := Open("postgres://"+login+"@db/orders?passfile=passwords", Config{})
		require.NoError(t, err)
		defer st.Close()
		return st.Advice()
	}
	assert.Empty(t, advice("app"))
	require.NoError(t, os.Chmod("passwords", 0o644))
	assert.Contains(t, advice("app"), "0600")
	assert.Empty(t, advice("app:own"), "the file is not used")
}

func TestReaderAcceptsAStandbyOnlyIfItIsTheOnlyHost(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("services", []byte("[one]\nhost=a\n[two]\nhost=a,b\n"), 0o600))
	t.Setenv("PGSERVICEFILE", "services")
	t.Setenv("PGHOST", "a,b")
	for address, want := range map[string]bool{
		"postgres://a/orders":            true,
		"postgres:///orders?service=one": true,
		"postgres://a:1,a:2/orders":      false,
		"postgres:///orders?host=a,b":    false,
		"postgres:///orders?service=two": false,
		"postgres:///orders":             false,
	} {
		u, err := Postgres.ParseURL(address)
		require.NoError(t, err)
		_, accepts := Postgres.toRead(u).Param("target_session_attrs")
		assert.Equal(t, want, accepts, address)
	}
}

func TestReaderKeepsEveryTargetButTheDefault(t *testing.T) {
	for address, want := range map[string]string{
		"postgres://a/orders?target_session_attrs=any":        "prefer-standby",
		"postgres://a,b/orders?target_session_attrs=any":      "any",
		"postgres://a/orders?target_session_attrs=read-write": "read-write",
		"postgres://a/orders?target_session_attrs=primary":    "primary",
	} {
		u, err := Postgres.ParseURL(address)
		require.NoError(t, err)
		target, _ := Postgres.toRead(u).Param("target_session_attrs")
		assert.Equal(t, want, target, address)
	}
}

func TestReaderLeavesAPipeForTheLogin(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no /dev/fd")
	}
	const passwords = "*:*:*:*:S3cret\n"
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	_, err = w.WriteString(passwords)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	t.Setenv("PGPASSWORD", "")
	t.Setenv("PGPASSFILE", fmt.Sprint("/dev/fd/", r.Fd()))
	for address, want := range map[string]bool{"postgres://app@a/orders": true, "postgres://app@a,b/orders": false} {
		u, err := Postgres.ParseURL(address)
		require.NoError(t, err)
		_, accepts := Postgres.toRead(u).Param("target_session_attrs")
		assert.Equal(t, want, accepts, address)
	}
	left, err := io.ReadAll(r)
	require.NoError(t, err)
	assert.Equal(t, passwords, string(left))
}

func TestEmptyNameOfADatabaseGetsAWarning(t *testing.T) {
	t.Setenv("PGDATABASE", "")
	for address, want := range map[string]bool{"postgres://db/": true, "postgres://db/?user=app": true, "postgres://db": false, "postgres://db/orders": false} {
		st, err := Open(address, Config{})
		require.NoError(t, err)
		assert.Equal(t, want, strings.Contains(st.Advice(), "database name is empty"), address)
		require.NoError(t, st.Close())
	}
}
