package mssql_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// TestConfirmWithoutGroup uses independent servers as replicas. The chaos tests use the availability group of package
// mssqlsim.
func TestConfirmWithoutGroup(t *testing.T) {
	primary, other := server(t), simulated(t, mssqlsim.Options{Node: engine.Config{Name: "other"}})
	require.NoError(t, open(t, other).EnsureSchema(t.Context()))
	s, err := mssql.OpenSim(primary.DSN(), mssql.Config{Replicas: []string{primary.DSN(), other.DSN()}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	require.NoError(t, s.EnsureSchema(t.Context()))
	require.Positive(t, s.Replicas())
	lease := grant(t, s, claim("job", time.Minute))
	readExpiries := func() (time.Time, error) {
		t.Helper()
		confirmed, err := s.Confirm(t.Context(), []store.Lease{lease})
		require.Len(t, confirmed, 1)
		return confirmed[0], err
	}

	t.Run("the primary alone, or only writable databases, confirm nothing", func(t *testing.T) {
		confirmed, err := readExpiries()
		assert.ErrorIs(t, err, store.ErrUnavailable)
		assert.ErrorContains(t, err, "none of the replicas is a secondary")
		assert.Zero(t, confirmed)
	})

	t.Run("a row with the same name but another owner confirms nothing", func(t *testing.T) {
		grant(t, open(t, other), claim("job", time.Hour))
		other.Node.SetState(engine.ReadOnly)
		confirmed, err := readExpiries()
		assert.NoError(t, err)
		assert.Zero(t, confirmed)
	})

	t.Run("the earliest expiry counts", func(t *testing.T) {
		other.Node.SetState(engine.Online)
		c := store.Claim{Name: "second", Owner: store.NewOwner("test"), TTL: time.Minute}
		lease = grant(t, s, c)
		c.TTL = time.Second
		replicated := grant(t, open(t, other), c)
		other.Node.SetState(engine.ReadOnly)
		confirmed, err := readExpiries()
		assert.NoError(t, err)
		assert.Equal(t, replicated.Expires, confirmed)
	})

	t.Run("a replica that does not respond is named", func(t *testing.T) {
		other.Close()
		confirmed, err := readExpiries()
		assert.ErrorIs(t, err, store.ErrUnavailable)
		assert.ErrorContains(t, err, "replica 192.0.2.1")
		assert.Zero(t, confirmed)
	})
}
