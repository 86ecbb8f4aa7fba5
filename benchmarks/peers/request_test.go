package peers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store/mysql"
)

const (
	manyCallers = 64
	appConns    = 16 // the size of the application's pool
)

// BenchmarkRequest measures a request to the README's handler, beside the same transaction under other locks.
// LEASEHOLD_MYSQL_BIN chooses MySQL instead of MariaDB.
func BenchmarkRequest(b *testing.B) {
	redis := startRedis(b)
	b.Run("postgres", func(b *testing.B) {
		url := startPostgres(b).at(b, 0)
		s := newShop(b, "pgx", url, "$1")
		locks := openClient(b, url)
		s.compare(b,
			column{"no lock", s.withoutLock},
			column{"advisory lock", s.withXactLock},
			column{"rueidislock", s.withRueidislock(b, redis)},
			column{"leasehold", s.withLeasehold(locks)},
			column{"leasehold with pgx", s.withLeaseholdAndPgx(b, locks, url)},
		)
	})

	b.Run("mysql", func(b *testing.B) {
		server := mysqltest.Start(b, mysqltest.Durable()...)
		dsn := mysqltest.DSN(server.Address(), server.Database(b))
		st, err := mysql.Open(dsn, mysql.Config{})
		require.NoError(b, err)
		require.NoError(b, st.EnsureSchema(b.Context()))
		locks, err := mutex.New(st, mutex.Config{Logger: slog.Default(), CloseStore: true})
		require.NoError(b, err)
		defer locks.Close(context.Background())

		s := newShop(b, "mysql", dsn, "?")
		s.compare(b,
			column{"no lock", s.withoutLock},
			column{"advisory lock", s.withGetLock},
			column{"rueidislock", s.withRueidislock(b, redis)},
			column{"leasehold", s.withLeasehold(locks)},
		)
	})
}

// A request updates one invoice under the lock with the given name.
type request func(ctx context.Context, name string, invoice int) error

// A column is one kind of request, with its title in the results.
type column struct {
	title   string
	request request
}

// shop is an application that has one invoice for each caller.
type shop struct {
	db        *sql.DB
	updateSQL string
	requests  atomic.Int64
}

func newShop(b *testing.B, driver, dsn, placeholder string) *shop {
	db, err := sql.Open(driver, dsn)
	require.NoError(b, err)
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(appConns)
	db.SetMaxIdleConns(appConns)

	_, err = db.ExecContext(b.Context(), "CREATE TABLE invoices (id INT PRIMARY KEY, paid INT NOT NULL)")
	require.NoError(b, err)
	insertSQL := "INSERT INTO invoices VALUES (" + placeholder + ", 0)"
	for invoice := range manyCallers {
		_, err = db.ExecContext(b.Context(), insertSQL, invoice)
		require.NoError(b, err)
	}

	// The value has to change, or MySQL would have nothing to commit.
	return &shop{db: db, updateSQL: "UPDATE invoices SET paid = paid + 1 WHERE id = " + placeholder}
}

// compare prints the median latency and throughput of each kind of request.
func (s *shop) compare(b *testing.B, columns ...column) {
	head := []string{"callers"}
	for _, c := range columns {
		head = append(head, c.title)
	}

	var rows [][]string
	for _, callers := range []int{1, manyCallers} {
		for _, c := range columns {
			s.serve(b, c.request, callers) // opens the connections
		}

		latencies := make([][]float64, len(columns))
		rates := make([][]float64, len(columns))
		for range turns {
			for i, c := range columns {
				latency, perSecond := s.serve(b, c.request, callers)
				latencies[i] = append(latencies[i], latency)
				rates[i] = append(rates[i], perSecond)
			}
		}

		row := []string{fmt.Sprint(callers)}
		for i := range columns {
			row = append(row, fmt.Sprintf("%.2f ms, %.0f/s", 1000*median(latencies[i]), median(rates[i])))
		}
		rows = append(rows, row)
	}

	var paid int64
	require.NoError(b, s.db.QueryRowContext(b.Context(), "SELECT SUM(paid) FROM invoices").Scan(&paid))
	require.Equal(b, s.requests.Load(), paid, "every request has committed")
	printTable(b, head, rows)
}

// serve runs requests for one turn, each with a new name. It returns their median time in seconds, and their rate.
func (s *shop) serve(b *testing.B, r request, callers int) (latency, perSecond float64) {
	times := make([][]float64, callers)
	var all errgroup.Group
	began := time.Now()
	for invoice := range callers {
		all.Go(func() (err error) {
			for err == nil && time.Since(began) < turnLasts {
				name := fmt.Sprint("invoice/", s.requests.Add(1))
				ctx, cancel := context.WithCancel(context.Background()) // as net/http does
				sent := time.Now()
				err = r(ctx, name, invoice)
				times[invoice] = append(times[invoice], time.Since(sent).Seconds())
				cancel()
			}
			return err
		})
	}
	require.NoError(b, all.Wait())
	took := time.Since(began)

	served := slices.Concat(times...)
	return median(served), float64(len(served)) / took.Seconds()
}

// pay updates the invoice, and ends the transaction.
func (s *shop) pay(ctx context.Context, tx *sql.Tx, invoice int) error {
	if _, err := tx.ExecContext(ctx, s.updateSQL, invoice); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (s *shop) withoutLock(ctx context.Context, _ string, invoice int) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	return s.pay(ctx, tx, invoice)
}

func (s *shop) withXactLock(ctx context.Context, name string, invoice int) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "SELECT pg_advisory_xact_lock(hashtext($1))", name); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return s.pay(ctx, tx, invoice)
}

// withGetLock sends the name as a literal, because a parameter would cost each statement another round trip.
func (s *shop) withGetLock(ctx context.Context, name string, invoice int) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	if _, err := conn.ExecContext(ctx, fmt.Sprintf("DO GET_LOCK('%s', 2)", name)); err != nil {
		return err
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := s.pay(ctx, tx, invoice); err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, fmt.Sprintf("DO RELEASE_LOCK('%s')", name))
	return err
}

func (s *shop) withRueidislock(b *testing.B, redis server) request {
	locker, err := newRueidislock(redis.address, 30*time.Second)
	require.NoError(b, err)
	b.Cleanup(locker.Close)

	return func(ctx context.Context, name string, invoice int) error {
		held, unlock, err := locker.WithContext(ctx, name)
		if err != nil {
			return err
		}
		defer unlock()
		return s.withoutLock(held, name, invoice)
	}
}

func (s *shop) withLeasehold(locks *mutex.Client) request {
	return func(ctx context.Context, name string, invoice int) error {
		guard, err := locks.Lock(ctx, name, mutex.WithWait(2*time.Second))
		if err != nil {
			return err
		}
		defer guard.Unlock()

		return guard.DoTx(s.db, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, s.updateSQL, invoice)
			return err
		})
	}
}

// withLeaseholdAndPgx is the handler of docs/postgresql.md, which uses pgx without database/sql.
func (s *shop) withLeaseholdAndPgx(b *testing.B, locks *mutex.Client, url string) request {
	config, err := pgxpool.ParseConfig(url)
	require.NoError(b, err)
	config.MaxConns = appConns
	pool, err := pgxpool.NewWithConfig(b.Context(), config)
	require.NoError(b, err)
	b.Cleanup(pool.Close)

	return func(ctx context.Context, name string, invoice int) error {
		guard, err := locks.Lock(ctx, name, mutex.WithWait(2*time.Second))
		if err != nil {
			return err
		}
		defer guard.Unlock()

		return mutexpgx.DoTxUnder(guard, pool, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, s.updateSQL, invoice)
			return err
		})
	}
}
