package drivers_test

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// A store without a starter would work too, only more slowly, so no other test would notice. None of these stores connects.
func TestEveryStoreTakesCallRecords(t *testing.T) {
	check := func(st store.Store, err error) {
		require.NoError(t, err)
		assert.True(t, call.HasStarter(st), "%T", st)
		if closer, ok := st.(io.Closer); ok {
			require.NoError(t, closer.Close())
		}
	}
	check(memory.New(), nil)
	check(sqlite.Open(filepath.Join(t.TempDir(), "locks.db")))
	check(postgres.Open("postgres://app@127.0.0.1/orders", postgres.Config{}))
	check(mysql.Open("mysql://app@127.0.0.1/orders", mysql.Config{}))
	check(mssql.Open("sqlserver://app@127.0.0.1?database=orders", mssql.Config{}))
}
