package main

import (
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

func TestEveryDatabase(t *testing.T) {
	pace.SkipUnlessExhaustive(t) // It starts servers.
	for name, start := range map[string]func(*testing.T) string{
		"SQLite":     func(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "bank.db") },
		"SQL Server": func(t *testing.T) string { return simtest.Run(t, mssqlsim.Options{}).DSN() },
		"PostgreSQL": func(t *testing.T) string { return pgtest.Start(t).DSN() },
		"MySQL URL": func(t *testing.T) string {
			server := mysqltest.Shared(t)
			return mysqltest.URL(server.Address(), server.Database(t))
		},
		"MySQL DSN": func(t *testing.T) string {
			server := mysqltest.Shared(t)
			return mysqltest.DSN(server.Address(), server.Database(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			address := start(t)
			locks, err := leasehold.Open(t.Context(), address, leasehold.Config{})
			require.NoError(t, err)
			defer locks.Close(t.Context())
			mutex.SetDefault(locks)
			for range 2 { // The second start finds the table.
				b, err := openBank(t.Context(), locks, address)
				require.NoError(t, err)
				b.wait = time.Minute // The machine may be busy.
				assert.Equal(t, http.StatusOK, b.post("deposit?cents=200"))
				if name == "SQL Server" { // The simulator has no SUM, so each booking counts as one cent there.
					b.sql.balance = "SELECT count(*) FROM bookings WHERE account = @p1"
					assert.Equal(t, http.StatusOK, b.post("pay?cents=1"))
				} else {
					assert.ElementsMatch(t, []int{200, 402, 402}, b.payAtOnce(3))
				}
				require.NoError(t, b.db.Close())
			}
		})
	}
}
