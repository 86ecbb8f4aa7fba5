package mysql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

const (
	longAgo  = "2020-01-02"
	farAhead = "2999-01-01"
)

// fill inserts rows whose names begin with prefix. Their number must be a multiple of 100.
func (h *home) fill(prefix string, rows int, expires string) {
	h.ask(fmt.Sprintf(`INSERT INTO leasehold_leases
		WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 299)
		SELECT CONCAT('%s', a.i, '.', b.i), 'other/1', '2020-01-01', '2020-01-01', '%s', NULL
		FROM n AS a, n AS b
		WHERE a.i < %d AND b.i < 100`, prefix, expires, rows/100))
}

func (h *home) countRows() string { return h.ask("SELECT COUNT(*) FROM leasehold_leases") }

func TestSweepReadsTheLiveRowsOnce(t *testing.T) {
	const live = 20_000
	h := newHome(t)
	h.fill("a", live, farAhead)
	h.fill("größe ", 6*store.MaxBatch, longAgo)
	s := h.openAt(h.url(), mysql.Config{MaxConns: 1})

	s.SweepAll(t.Context())

	require.Equal(t, fmt.Sprint(live), h.countRows())
	read, err := s.RowsRead(t.Context())
	require.NoError(t, err)
	require.Greater(t, read, live)
	require.Less(t, read, 2*live)
}

func TestSweepGetsPastAWholeStepOfLockedRows(t *testing.T) {
	h := newHome(t)
	h.fill("a", store.MaxBatch, longAgo)
	h.fill("b", store.MaxBatch+100, longAgo)
	s := h.open()
	tx := h.lock(strings.Fields(h.ask("SELECT name FROM leasehold_leases WHERE name < 'b'"))...)

	s.SweepAll(t.Context())
	require.Equal(t, fmt.Sprint(store.MaxBatch), h.countRows())

	require.NoError(t, tx.Rollback())
	s.SweepAll(t.Context())
	require.Equal(t, "0", h.countRows())
}

func TestSweepStartsOverAfterAFailedStep(t *testing.T) {
	h := newHome(t)
	h.fill("b", 2*store.MaxBatch, longAgo)
	s := h.open()
	require.True(t, s.SweepStep(t.Context()))

	h.ask("RENAME TABLE leasehold_leases TO elsewhere")
	require.False(t, s.SweepStep(t.Context()))
	h.ask("RENAME TABLE elsewhere TO leasehold_leases")

	h.fill("a", 100, longAgo)
	s.SweepAll(t.Context())
	require.Equal(t, "0", h.countRows())
}
