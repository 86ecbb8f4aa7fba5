package mysql_test

import (
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/storetest"
)

// stopped is a home whose clock stands still.
type stopped struct {
	*home
	address string
	micros  atomic.Int64
}

func (h *stopped) open() *mysql.Store {
	return h.closing(mysql.OpenRewriting(h.address, mysql.Config{}, func(text string) string { return atMicros(h.micros.Load(), text) }))
}

// atMicros sets the session's clock for a batch. The server reads a float, which it may truncate or round, so
// atMicros adds a quarter of a microsecond.
func atMicros(now int64, text string) string {
	return fmt.Sprintf("SET timestamp = %d.%06d25;", now/1e6, now%1e6) + text
}

// TestConformance checks the rules as a user with only the permissions of Grants, and with a clock that can be set.
func TestConformance(t *testing.T) { conform(t, func(*mysql.Store) {}) }

// Most cases have one caller at a time, and would never use the batches for many.
func TestConformanceOfTheTextsForManyClaims(t *testing.T) {
	pace.Long(t)
	conform(t, (*mysql.Store).UseLists)
}

func conform(t *testing.T, prepare func(*mysql.Store)) {
	t.Parallel()
	var homes sync.Map
	of := func(st store.Store) *stopped {
		found, _ := homes.Load(st)
		return found.(*stopped)
	}
	open := func(h *stopped) store.Store {
		s := h.open()
		prepare(s)
		homes.Store(s, h)
		return s
	}
	step := func(_ *testing.T, st store.Store, d time.Duration) { of(st).micros.Add(d.Microseconds()) }
	storetest.Run(t, storetest.Harness{
		Exec: func(t *testing.T, f func(*testing.T)) {
			t.Parallel()
			f(t)
		},
		Open: func(t *testing.T) store.Store {
			h := &stopped{home: homeOn(t, mysqltest.Shared(t))}
			_, address := h.user("")
			h.address = address + "?ssl-mode=DISABLED"
			h.micros.Store(time.Date(2026, 5, 6, 7, 8, 9, 123456000, time.UTC).UnixMicro())
			return open(h)
		},
		Second: func(_ *testing.T, first store.Store) store.Store { return open(of(first)) },
		Begin:  func(_ *testing.T, st store.Store) *sql.Tx { return of(st).begin() },
		LockRow: func(t *testing.T, st store.Store, name string) func() {
			tx := of(st).lock(name)
			return func() { require.NoError(t, tx.Rollback()) }
		},
		OpenReplicated: replicated,
		StepClock:      step, Elapse: step, Exact: true, Granularity: time.Microsecond,
		PageSize: pace.ExhaustiveOrQuick(store.MaxBatch, 20), // two real pages take ten seconds
		Rounds:   pace.ExhaustiveOrQuick(5, 2), Surveys: true,
	})
}

// replicated opens a store on a new primary, with a replica that is stalled.
func replicated(t *testing.T) (store.Store, func()) {
	pace.Long(t)
	h := homeOn(t, mysqltest.Start(t))
	replica := h.server.Replica(t, "")
	resume, err := replica.Stall(t.Context())
	require.NoError(t, err)
	return h.openAt(h.url(), mysql.Config{Replicas: []string{h.url(), mysqltest.URL(replica.Address(), h.database)}}), func() {
		require.NoError(t, resume())
		require.NoError(t, replica.CatchUp(t.Context(), h.server))
		_, err := replica.Stall(t.Context())
		require.NoError(t, err)
	}
}
