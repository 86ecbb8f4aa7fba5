//go:build cgo && unix

package transactions

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	gormsqlite "gorm.io/driver/sqlite"
	"gorm.io/gorm"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func TestDefaultSQLiteDriverOfGORMIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "app.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	locks := newClient(t, st)
	orm, err := gorm.Open(gormsqlite.Open(path))
	require.NoError(t, err)
	db, err := orm.DB()
	require.NoError(t, err)
	defer db.Close()
	g, err := locks.Lock(t.Context(), "invoice")
	require.NoError(t, err)
	write := func(session *gorm.DB) error { return session.Migrator().CreateTable(&payment{}) }

	for _, err := range []error{FenceGORM(g, orm, write), GORM(g, orm, write)} {
		require.ErrorIs(t, err, mutex.ErrInvalid)
		require.ErrorContains(t, err, `DriverName: "sqlite"`)
	}
	require.False(t, orm.Migrator().HasTable(&payment{}))
	require.NoError(t, g.Unlock())
}
