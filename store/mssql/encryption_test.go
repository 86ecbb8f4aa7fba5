package mssql_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// withoutMode returns a connection string that has no parameter encrypt, unless parameters do. The address of a server in
// memory is not a loopback address.
func withoutMode(sim *mssqlsim.Server, parameters ...string) string {
	query := url.Values{"database": {sim.Node.Database()}}
	for _, parameter := range parameters {
		key, value, _ := strings.Cut(parameter, "=")
		query.Set(key, value)
	}
	return sim.Wire.DSN(mssqlsim.User, mssqlsim.Password, query.Encode())
}

func TestPasswordGoesOnlyToAVerifiedServerByDefault(t *testing.T) {
	t.Parallel()
	login := func(t *testing.T, dsn string) error {
		s, err := mssql.OpenSim(dsn, mssql.Config{})
		require.NoError(t, err)
		defer s.Close()
		return s.EnsureSchema(t.Context())
	}

	bubble(t, "an unknown certificate", func(t *testing.T) {
		sim := server(t)
		err := login(t, withoutMode(sim))
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.Regexp(t, "certificate=FILE.*hostNameInCertificate=NAME.*TrustServerCertificate=true", err.Error())
		assert.Zero(t, sim.Wire.Stats().Logins)

		assert.NoError(t, login(t, withoutMode(sim, trust(t, sim)...)))
		assert.NoError(t, login(t, withoutMode(sim, "TrustServerCertificate=true")))
	})

	bubble(t, "a server without TLS", func(t *testing.T) {
		sim := simulated(t, mssqlsim.Options{Wire: tds.Options{Encryption: tds.EncryptionMissing}})
		err := login(t, withoutMode(sim))
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.ErrorContains(t, err, "encrypt=disable")
		assert.Zero(t, sim.Wire.Stats().Logins)

		assert.NoError(t, login(t, withoutMode(sim, "encrypt=disable")))
	})
}

func TestFailoverPartnerIsVerifiedUnderTheCommonName(t *testing.T) {
	t.Parallel()
	bubble(t, "the first server is off", func(t *testing.T) {
		const first = "192.0.2.9"
		sim := server(t)
		partner := sim.Wire.Addr().Addr().String()
		dsn := withoutMode(sim, append(trust(t, sim), "failoverpartner="+partner)...)

		s, err := mssql.Open(strings.Replace(dsn, partner, first, 1), mssql.Config{})
		require.NoError(t, err)
		defer s.Close()
		mssql.SetDialer(s, switchedOff(first))
		assert.NoError(t, s.EnsureSchema(t.Context()))
	})
}

func TestLockNamesAnUntrustedReplica(t *testing.T) {
	t.Parallel()
	bubble(t, "however the wait ends", func(t *testing.T) {
		primary, replica := server(t), server(t)
		s, err := mssql.OpenSim(withoutMode(primary, trust(t, primary)...), mssql.Config{Replicas: []string{withoutMode(replica)}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		require.NoError(t, s.EnsureSchema(t.Context()))
		locks := client(t, s, mutex.Config{})
		cause := "replica " + replica.Wire.Addr().String() + ": .*certificate is not trusted"

		_, err = locks.Lock(t.Context(), "job")
		require.ErrorIs(t, err, mutex.ErrMisconfigured)
		assert.Regexp(t, cause, err.Error())

		_, err = locks.Lock(t.Context(), "job", mutex.WithWait(time.Second))
		assert.Regexp(t, cause, err)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = locks.Lock(ctx, "job")
		assert.Regexp(t, cause, err)
	})
}
