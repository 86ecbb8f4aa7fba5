package pgpass

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPasswordForASocket(t *testing.T) {
	login := &pgconn.Config{Host: "/srv/sockets", Port: 5432, Database: "orders", User: "app"}
	for host, want := range map[string]string{"localhost": "right", "/srv/sockets": "right", "/srv/other": ""} {
		path := filepath.Join(t.TempDir(), "pgpass")
		require.NoError(t, os.WriteFile(path, []byte(host+":5432:*:app:right\n"), 0o600))
		assert.Equal(t, want, Password(t.Context(), path, login), host)
	}
}
