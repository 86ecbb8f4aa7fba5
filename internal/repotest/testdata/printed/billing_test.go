package printed

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// The sample uses these variables.
var (
	db            *sql.DB
	tenants       = []string{"north", "south", "west"}
	insertInvoice func(ctx context.Context, tx *sql.Tx, tenant, month string) error
)

// dueAt is a schedule whose latest tick is at the given time. It lets a test go through several ticks without waiting.
type dueAt time.Time

func (d dueAt) Next(t time.Time) time.Time {
	tick := time.Time(d)
	for !tick.After(t) {
		tick = tick.AddDate(1, 0, 0)
	}
	for tick.AddDate(-1, 0, 0).After(t) {
		tick = tick.AddDate(-1, 0, 0)
	}
	return tick
}

func insert(ctx context.Context, tx *sql.Tx, tenant, month string) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES ($1, $2)", tenant, month)
	return err
}

func TestBillingChargesEachTenantOnce(t *testing.T) {
	now := time.Now().UTC()
	firstTick := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	month := firstTick.Format("2006-01")

	for name, test := range map[string]struct {
		fault  func() error // happens after the invoice of "south" has been inserted
		billed string       // the tenants that have an invoice after the fault
	}{
		"a tenant fails":  {func() error { return errors.New("declined") }, "north,west"},
		"the run crashes": {func() error { panic("crash") }, "north"},
	} {
		t.Run(name, func(t *testing.T) {
			locks := openBilling(t)
			billed := func() (list string) {
				const query = "SELECT group_concat(tenant ORDER BY tenant) FROM invoices WHERE month = $1"
				require.NoError(t, db.QueryRow(query, month).Scan(&list))
				return list
			}

			insertInvoice = func(ctx context.Context, tx *sql.Tx, tenant, month string) error {
				require.NoError(t, insert(ctx, tx, tenant, month))
				if tenant == "south" {
					return test.fault()
				}
				return nil
			}
			func() {
				defer func() { _ = recover() }()
				_, err := billing(t.Context(), locks, dueAt(firstTick))
				assert.ErrorContains(t, err, "declined")
			}()
			assert.Equal(t, test.billed, billed())

			insertInvoice = insert
			for _, later := range []time.Duration{time.Millisecond, 2 * time.Millisecond} {
				ran, err := billing(t.Context(), locks, dueAt(firstTick.Add(later)))
				require.NoError(t, err)
				assert.True(t, ran)
				assert.Equal(t, "north,south,west", billed())
			}
		})
	}
}

// openBilling opens a database in which "north" has an invoice of an earlier month.
func openBilling(t *testing.T) *mutex.Client {
	path := filepath.Join(t.TempDir(), "app.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, st.Close()) })
	locks, err := mutex.New(st, mutex.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })

	db, err = sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(5000)")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, db.Close()) })
	_, err = db.Exec("CREATE TABLE invoices (tenant TEXT, month TEXT); INSERT INTO invoices VALUES ('north', '2020-01')")
	require.NoError(t, err)
	return locks
}
