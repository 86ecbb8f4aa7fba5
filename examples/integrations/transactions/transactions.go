// Package transactions shows how to commit under a lock with GORM, sqlx, bun and ent. docs/transactions.md explains these
// recipes, and has those for other libraries.
package transactions

import (
	"context"
	"database/sql"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"

	"github.com/aaravsoft/leasehold/mutex"
)

// GORM runs work in the transaction of DoTx, and unlocks the guard.
func GORM(guard *mutex.Guard, orm *gorm.DB, work func(session *gorm.DB) error) error {
	db, err := orm.DB()
	if err != nil {
		return err
	}

	return guard.DoTx(db, func(ctx context.Context, tx *sql.Tx) error {
		session := orm.WithContext(ctx)
		session.Statement.ConnPool = tx // otherwise GORM would write outside the transaction
		return work(session)
	})
}

// FenceGORM runs work in GORM's own transaction. The lock stays held.
func FenceGORM(guard *mutex.Guard, orm *gorm.DB, work func(session *gorm.DB) error) error {
	ctx := guard.Context()
	return orm.WithContext(ctx).Transaction(func(session *gorm.DB) error {
		if err := work(session); err != nil {
			return err
		}
		return guard.Fence(ctx, session.Statement.ConnPool)
	})
}

// SQLX runs work in the transaction of DoTx, and unlocks the guard.
//
// The sqlx.Tx does not know its driver, so its Rebind and its methods for named parameters always produce "?". On
// PostgreSQL and SQL Server, use db.Rebind and db.BindNamed instead, and run the resulting statement on tx.
func SQLX(guard *mutex.Guard, db *sqlx.DB, work func(context.Context, *sqlx.Tx) error) error {
	return guard.DoTx(db.DB, func(ctx context.Context, tx *sql.Tx) error {
		return work(ctx, &sqlx.Tx{Tx: tx, Mapper: db.Mapper})
	})
}

// Bun runs work in the transaction of DoTx, and unlocks the guard. Each query must name the transaction, or it runs outside:
//
//	db.NewInsert().Conn(tx).Model(&payment).Exec(ctx)
func Bun(guard *mutex.Guard, db *bun.DB, work func(ctx context.Context, tx bun.IConn) error) error {
	return guard.DoTx(db.DB, func(ctx context.Context, tx *sql.Tx) error { return work(ctx, tx) })
}

// EntDriver returns the argument of ent.Driver for a client that runs in the transaction of DoTx. database is a name such
// as [dialect.Postgres].
func EntDriver(database string, tx *sql.Tx) dialect.Driver {
	return openTx{entsql.NewDriver(database, entsql.Conn{ExecQuerier: tx})}
}

// openTx is a driver whose transaction has already begun. Without its Tx method, an update would panic.
type openTx struct{ dialect.Driver }

func (o openTx) Tx(context.Context) (dialect.Tx, error) { return dialect.NopTx(o), nil }

// SQLite returns the argument of gorm.Open for a file that also holds the locks. The driver name selects
// modernc.org/sqlite, because GORM's default driver would corrupt that file.
func SQLite(path string) gorm.Dialector {
	dsn := path + "?_txlock=immediate&_pragma=busy_timeout(5000)&_time_format=sqlite"
	return sqlite.New(sqlite.Config{DriverName: "sqlite", DSN: dsn})
}
