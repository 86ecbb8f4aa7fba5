package printed

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

// The handler uses these variables.
var (
	pool   *pgxpool.Pool
	verify func(ctx context.Context, id int) error
)

func TestPgxHandlerPaysOnlyUnderItsLock(t *testing.T) {
	locks := openPostgres(t)
	mutex.SetDefault(locks)
	var err error
	pool, err = pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	defer pool.Close()

	// The tests of the billing job have another table with this name.
	_, err = db.Exec("DROP TABLE IF EXISTS invoices; CREATE TABLE invoices (id INT, paid INT); INSERT INTO invoices VALUES (42, 0)")
	require.NoError(t, err)
	defer db.Exec("DROP TABLE invoices")

	succeed := func(func()) error { return nil }
	loseUnnoticed := func(func()) error {
		_, err := db.Exec("DELETE FROM leasehold.leases WHERE name = 'invoice/42'")
		return err
	}
	for name, test := range map[string]struct {
		id     string
		verify func(hangUp func()) error
		status int
		paid   int
	}{
		"it pays":             {"42", succeed, http.StatusOK, 1},
		"a malformed ID":      {"42.0", succeed, http.StatusNotFound, 0},
		"the work fails":      {"42", func(func()) error { return errors.New("declined") }, http.StatusInternalServerError, 0},
		"the client hangs up": {"42", func(hangUp func()) error { hangUp(); return nil }, http.StatusServiceUnavailable, 0},
		"the lock is lost":    {"042", loseUnnoticed, http.StatusServiceUnavailable, 0},
	} {
		for range 2 {
			ctx, hangUp := context.WithCancel(t.Context())
			verify = func(context.Context, int) error { return test.verify(hangUp) }
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
			request.SetPathValue("id", test.id)
			response := httptest.NewRecorder()

			settle(response, request)
			hangUp()

			assert.Equal(t, test.status, response.Code, name)
			assert.Empty(t, response.Header().Get("Retry-After"), name)

			reset, err := pool.Exec(t.Context(), "UPDATE invoices SET paid = 0 WHERE paid = 1")
			require.NoError(t, err)
			assert.EqualValues(t, test.paid, reset.RowsAffected(), name)
			_, held, err := locks.Holder(t.Context(), "invoice/42")
			require.NoError(t, err)
			assert.False(t, held, name)
		}
	}
}
