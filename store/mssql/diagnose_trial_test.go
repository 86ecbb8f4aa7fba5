package mssql

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
)

// withTable runs f in fake time, with a store that has its table.
func withTable(t *testing.T, f func(*testing.T, *mssqlsim.Server, *Store)) {
	synctest.Test(t, func(t *testing.T) {
		sim := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{Network: &Network}})
		s, err := OpenSim(sim.DSN(), Config{})
		require.NoError(t, err)
		defer s.Close()
		require.NoError(t, s.EnsureSchema(t.Context()))
		f(t, sim, s)
	})
}

// everyStatement returns a match for each statement of a store. It uses reflection, so that it finds new statements too.
func everyStatement(t *testing.T, s *Store) map[string]tds.Match {
	many, err := s.pool.loadBatches(t.Context(), budget.Ordinary)
	require.NoError(t, err)
	matches := map[string]tds.Match{}
	for _, group := range []any{*s.sql, *many, struct{ listRange text }{s.table.text(rangeSQL)}} {
		for field, value := range reflect.ValueOf(group).Fields() {
			switch {
			case field.Name == "variant", field.Name == "surveyMasked": // the latter is only for Babelfish
				continue
			case field.Type == reflect.TypeFor[seeking]():
				value = value.FieldByName("hinted")
			}
			var versions []string
			for i := range value.Len() {
				versions = append(versions, value.Index(i).String())
			}
			matches[field.Name] = tds.Match{Func: func(s tds.Subject) bool { return slices.Contains(versions, s.Request.SQL) }}
		}
	}
	return matches
}

func problems(findings []store.Finding) []store.Finding {
	return slices.DeleteFunc(findings, func(f store.Finding) bool { return !f.Problem })
}

func TestDiagnoseSendsEveryStatement(t *testing.T) {
	withTable(t, func(t *testing.T, sim *mssqlsim.Server, s *Store) {
		sent := map[string]func() int{}
		for name, match := range everyStatement(t, s) {
			sent[name] = sim.Wire.Inject(tds.Fault{Place: tds.AtRequest, Match: match}).Count
		}
		require.Empty(t, problems(s.Diagnose(t.Context())))
		require.GreaterOrEqual(t, len(sent), 28)
		for name, count := range sent {
			assert.NotZero(t, count(), "Diagnose does not send %s", name)
		}
	})
}

func TestDiagnoseShowsTheErrorOfEveryStatement(t *testing.T) {
	pace.Long(t)
	withTable(t, func(t *testing.T, sim *mssqlsim.Server, s *Store) {
		for name, match := range everyStatement(t, s) {
			fault := sim.Wire.Inject(tds.Fault{Place: tds.AtRequest, Match: match, Effect: tds.Fail(tds.Message{Number: 8624, Class: 16, Text: "No plan."})})
			assert.Contains(t, fmt.Sprint(problems(s.Diagnose(t.Context()))), "No plan.", name)
			fault.Off()
		}
	})
}

func TestDiagnoseReportsAFallbackFromHints(t *testing.T) {
	withTable(t, func(t *testing.T, sim *mssqlsim.Server, s *Store) {
		fault := sim.Wire.Inject(tds.Fault{Place: tds.AtRequest, Effect: tds.Fail(tds.Message{Number: 8622, Class: 16, Text: "No plan."}),
			Match: tds.Match{Func: func(s tds.Subject) bool { return strings.Contains(s.Request.SQL, "FORCESEEK") }}})
		found := s.Diagnose(t.Context())
		assert.Regexp(t, "fallback.*No plan", fmt.Sprint(found))
		assert.Empty(t, problems(found))
		fault.Off()
		assert.NotContains(t, fmt.Sprint(s.Diagnose(t.Context())), "fallback")
	})
}

func TestConcurrentDiagnosesLeaveOtherLocksAlone(t *testing.T) {
	withTable(t, func(t *testing.T, _ *mssqlsim.Server, s *Store) {
		held, err := s.Acquire(t.Context(), store.Claim{Name: "job", Owner: "web/1", TTL: time.Hour})
		require.NoError(t, err)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { assert.Empty(t, problems(s.Diagnose(t.Context()))) })
		}
		wg.Wait()
		rows, _, err := s.page(t.Context(), "", "")
		require.NoError(t, err)
		require.Len(t, rows, 1)
		assert.Equal(t, held.Expires, rows[0].Expires)
	})
}

func TestDistantServerIsNoProblem(t *testing.T) {
	pace.Long(t)
	withTable(t, func(t *testing.T, sim *mssqlsim.Server, s *Store) {
		sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Delay(300 * time.Millisecond)})
		// Package doctor tests deadlines. Here, one that ended during the fence would stop the fake clock for good, because
		// database/sql then waits for a mutex until the delayed reply has arrived.
		assert.Empty(t, problems(s.Diagnose(t.Context())))
	})
}
