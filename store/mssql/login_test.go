package mssql

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// TestRefusedLogins checks logins that the server refuses.
func TestRefusedLogins(t *testing.T) {
	for name, test := range map[string]struct {
		number int32
		class  error
		remedy string
	}{
		"too little memory": {701, store.ErrUnavailable, ""},
		"an unknown number": {4711, store.ErrUnavailable, ""},
		"the password":      {18456, store.ErrMisconfigured, "refused the login"},
	} {
		bubble(t, name, func(t *testing.T) {
			sim, c := dialing(t, mssqlsim.Options{})
			sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Fail(tds.Message{Number: test.number, Class: 14, Text: "no"})})
			for range 20 {
				err := c.ping(t.Context())
				require.ErrorIs(t, err, test.class)
				require.ErrorContains(t, err, test.remedy)
				require.NotErrorIs(t, err, store.ErrUnclear)
				require.NotContains(t, err.Error(), "certificate")
			}
			assert.Empty(t, c.own.open.all(), "all sockets are closed")
			synctest.Wait()
			assert.Zero(t, sim.Wire.Stats().Open)
		})
	}
}

// TestDistrust checks what an error means for other connections.
func TestDistrust(t *testing.T) {
	sim := mssqlsim.New(mssqlsim.Options{})
	defer sim.Close()
	_, p, err := open(sim.DSN(), 6)
	require.NoError(t, err)
	defer func() { assert.NoError(t, p.Close()) }()
	ask := func(ctx context.Context) error {
		return p.Query(ctx, sqlpool.Call{Op: "ask", SQL: "SELECT @p1;", Args: []any{1}}, func() {}, func(*sql.Rows) error { return nil })
	}
	require.NoError(t, ask(t.Context()))
	require.NoError(t, p.Use(t.Context(), "keep busy", func(*sql.Conn) error { return ask(t.Context()) }))

	t.Run("a caller's timeout does not affect other connections", func(t *testing.T) {
		ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
		defer cancel()
		require.ErrorIs(t, ask(ctx), store.ErrUnavailable)
		assert.Equal(t, 2, p.Stats().OpenConnections)
	})
	t.Run("a dead connection affects the others", func(t *testing.T) {
		sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Close(tds.RST), Times: 1})
		require.ErrorIs(t, ask(t.Context()), store.ErrUnclear)
		assert.Zero(t, p.Stats().OpenConnections)
		require.NoError(t, ask(t.Context()))
	})
}

func TestEnsureSchemaRepeatsARefusedLoginOnlyAfterAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		down, refuses time.Duration
		refusals      int
		want          error
	}{
		"a container starts":                   {5 * time.Second, 25 * time.Second, 2, nil},
		"a wrong password after an outage":     {5 * time.Second, time.Hour, 3, store.ErrMisconfigured},
		"a wrong password on a running server": {0, time.Hour, 1, store.ErrMisconfigured},
	} {
		bubble(t, name, func(t *testing.T) {
			sim := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{Network: &Network}})
			if test.down > 0 {
				sim.Wire.Refuse()
				time.AfterFunc(test.down, sim.Wire.Listen)
			}
			refusal := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Fail(tds.Message{Number: 18456, Class: 14, Text: "Login failed."})})
			defer time.AfterFunc(test.refuses, refusal.Off).Stop()
			s, err := OpenSim(sim.DSN(), Config{})
			require.NoError(t, err)
			defer s.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			require.ErrorIs(t, s.EnsureSchema(ctx), test.want)
			assert.Equal(t, test.refusals, refusal.Count())
		})
	}
}
