package mssql_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

const denial = "DENY VIEW DEFINITION"

// blind opens a store whose login is denied VIEW DEFINITION. An administrator runs the statements first.
func blind(t *testing.T, sim *mssqlsim.Server, statements ...string) *mssql.Store {
	t.Helper()
	const password = "Pass-w0rd"
	sim.Node.AddOwner(mssqlsim.User, mssqlsim.Password)
	sim.Node.AddBlindUser("app", password)
	admin := database(t, sim)
	for _, statement := range statements {
		exec(t, admin, statement)
	}

	st, err := mssql.OpenSim(sim.DSNFor("app", password), mssql.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	return st
}

// setupScripts returns the scripts that create the table, and grant the login of [blind] its permissions.
func setupScripts(t *testing.T) (schema, grants string) {
	t.Helper()
	schema, err := mssql.Schema(mssql.Config{})
	require.NoError(t, err)
	grants, err = mssql.Grants(mssql.Config{}, "app")
	require.NoError(t, err)
	return schema, grants
}

func TestSetupNamesTheDenialThatHidesTheTable(t *testing.T) {
	t.Parallel()
	schema, grants := setupScripts(t)
	const mayCreate = "GRANT CREATE TABLE TO app; GRANT ALTER ON SCHEMA::lease TO app"
	for name, statements := range map[string][]string{
		"the login has the four permissions": {schema, grants},
		"the login may also create tables":   {schema, grants, mayCreate},
		"the login creates the table":        {"CREATE SCHEMA lease", mayCreate},
	} {
		bubble(t, name, func(t *testing.T) {
			st := blind(t, server(t), statements...)
			err := st.EnsureSchema(t.Context())
			require.ErrorIs(t, err, store.ErrMisconfigured)
			assert.ErrorContains(t, err, denial)

			found := st.Diagnose(t.Context())
			first := slices.IndexFunc(found, func(f store.Finding) bool { return f.Problem })
			require.GreaterOrEqual(t, first, 0)
			assert.Contains(t, found[first].Remedy, denial)
		})
	}
}

// lockInTurn acquires locks one after the other, so that no acquisition needs a batch.
func lockInTurn(t *testing.T, locks *mutex.Client, opts ...mutex.Option) (held []*mutex.Guard) {
	t.Helper()
	for i := range 20 {
		g, err := locks.Lock(t.Context(), fmt.Sprint("job/", i), opts...)
		require.NoError(t, err)
		t.Cleanup(func() { _ = g.Unlock() })
		held = append(held, g)
	}
	return held
}

func TestHiddenTableCostsNoGrantedLock(t *testing.T) {
	t.Parallel()
	schema, grants := setupScripts(t)
	bubble(t, "renewals", func(t *testing.T) {
		held := lockInTurn(t, client(t, blind(t, server(t), schema, grants), mutex.Config{}))

		time.Sleep(2 * time.Minute)
		for _, g := range held {
			require.NoError(t, context.Cause(g.Context()))
			require.NoError(t, g.Unlock())
		}
	})

	bubble(t, "minimum holds whose Unlock fails", func(t *testing.T) {
		sim := server(t)
		st := blind(t, sim, schema, grants)
		held := lockInTurn(t, client(t, st, mutex.Config{}), mutex.WithMinHold(time.Hour), mutex.WithHistory(0))

		sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Delay(time.Millisecond)}) // so that the calls overlap
		var unlocking errgroup.Group
		for _, g := range held {
			unlocking.Go(g.Unlock)
		}
		assert.ErrorContains(t, unlocking.Wait(), denial)

		time.Sleep(5 * time.Minute)
		for _, g := range held {
			_, err := st.Acquire(t.Context(), claim(g.Name(), time.Minute))
			assert.ErrorIs(t, err, store.ErrHeld, "the job must not run again")
		}
	})
}

func TestLocksNameTheDenialThatHidesTheTable(t *testing.T) {
	t.Parallel()
	schema, grants := setupScripts(t)
	bubble(t, "concurrent calls", func(t *testing.T) {
		sim := server(t)
		st := blind(t, sim, schema, grants)
		sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Delay(time.Millisecond)}) // so that the calls overlap

		var callers errgroup.Group
		for i := range 20 {
			callers.Go(func() error {
				_, err := st.Acquire(t.Context(), claim(fmt.Sprint("job/", i), time.Minute))
				return err
			})
		}
		err := callers.Wait()
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.ErrorContains(t, err, denial)
	})
}
