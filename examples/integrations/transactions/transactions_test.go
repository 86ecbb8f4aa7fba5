package transactions

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/dialect/sqlitedialect"
	"github.com/uptrace/bun/schema"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

type payment struct{ Recipe string }

func TestPostgreSQL(t *testing.T) {
	dsn := pgtest.Start(t).DSN()
	st, err := postgres.Open(dsn, postgres.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	testRecipes(t, st, gormpostgres.Open(dsn), pgdialect.New())
}

func TestMySQL(t *testing.T) {
	server := mysqltest.Start(t)
	dsn := mysqltest.DSN(server.Address(), server.Database(t))
	st, err := mysql.Open(dsn, mysql.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	testRecipes(t, st, gormmysql.Open(dsn), mysqldialect.New())
}

func TestSQLite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "app.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	testRecipes(t, st, SQLite(path), sqlitedialect.New())
}

// newClient returns a client that renews so rarely that only a fence can notice a broken lock.
func newClient(t *testing.T, st store.Store) *mutex.Client {
	locks, err := mutex.New(st, mutex.Config{TTL: time.Hour, Renew: 20 * time.Minute, CloseStore: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locks.Close(context.Background())) })
	return locks
}

// testRecipes checks that each recipe commits under its lock, and leaves no row after an operator has broken the lock.
func testRecipes(t *testing.T, st store.Store, dialector gorm.Dialector, bunDialect schema.Dialect) {
	locks := newClient(t, st)
	orm, err := gorm.Open(dialector)
	require.NoError(t, err)
	db, err := orm.DB()
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, orm.AutoMigrate(&payment{}))

	create := func(g *mutex.Guard) func(*gorm.DB) error {
		return func(session *gorm.DB) error { return session.Create(&payment{g.Name()}).Error }
	}
	for name, pay := range map[string]func(*mutex.Guard) error{
		"GORM":      func(g *mutex.Guard) error { return GORM(g, orm, create(g)) },
		"FenceGORM": func(g *mutex.Guard) error { return FenceGORM(g, orm, create(g)) },
		"ent": func(g *mutex.Guard) error {
			return g.DoTx(db, func(ctx context.Context, tx *sql.Tx) error {
				inner, err := EntDriver(dialector.Name(), tx).Tx(ctx) // as ent's generated code does for an update
				require.NoError(t, err)
				require.NoError(t, inner.Exec(ctx, "INSERT INTO payments (recipe) VALUES ('ent')", []any{}, nil))
				return inner.Commit()
			})
		},
		"SQLX": func(g *mutex.Guard) error {
			db := sqlx.NewDb(db, dialector.Name())
			return SQLX(g, db, func(ctx context.Context, tx *sqlx.Tx) error {
				statement, args, err := db.BindNamed("INSERT INTO payments (recipe) VALUES (:recipe)", payment{g.Name()})
				require.NoError(t, err)
				_, err = tx.ExecContext(ctx, statement, args...)
				require.NoError(t, err)
				return tx.GetContext(ctx, new(payment), db.Rebind("SELECT recipe FROM payments WHERE recipe = ?"), g.Name())
			})
		},
		"Bun": func(g *mutex.Guard) error {
			db := bun.NewDB(db, bunDialect)
			return Bun(g, db, func(ctx context.Context, tx bun.IConn) error {
				_, err := db.NewInsert().Conn(tx).Model(&payment{g.Name()}).Exec(ctx)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			payments := func() (n int64) {
				require.NoError(t, orm.Model(&payment{}).Where("recipe = ?", name).Count(&n).Error)
				return n
			}

			broken, err := locks.Lock(t.Context(), name)
			require.NoError(t, err)
			_, err = st.(store.Inspector).Break(t.Context(), name, broken.Owner())
			require.NoError(t, err)
			require.NoError(t, broken.Err())
			require.ErrorIs(t, pay(broken), mutex.ErrLost)
			require.ErrorIs(t, broken.Unlock(), mutex.ErrLost)
			require.Zero(t, payments())

			held, err := locks.Lock(t.Context(), name, mutex.WithWait(time.Minute))
			require.NoError(t, err)
			require.NoError(t, pay(held))
			require.NoError(t, held.Unlock())
			require.EqualValues(t, 1, payments())
		})
	}
}
