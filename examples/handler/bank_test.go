package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

func (b *bank) post(action string) int {
	response := httptest.NewRecorder()
	b.routes().ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/accounts/42/"+action, nil))
	return response.Code
}

// payAtOnce sends n concurrent payments of 200 cents, and returns their statuses.
func (b *bank) payAtOnce(n int) []int {
	var requests sync.WaitGroup
	statuses := make([]int, n)
	for i := range statuses {
		requests.Go(func() { statuses[i] = b.post("pay?cents=200") })
	}
	requests.Wait()
	return statuses
}

// TestPay needs no server: the locks are in memory, and the bookings in a file. Its waits take no real time.
func TestPay(t *testing.T) {
	for name, test := range map[string]struct {
		before   func(b *bank, kit *mutextest.Kit)
		statuses []int // of payments of 200 cents, sent at once
		balance  int
	}{
		"five at once cannot overdraw": {func(*bank, *mutextest.Kit) {}, []int{200, 200, 402, 402, 402}, 100},
		"held":                         {func(_ *bank, kit *mutextest.Kit) { kit.Hold("account/42") }, []int{409}, 500},
		"down":                         {func(_ *bank, kit *mutextest.Kit) { kit.Outage() }, []int{503}, 500},
		"lost": {func(b *bank, kit *mutextest.Kit) {
			b.verify = func(context.Context, int64) error {
				kit.Lose("account/42")
				return nil
			}
		}, []int{503}, 500},
		"lost, and the work has its own error": {func(b *bank, kit *mutextest.Kit) {
			b.verify = func(context.Context, int64) error {
				kit.Lose("account/42")
				return errors.New("signal: killed")
			}
		}, []int{503}, 500},
		"the work fails": {func(b *bank, _ *mutextest.Kit) {
			b.verify = func(context.Context, int64) error { return errors.New("declined") }
		}, []int{500}, 500},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kit := mutextest.New(t, mutex.Config{})
				mutex.SetDefault(kit.Client)
				b, err := openBank(t.Context(), kit.Client, "sqlite:"+filepath.Join(t.TempDir(), "bank.db"))
				require.NoError(t, err)
				defer b.db.Close()
				require.Equal(t, http.StatusOK, b.post("deposit?cents=500"))

				test.before(b, kit)
				assert.ElementsMatch(t, test.statuses, b.payAtOnce(len(test.statuses)))
				var balance int
				require.NoError(t, b.db.QueryRowContext(t.Context(), "SELECT sum(cents) FROM bookings").Scan(&balance))
				assert.Equal(t, test.balance, balance)
			})
		})
	}
}
