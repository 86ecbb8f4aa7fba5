package integration

import (
	"context"
	"database/sql"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// TestRecipeEndsATransactionThatStopsBeforeItsFence uses the DSNs of the leader's recipe. To the server, a transaction that
// sends nothing looks like that of a frozen leader.
func TestRecipeEndsATransactionThatStopsBeforeItsFence(t *testing.T) {
	t.Parallel()
	pace.Long(t) // it waits for the timeout
	for server, driver := range map[string]string{"PostgreSQL": "pgx", "MariaDB": "mysql", "MySQL": "mysql"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			if server == "MariaDB" && !mysqltest.MariaDB() {
				t.Skip("only MariaDB has this variable")
			}
			db := s.connect(t, withAdvisedTimeout(t, s.dsn, server))
			require.NoError(t, s.locks.DoTx(t.Context(), db, "leader", appendEvent))

			frozen, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			require.NoError(t, incrementEvents(t.Context(), frozen))

			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			require.NoError(t, s.locks.DoTx(ctx, db, "leader", incrementEvents), "the successor")
			require.Error(t, frozen.Commit())

			var n int
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT n FROM events").Scan(&n), "the pool has recovered")
			assert.Equal(t, 2, n, "only the successor has added 1")
		})
	}
}

func incrementEvents(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "UPDATE events SET n = n + 1")
	return err
}

// withAdvisedTimeout adds the parameter that the manual prints for the server.
func withAdvisedTimeout(t *testing.T, dsn, server string) string {
	advice := map[string]struct{ page, parameter string }{
		"PostgreSQL": {"postgresql.md", "idle_in_transaction_session_timeout"},
		"MariaDB":    {"mysql.md", "idle_transaction_timeout"},
		"MySQL":      {"mysql.md", "wait_timeout"},
	}[server]
	page, err := os.ReadFile("../../docs/" + advice.page)
	require.NoError(t, err)
	setting := regexp.MustCompile(advice.parameter + `=\w+`).FindString(string(page))
	require.NotEmpty(t, setting, "the manual has no timeout for %s", server)

	if strings.Contains(dsn, "?") {
		return dsn + "&" + setting
	}
	return dsn + "?" + setting
}
