package printed

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// The sample uses these variables.
var (
	db            *sql.DB
	tenants       = []string{"north", "south", "west"}
	insertInvoice func(ctx context.Context, tx *sql.Tx, tenant, month string) error
)

// every is a schedule with a tick at each multiple of the duration.
type every time.Duration

func (e every) Next(t time.Time) time.Time {
	return t.Truncate(time.Duration(e)).Add(time.Duration(e))
}

func insert(ctx context.Context, tx *sql.Tx, tenant, month string) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES ($1, $2)", tenant, month)
	return err
}

// afterInvoiceOfSouth lets fault decide how the transaction of the second tenant ends.
func afterInvoiceOfSouth(fault func(context.Context) error) {
	insertInvoice = func(ctx context.Context, tx *sql.Tx, tenant, month string) error {
		if err := insert(ctx, tx, tenant, month); err != nil || tenant != "south" {
			return err
		}
		return fault(ctx)
	}
}

// subscribe creates the tables. All tenants begin in January 2000, as the fake clock does.
func subscribe(t *testing.T) {
	_, err := db.Exec(`
		CREATE TABLE invoices (tenant TEXT, month TEXT);
		CREATE TABLE subscriptions (tenant TEXT PRIMARY KEY, unbilled TEXT);
		INSERT INTO subscriptions VALUES ('north', '2000-01'), ('south', '2000-01'), ('west', '2000-01')`)
	require.NoError(t, err)
	insertInvoice = insert
}

// billed returns the months of a tenant's invoices.
func billed(t *testing.T, tenant string) (months string) {
	const query = "SELECT coalesce(string_agg(month, ' ' ORDER BY month), '') FROM invoices WHERE tenant = $1"
	require.NoError(t, db.QueryRow(query, tenant).Scan(&months))
	return months
}

func assertAllBilled(t *testing.T, months string) {
	t.Helper()
	for _, tenant := range tenants {
		assert.Equal(t, months, billed(t, tenant), tenant)
	}
}

// inFakeTime runs a test with the tables in SQLite and the locks in memory.
func inFakeTime(t *testing.T, test func(*testing.T, *mutextest.Kit)) {
	synctest.Test(t, func(t *testing.T) {
		var err error
		db, err = sql.Open("sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=synchronous(0)&_pragma=busy_timeout(60000)")
		require.NoError(t, err)
		defer db.Close()
		subscribe(t)
		test(t, mutextest.New(t, mutex.Config{}))
	})
}

// billForHours starts the job twice in each of the next hours.
func billForHours(t *testing.T, locks *mutex.Client, hours int) {
	for range hours {
		time.Sleep(time.Hour)
		for _, first := range []bool{true, false} {
			ran, err := billing(t.Context(), locks, every(time.Hour))
			require.NoError(t, err)
			require.Equal(t, first, ran)
		}
	}
}

func sleepUntil(month time.Month, day, hour int) {
	time.Sleep(time.Until(time.Date(2000, month, day, hour, 0, 0, 0, time.UTC)))
}

func TestBillingCatchesUpAfterAFault(t *testing.T) {
	for name, test := range map[string]struct {
		fault   func(ctx context.Context, kit *mutextest.Kit, cancel func()) error
		message string
		west    string // the invoices of the next tenant after the fault
	}{
		"a tenant fails": {
			fault:   func(context.Context, *mutextest.Kit, func()) error { return errors.New("declined") },
			message: "tenant south: .*declined",
			west:    "2000-01",
		},
		"the context is canceled": {
			fault:   func(_ context.Context, _ *mutextest.Kit, cancel func()) error { cancel(); return nil },
			message: "tenant south: .*canceled",
		},
		"the lock is lost": {
			fault:   func(_ context.Context, kit *mutextest.Kit, _ func()) error { kit.Lose("billing"); return nil },
			message: "tenant south: .*lost",
		},
		"a tenant hangs": {
			fault:   func(ctx context.Context, _ *mutextest.Kit, _ func()) error { <-ctx.Done(); return ctx.Err() },
			message: "tenant south: ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, kit *mutextest.Kit) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				afterInvoiceOfSouth(func(ctx context.Context) error { return test.fault(ctx, kit, cancel) })

				began := time.Now()
				_, err := billing(ctx, kit.Client, every(time.Hour))
				require.Error(t, err)
				assert.Regexp(t, test.message, err.Error())
				assert.NotContains(t, err.Error(), "west", "the run has gone on after it was canceled")
				assert.Less(t, time.Since(began), time.Hour, "the run blocks the next tick")
				assert.Empty(t, billed(t, "south"))
				assert.Equal(t, test.west, billed(t, "west"))

				insertInvoice = insert
				sleepUntil(time.March, 31, 0)
				billForHours(t, kit.Client, 5)
				assertAllBilled(t, "2000-01 2000-02 2000-03")
			})
		})
	}
}

func TestBillingCatchesUpAfterAPanic(t *testing.T) {
	inFakeTime(t, func(t *testing.T, kit *mutextest.Kit) {
		afterInvoiceOfSouth(func(context.Context) error { panic("crash") })
		assert.Panics(t, func() { _, _ = billing(t.Context(), kit.Client, every(time.Hour)) })
		assert.Empty(t, billed(t, "south"))

		insertInvoice = insert
		billForHours(t, kit.Client, 2)
		assertAllBilled(t, "2000-01")
	})
}

func TestBillingBeginsEachMonthInUTC(t *testing.T) {
	defer func(local *time.Location) { time.Local = local }(time.Local)

	for _, hours := range []int{-11, 0, 13} {
		time.Local = time.FixedZone("local", hours*3600)
		inFakeTime(t, func(t *testing.T, kit *mutextest.Kit) {
			sleepUntil(time.January, 31, 21)
			billForHours(t, kit.Client, 2)
			assertAllBilled(t, "2000-01")

			billForHours(t, kit.Client, 1)
			assertAllBilled(t, "2000-01 2000-02")
		})
	}
}

func TestBillingInventsNoMonth(t *testing.T) {
	inFakeTime(t, func(t *testing.T, kit *mutextest.Kit) {
		_, err := db.Exec(`
			UPDATE subscriptions SET unbilled = '' WHERE tenant = 'north';
			DELETE FROM subscriptions WHERE tenant = 'south';
			UPDATE subscriptions SET unbilled = '2000-03' WHERE tenant = 'west'`)
		require.NoError(t, err)

		sleepUntil(time.March, 15, 0)
		_, err = billing(t.Context(), kit.Client, every(time.Hour))
		assert.ErrorContains(t, err, "tenant north: ")
		assert.ErrorContains(t, err, "tenant south: ")
		assert.Empty(t, billed(t, "north")+billed(t, "south"))
		assert.Equal(t, "2000-03", billed(t, "west"), "a new tenant owes nothing for earlier months")
	})
}
