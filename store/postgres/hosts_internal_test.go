package postgres

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

// A test commit that writes nothing waits for no standby. A primary that has lost its standbys would then count as one
// side of a split brain, and the store would not follow the failover.
func TestOnlyASubscriptionOfTheLockTablePreventsTheTestCommit(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	conn, err := pgconn.Connect(t.Context(), pgtest.Start(t).DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	leases := table{schema: "public", name: "team's locks"}
	require.NoError(t, conn.Exec(t.Context(), "CREATE TABLE prices (); CREATE TABLE "+leases.String()+
		" (name text, owner text, acquired timestamptz, renewed timestamptz, expires timestamptz)").Close())
	for subscribed, want := range map[string]string{"prices": "DELETE 1", leases.String(): "DELETE 0"} {
		subscribe := fmt.Sprintf("DELETE FROM pg_subscription_rel; INSERT INTO pg_subscription_rel VALUES (1, to_regclass(%s), 'r');", literal(subscribed))
		results, err := conn.Exec(t.Context(), subscribe+testCommitSQL(leases, "probe")).ReadAll()
		require.NoError(t, err)
		assert.Equal(t, want, results[len(results)-1].CommandTag.String(), subscribed)
	}
}
