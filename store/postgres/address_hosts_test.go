package postgres

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// useServices makes text the user's default service file.
func useServices(t *testing.T, text string) {
	t.Helper()
	home := t.TempDir()
	t.Chdir(home)
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	require.NoError(t, os.WriteFile(".pg_service.conf", []byte(text), 0o600))
}

func TestDefaultHostIsRefused(t *testing.T) {
	ownEnvironment(t)
	useServices(t, "[remote]\nhost=db\n[hostless]\ndbname=orders\n[empty]\nhost=\n")
	require.NoError(t, os.WriteFile("other", []byte("[remote]\ndbname=orders\n"), 0o600))

	const none, empty = "names no server", "one of its hosts is empty"
	for _, test := range []struct{ text, pgHost, pgService, refusal string }{
		{text: "postgres://app:S3cret@/orders", refusal: none},
		{text: "postgres://app@:5433/orders", refusal: none},
		{text: "user=app dbname=orders", refusal: none},
		{text: "postgres:///orders?host=", pgHost: "db", refusal: none},
		{text: "postgres://db/orders?host=", refusal: none},
		{text: "host='' dbname=orders", pgHost: "db", refusal: none},
		{text: "service=hostless", refusal: none},
		{text: "service=empty", pgHost: "db", refusal: none},
		{text: "service=remote servicefile=other", refusal: none},
		{text: "dbname=orders", pgService: "hostless", refusal: none},
		{text: "host=a, dbname=orders", refusal: empty},
		{text: "postgres://a:1,:2/orders", refusal: empty},
		{text: "dbname=orders", pgHost: ",b", refusal: empty},

		{text: "postgres://localhost/orders"},
		{text: "postgres://[::1],[::2]:5433/orders"},
		{text: "postgres://%2Frun%2Fpostgresql/orders"},
		{text: "postgres://app@/orders?host=/run/postgresql"},
		{text: "host=/run/postgresql dbname=orders"},
		{text: "postgres://app@:5433/orders", pgHost: "db"},
		{text: "dbname=orders", pgHost: "a,b"},
		{text: "postgres:///orders?service=remote"},
		{text: "dbname=orders", pgService: "remote"},
		{text: "service=hostless", pgHost: "db"},
		{text: "service=empty host=db"},
	} {
		t.Setenv("PGHOST", test.pgHost)
		t.Setenv("PGSERVICE", test.pgService)
		c, message := said(t, test.text)
		if test.refusal == "" {
			assert.NotNil(t, c, "%+v: %s", test, message)
			continue
		}
		assert.Nil(t, c, "%+v", test)
		assert.Contains(t, message, test.refusal, "%+v", test)
		assert.NotContains(t, message, "S3cret")
	}

	t.Setenv("PGHOST", "")
	_, err := Open("postgres://db/orders", Config{Replicas: []string{"dbname=orders"}})
	require.ErrorIs(t, err, store.ErrInvalid)
	assert.ErrorContains(t, err, "replica 1")
}
