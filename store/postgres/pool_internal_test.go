package postgres

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The driver opens its minimum of connections in the background, so counting them would prove nothing.
func TestNoPoolKeepsTheApplicationsMinimumOfConnections(t *testing.T) {
	for _, dsn := range []string{
		"postgres://app@127.0.0.1:1/orders?pool_min_conns=10&pool_min_idle_conns=5",
		"host=127.0.0.1 port=1 dbname=orders pool_min_conns=10 pool_min_idle_conns=5",
	} {
		s, err := Open(dsn, Config{Replicas: []string{dsn}})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, s.Close()) })

		replica := s.server.Replicas()[0].Node.(node)
		for _, p := range []*pool{s.pool, replica.pool} {
			assert.Zero(t, p.Config().MinConns, dsn)
			assert.Zero(t, p.Config().MinIdleConns, dsn)
		}
		assert.Empty(t, s.Advice())
	}
}
