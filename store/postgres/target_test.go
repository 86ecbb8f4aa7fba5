package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func TestConnectionStringThatAsksForAStandby(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	primary := pgtest.Start(t)
	ready(t, primary.DSN(), postgres.Config{})
	standby := primary.Standby(t, "standby", "")
	asking := func(value, hosts string) *postgres.Store {
		return open(t, "postgres://postgres@"+hosts+"/postgres?sslmode=disable&target_session_attrs="+value, postgres.Config{})
	}
	both := standby.Address() + "," + primary.Address()
	read := func(s *postgres.Store) {
		t.Helper()
		_, err := s.Get(t.Context(), "free")
		require.ErrorIs(t, err, store.ErrNotFound)
	}
	acquire := func(s *postgres.Store) error {
		_, err := s.Acquire(t.Context(), claim(store.NewOwner("job"), time.Minute))
		return err
	}

	// With prefer-standby, locks are taken on the primary, even after a read has connected to the standby.
	require.NoError(t, acquire(asking("prefer-standby", both)))
	s := asking("prefer-standby", both)
	read(s)
	require.NoError(t, acquire(s))
	require.False(t, finding(t, asking("prefer-standby", both), "permissions").Problem)
	other := postgres.Config{Table: "other"}
	require.NoError(t, open(t, "postgres://postgres@"+both+"/postgres?target_session_attrs=prefer-standby", other).EnsureSchema(t.Context()))

	// If the connection string rules the primary out, the error names the parameter.
	for value, hosts := range map[string]string{"standby": both, "read-only": both, "prefer-standby": standby.Address()} {
		err := acquire(asking(value, hosts))
		require.ErrorContains(t, err, "target_session_attrs="+value+" asks for such a server")
		require.NotContains(t, err.Error(), "may set")
	}

	// If a role is read-only on the primary too, only a program that reads gets the advice to accept that.
	exec(t, primary.DSN(), "CREATE ROLE monitor LOGIN SUPERUSER; ALTER ROLE monitor SET default_transaction_read_only = on")
	require.NoError(t, standby.CatchUp(t.Context(), primary))
	monitor := func(value, hosts string) *postgres.Store {
		return open(t, with(as(withHosts(hosts), "monitor"), "target_session_attrs", value), postgres.Config{})
	}
	for _, value := range []string{"any", "read-write"} {
		_, err := monitor(value, both).Get(t.Context(), "free")
		require.ErrorContains(t, err, primary.Address()+": read only connection (if this is the primary")
		require.NotContains(t, err.Error(), standby.Address()+": read only connection (")
		require.ErrorContains(t, err, "only reads may set target_session_attrs=primary")

		err = acquire(monitor(value, both))
		require.ErrorContains(t, err, "check default_transaction_read_only")
		require.NotContains(t, err.Error(), "target_session_attrs")
		require.NotContains(t, finding(t, monitor(value, both), "connection").Found, "target_session_attrs")
	}
	read(monitor("primary", both))
	require.ErrorContains(t, acquire(monitor("any", primary.Address())), "for a primary, check default_transaction_read_only")

	// A program that only reads needs no primary.
	require.NoError(t, primary.Stop())
	read(asking("prefer-standby", both))
}
