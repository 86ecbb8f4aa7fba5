package printed

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

// order has ten times as many items as the sample has workers.
var order = slices.Repeat([]string{"bolt"}, 40)

// openStock returns a client, and a function that returns and deletes the reservations that have committed.
func openStock(t *testing.T) (_ *mutex.Client, takeReserved func() int64) {
	locks := openPostgres(t)
	_, err := db.Exec("CREATE TABLE IF NOT EXISTS reserved (item TEXT)")
	require.NoError(t, err)

	return locks, func() int64 {
		result, err := db.Exec("DELETE FROM reserved")
		require.NoError(t, err)
		n, err := result.RowsAffected()
		require.NoError(t, err)
		return n
	}
}

func reserveItem(ctx context.Context, tx *sql.Tx, item string) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO reserved VALUES ($1)", item)
	return err
}

func TestWorkersCommitSideBySide(t *testing.T) {
	locks, takeReserved := openStock(t)
	for range 2 {
		guard, err := locks.TryLock(t.Context(), "order")
		require.NoError(t, err)

		var begun sync.WaitGroup // the first four transactions are open at once
		begun.Add(4)
		items := slices.Concat(slices.Repeat([]string{"first"}, 4), order)
		require.NoError(t, reserveAll(locks, guard, items, func(ctx context.Context, tx *sql.Tx, item string) error {
			if item == "first" {
				begun.Done()
				begun.Wait()
			}
			return reserveItem(ctx, tx, item)
		}))

		assert.EqualValues(t, len(items), takeReserved())
		assert.NoError(t, guard.Err(), "the lock is still held")
		require.NoError(t, guard.Unlock())
	}
}

func TestWorkersStopAfterAFault(t *testing.T) {
	soldOut := errors.New("the item is sold out")
	for name, test := range map[string]struct {
		fault func() error
		want  error
	}{
		"a worker fails": {func() error { return soldOut }, soldOut},
		"the lock is lost": {func() error {
			_, err := db.Exec("DELETE FROM leasehold.leases")
			return err
		}, mutex.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			locks, takeReserved := openStock(t)
			guard, err := locks.TryLock(t.Context(), "order")
			require.NoError(t, err)
			defer guard.Unlock()

			// Only four workers run at once, so the faulty one begins when all but three of those before it have committed.
			items := slices.Concat(order, []string{"faulty"}, slices.Repeat([]string{"late"}, 10))
			err = reserveAll(locks, guard, items, func(ctx context.Context, tx *sql.Tx, item string) error {
				switch item {
				case "faulty":
					if err := test.fault(); err != nil {
						return err
					}
				case "late":
					<-ctx.Done()
				}
				return reserveItem(ctx, tx, item)
			})

			require.ErrorIs(t, err, test.want)
			reserved := int(takeReserved())
			assert.GreaterOrEqual(t, reserved, len(order)-3)
			assert.LessOrEqual(t, reserved, len(order))
		})
	}
}
