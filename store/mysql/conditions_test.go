package mysql_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestConditions(t *testing.T) { runRaces(t, func(*mysql.Store) {}) }

func TestConditionsOfTheTextsForManyClaims(t *testing.T) {
	pace.Long(t)
	runRaces(t, (*mysql.Store).UseLists)
}

func newStopped(t *testing.T) *stopped {
	h := &stopped{home: newHome(t)}
	h.address = h.url()
	h.micros.Store(time.Date(2026, 5, 6, 7, 8, 9, 0, time.UTC).UnixMicro())
	return h
}

func runRaces(t *testing.T, prepare func(*mysql.Store)) {
	h := newStopped(t)
	rival := h.open()
	rival.StopSweeps()

	stepper := situations.NewStepper(t)
	setClock := func(text string) string { return atMicros(h.micros.Load(), text) }
	s := h.closing(mysql.OpenStepwise(h.address, setClock, stepper.Pause))
	s.StopSweeps()
	prepare(s)

	situations.Races{
		Store:     s,
		Rival:     rival,
		DB:        h.db(),
		Table:     "leasehold_leases",
		LockAll:   "SELECT owner FROM leasehold_leases FOR UPDATE NOWAIT",
		Sweep:     s.SweepAll,
		StepClock: func(d time.Duration) { h.micros.Add(d.Microseconds()) },
		Stepper:   stepper,
	}.Test(t)
}

// A failover may lose the latest values of the token counter.
func TestEveryKindOfGrantSurvivesALostTokenCounter(t *testing.T) {
	for form, prepare := range map[string]func(*mysql.Store){"one": func(*mysql.Store) {}, "many": (*mysql.Store).UseLists} {
		t.Run(form, func(t *testing.T) {
			h := newStopped(t)
			s := h.open()
			s.StopSweeps()
			prepare(s)
			_, latest := h.grant(s, "first")

			for _, c := range []store.Claim{
				{Name: "a", Owner: "insert", TTL: time.Second},
				{Name: "a", Owner: "takeover", TTL: time.Hour},
				{Name: "a", Owner: "handoff", TTL: time.Hour, Predecessor: "takeover"},
				{Name: "b", Owner: "waiter", TTL: time.Hour, Waits: true, Waited: time.Second},
			} {
				h.ask("TRUNCATE leasehold_leases_tokens")
				h.micros.Add(time.Second.Microseconds())
				lease, err := s.Acquire(t.Context(), c)
				require.NoError(t, err, c.Owner)
				require.Greater(t, lease.Token, latest.Token, c.Owner)
				latest = lease
			}
		})
	}
}
