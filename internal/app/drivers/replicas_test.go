package drivers

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/store"
)

func TestReplicaInheritsTLS(t *testing.T) {
	const (
		postgres  = "postgres://a/d?sslmode=verify-full&sslrootcert=ca&application_name=x"
		mysql     = "mysql://a/d?tls=true&ssl-ca=ca&timeout=1s"
		sqlServer = "sqlserver://a?database=d&encrypt=true&certificate=ca"
	)
	for _, test := range []struct{ store, replica, added string }{
		{postgres, "postgres://b/d?connect_timeout=5", "&sslmode=verify-full&sslrootcert=ca"},
		{postgres, "postgres://b/d?sslrootcert=own", "&sslmode=verify-full"},
		{postgres, "postgres://b/d?gssencmode=disable", "&sslmode=verify-full&sslrootcert=ca"},
		{postgres, "postgres://b/d?sslmode=disable", ""},
		{postgres, "postgres:///d?host=%2Frun", ""},
		{"postgres://a/d?sslmode=disable", "postgres://b/d?connect_timeout=5", ""},
		{mysql, "mysql://b/d?timeout=5s", "&tls=true&ssl-ca=ca"},
		{mysql, "mysql://b/d?ssl-mode=DISABLED", ""},
		{mysql, "mysql:///d?socket=%2Frun", ""},
		{"mysql://a/d?ssl-mode=DISABLED", "mysql://b/d?timeout=5s", ""},
		{"mysql://a/d?usessl=true&verifyservercertificate=false", "mysql://b/d?timeout=5s", "&usessl=true&verifyservercertificate=false"},
		{sqlServer, "sqlserver://b?database=d", "&encrypt=true&certificate=ca"},
		{sqlServer, "sqlserver://b?encrypt=disable", ""},
		{"sqlserver://a?encrypt=false&trustservercertificate=false", "sqlserver://b?database=d", "&encrypt=false&trustservercertificate=false"},
		{"sqlserver://a?encrypt=disable", "sqlserver://b?database=d", ""},
	} {
		u, err := Of(test.store).replicaOf(parsed(t, test.store), test.replica)
		require.NoError(t, err)
		assert.Equal(t, test.replica+test.added, u.String())
	}

	u, err := Postgres.replicaOf(parsed(t, postgres), "postgres://b/d?sslmode=")
	require.NoError(t, err)
	assert.Equal(t, "postgres://b/d?sslmode=verify-full&sslrootcert=ca", u.String(), "an empty variable names no mode")
}

// A native DSN inherits nothing, but it gets Config.Password, as in a store's own Open.
func TestReplicaDoesNotGetThePasswordWithLessProtection(t *testing.T) {
	t.Setenv("PGSSLMODE", "")
	for _, test := range []struct {
		encrypted, plain string // the primary
		exposed          string
		fine             []string
	}{
		{
			"host=a user=app sslmode=require", "host=a user=app", "host=b user=app",
			[]string{"host=b sslmode=require", "host=b sslmode=disable", "host=/run", "host=b password=own"},
		},
		{
			"app@tcp(a)/d?tls=true", "app@tcp(a)/d", "app@tcp(b)/d",
			[]string{"app@tcp(b)/d?sslaccept=strict", "app@tcp(b)/d?tls=preferred", "app@unix(/run)/d", "app:own@tcp(b)/d"},
		},
		{
			"Server=a;Uid=app", "Server=a;Uid=app;Encrypt=disable", "Server=localhost;Uid=app",
			[]string{"Server=b", "Server=localhost;Encrypt=disable", "Server=localhost;Uid=app;Pwd=own"},
		},
	} {
		open := func(primary, replica string, password secret.Source) error {
			st, err := Open(primary, Config{Replicas: []string{replica}, Password: password}) // it does not connect
			if err != nil {
				return err
			}
			return st.Close()
		}
		shared := secret.Fixed("S3cret")

		err := open(test.encrypted, test.exposed, shared)
		assert.ErrorIs(t, err, store.ErrInvalid, test.exposed)
		assert.ErrorContains(t, err, "names no TLS mode", test.exposed)

		assert.NoError(t, open(test.plain, test.exposed, shared), test.exposed)
		assert.NoError(t, open(test.encrypted, test.exposed, nil), test.exposed)
		for _, replica := range test.fine {
			assert.NoError(t, open(test.encrypted, replica, shared), replica)
		}
	}
}

func TestReplicaDoesNotGetThePasswordOfAPrimaryThatAServiceProtects(t *testing.T) {
	services := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(services, []byte("[prod]\nsslmode=require\n"), 0o600))
	t.Setenv("PGSERVICEFILE", services)
	t.Setenv("PGSSLMODE", "")
	const primary = "postgres://app:S3cret@a/d?service=prod"

	_, err := Open(primary, Config{Replicas: []string{"postgres://b?connect_timeout=3"}})
	require.ErrorContains(t, err, "names no TLS mode")

	for _, replica := range []string{"postgres://b", "postgres://b?sslmode=disable", "postgres://reader:own@b?connect_timeout=3"} {
		st, err := Open(primary, Config{Replicas: []string{replica}})
		require.NoError(t, err, replica)
		require.NoError(t, st.Close())
	}
}
