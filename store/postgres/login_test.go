package postgres

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

// TestLoginLimit checks the time that a login to one host may take.
func TestLoginLimit(t *testing.T) {
	for dsn, want := range map[string][]time.Duration{
		"postgres://a,b/db": {3 * time.Second, 6 * time.Second, loginLimit}, // after 0, 6 and 60 s without a login
		"postgres://a/db":   {loginLimit, loginLimit, loginLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg, err := pgxpool.ParseConfig(dsn)
			require.NoError(t, err)
			l := &logins{life: t.Context(), maxAge: dial.MaxAge}
			l.configure(cfg)
			limit := func() time.Duration {
				c := cfg.ConnConfig.Copy()
				require.NoError(t, cfg.BeforeConnect(t.Context(), c))
				return c.ConnectTimeout
			}
			require.Equal(t, want[0], limit())
			require.Equal(t, want[0], limit(), "a second login at the same time")
			time.Sleep(6 * time.Second)
			require.Equal(t, want[1], limit())
			time.Sleep(54 * time.Second)
			require.Equal(t, want[2], limit())
			l.succeeded()
			require.Equal(t, want[0], limit())
		})
	}
}
