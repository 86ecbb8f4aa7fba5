package chaos

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/store"
)

// ledger is a table in the same database as the leases. In one fenced transaction, a holder reads the number of its
// lock's last entry and adds the next one. If a number exists twice, a transaction has committed although its data was
// stale.
type ledger struct {
	ledgerEngine
	open             func(app string) (*sql.DB, error)
	dbs              []*sql.DB // one per client
	entered, refused atomic.Int64
}

// ledgerEngine is the SQL of a ledger.
type ledgerEngine struct{ create, last, add, all string }

var onSQLServer = ledgerEngine{
	create: "CREATE TABLE Ledger (Name NVARCHAR(200) NOT NULL, Entry INT NOT NULL)",
	last:   "SELECT TOP (1) Entry FROM Ledger WHERE Name = @p1 ORDER BY Entry DESC",
	add:    "INSERT INTO Ledger (Name, Entry) VALUES (@p1, @p2)",
	all:    "SELECT Name, Entry FROM Ledger WHERE Entry > @p1",
}

var onPostgreSQL = ledgerEngine{
	create: "CREATE TABLE Ledger (name text NOT NULL, entry int NOT NULL)",
	last:   "SELECT entry FROM Ledger WHERE name = $1 ORDER BY entry DESC LIMIT 1",
	add:    "INSERT INTO Ledger (name, entry) VALUES ($1, $2)",
	all:    "SELECT name, entry FROM Ledger WHERE entry > $1",
}

// newLedger opens a separate pool for each client. The caller creates the table.
func newLedger(engine ledgerEngine, clients int, open func(app string) (*sql.DB, error)) (*ledger, error) {
	l := &ledger{ledgerEngine: engine, open: open}
	for i := range clients {
		db, err := open(app(i))
		if err != nil {
			return nil, err
		}
		l.dbs = append(l.dbs, db)
	}
	return l, nil
}

// use adds an entry under a lock, which may be lost. Sometimes the holder is slow between reading and writing.
func (l *ledger) use(client int, g *history.Guard, rng *rand.Rand, longest time.Duration) {
	err := l.enter(l.dbs[client], g.Name(), func() {
		if rng.IntN(4) == 0 {
			time.Sleep(rng.N(longest))
		}
	}, func(ctx context.Context, tx *sql.Tx) error { return g.Fence(ctx, tx) })
	if err == nil {
		l.entered.Add(1)
	} else if errors.Is(err, store.ErrLost) {
		l.refused.Add(1)
	}
}

// enter adds one entry. It calls work between reading and writing, and check before the commit.
func (l *ledger) enter(db *sql.DB, name string, work func(), check func(context.Context, *sql.Tx) error) error {
	ctx := context.Background() // no timeout is needed, because every hung call continues in the end
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var last int
	if err := tx.QueryRowContext(ctx, l.last, name).Scan(&last); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	work()
	if _, err := tx.ExecContext(ctx, l.add, name, last+1); err != nil {
		return err
	}
	if err := check(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

// counts returns the outcomes of the transactions. A real server has no ledger.
func (l *ledger) counts() map[string]int {
	if l == nil {
		return nil
	}
	return map[string]int{"ledger: committed": int(l.entered.Load()), "ledger: refused, the lock was lost": int(l.refused.Load())}
}

func (l *ledger) close() {
	for _, db := range l.dbs {
		_ = db.Close()
	}
}

// audit returns an error if an entry exists twice.
func (l *ledger) audit() error {
	db, err := l.open("audit")
	if err != nil {
		return err
	}
	defer db.Close()
	rows, err := db.Query(l.all, 0)
	if err != nil {
		return err
	}
	defer rows.Close()
	type entry struct {
		name   string
		number int
	}
	seen := map[entry]bool{}
	for rows.Next() {
		var e entry
		if err := rows.Scan(&e.name, &e.number); err != nil {
			return err
		}
		if seen[e] {
			return fmt.Errorf("a stale commit: entry %d of %q exists twice", e.number, e.name)
		}
		seen[e] = true
	}
	return rows.Err()
}
