package echogorm

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	driver "gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// newWallet returns a wallet whose account 42 has 100 cents.
func newWallet(t *testing.T, dsn string, locks *mutex.Client) Wallet {
	db, err := gorm.Open(driver.Open(dsn), &gorm.Config{PrepareStmt: true})
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, pool.Close()) })
	require.NoError(t, db.AutoMigrate(&Account{}))
	require.NoError(t, db.Save(&Account{ID: 42, Cents: 100}).Error)
	return Wallet{Locks: locks, DB: db, Approve: func(context.Context, int) error { return nil }}
}

func balance(t *testing.T, w Wallet) int64 {
	var account Account
	require.NoError(t, w.DB.First(&account).Error)
	return account.Cents
}

// pay debits account 42. It adds a leading zero and percent-encodes a digit, as a client may.
func pay(ctx context.Context, w Wallet) *httptest.ResponseRecorder {
	response, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/accounts/0%342/pay", strings.NewReader(`{"cents": 30}`))
	r.Header.Set("Content-Type", "application/json")
	w.Routes().ServeHTTP(response, r.WithContext(ctx))
	return response
}

func TestPay(t *testing.T) {
	dsn := pgtest.Start(t).DSN()
	for name, test := range map[string]struct {
		trouble func(*mutextest.Kit, *Wallet)
		status  int
		retry   bool
		cents   int64
	}{
		"free": {func(*mutextest.Kit, *Wallet) {}, http.StatusOK, false, 70},
		"held": {func(kit *mutextest.Kit, _ *Wallet) { kit.Hold("account/42") }, http.StatusConflict, true, 100},
		"denied": {func(_ *mutextest.Kit, w *Wallet) {
			w.Approve = func(context.Context, int) error { return echo.ErrNotFound }
		}, http.StatusNotFound, false, 100},
		"down": {func(kit *mutextest.Kit, _ *Wallet) { kit.Outage() }, http.StatusServiceUnavailable, true, 100},
		"lost": {func(kit *mutextest.Kit, w *Wallet) {
			w.Approve = func(context.Context, int) error { kit.Lose("account/42"); return nil }
		}, http.StatusServiceUnavailable, false, 100},
	} {
		t.Run(name, func(t *testing.T) {
			kit := mutextest.New(t, mutex.Config{})
			w := newWallet(t, dsn, kit.Client)
			test.trouble(kit, &w)
			response := pay(t.Context(), w)
			assert.Equal(t, test.status, response.Code)
			assert.True(t, json.Valid(response.Body.Bytes()), response.Body.String())
			assert.Equal(t, test.retry, response.Header().Get("Retry-After") != "")
			assert.Equal(t, test.cents, balance(t, w))
		})
	}

	t.Run("an error that DoTx wraps keeps its status", func(t *testing.T) {
		w := newWallet(t, dsn, mutextest.New(t, mutex.Config{}).Client)
		request, cancel := context.WithCancel(t.Context())
		defer cancel()
		w.Approve = func(ctx context.Context, _ int) error {
			cancel()
			<-ctx.Done()
			return echo.ErrGatewayTimeout.WithInternal(sql.ErrTxDone)
		}
		assert.Equal(t, http.StatusGatewayTimeout, pay(request, w).Code)
		assert.EqualValues(t, 100, balance(t, w))
	})

	t.Run("instances with their locks in the database book only what is covered", func(t *testing.T) {
		wallets := make([]Wallet, 5)
		for i := range wallets {
			st, err := postgres.Open(dsn, postgres.Config{})
			require.NoError(t, err)
			require.NoError(t, st.EnsureSchema(t.Context()))
			locks, err := mutex.New(st, mutex.Config{CloseStore: true})
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
			wallets[i] = newWallet(t, dsn, locks)
		}
		var booked atomic.Int32
		var all sync.WaitGroup
		for _, w := range wallets {
			all.Go(func() {
				response := pay(t.Context(), w)
				for response.Header().Get("Retry-After") != "" { // as a client does
					response = pay(t.Context(), w)
				}
				if response.Code == http.StatusOK {
					booked.Add(1)
				}
			})
		}
		all.Wait()
		assert.EqualValues(t, 3, booked.Load())
		assert.EqualValues(t, 10, balance(t, wallets[0]))
	})
}
