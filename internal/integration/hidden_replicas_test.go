package integration

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/lease"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// opaque is a wrapper without an Unwrap method.
type opaque struct{ store.Store }

// transparent is a wrapper with an Unwrap method.
type transparent struct{ store.Store }

func (w transparent) Unwrap() store.Store { return w.Store }

// confirming is a wrapper that checks the replicas itself, and finds that they show every lease.
type confirming struct{ store.Store }

func (confirming) Replicas() int { return 1 }

func (confirming) Confirm(_ context.Context, leases []store.Lease) (shown []time.Time, _ error) {
	for _, l := range leases {
		shown = append(shown, l.Expires)
	}
	return shown, nil
}

// openStore opens another store on the service's database.
func (s *service) openStore(t *testing.T, replicas ...string) (st store.Store) {
	var err error
	switch s.driver {
	case "pgx":
		st, err = postgres.Open(s.dsn, postgres.Config{Replicas: replicas})
	case "mysql":
		st, err = mysql.Open(s.dsn, mysql.Config{Replicas: replicas})
	case "sqlserver":
		st, err = mssql.Open(s.dsn, mssql.Config{Replicas: replicas})
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.(io.Closer).Close()) })
	return st
}

func TestWrapperThatHidesReplicasGetsNoLock(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "mysql", "sqlserver"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			replicated := s.openStore(t, s.dsn)
			withBreaker, err := breaker.New(replicated, breaker.Config{})
			require.NoError(t, err)
			client := func(st store.Store) *mutex.Client {
				locks, err := mutex.New(st, mutex.Config{})
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, locks.Close(context.Background())) })
				return locks
			}
			refused := func(err error) {
				t.Helper()
				require.ErrorIs(t, err, mutex.ErrMisconfigured)
				require.ErrorContains(t, err, "Unwrap")
			}

			for _, hidden := range []store.Store{opaque{replicated}, transparent{opaque{transparent{replicated}}}, opaque{withBreaker}} {
				locks := client(hidden)
				_, err := locks.Lock(t.Context(), "job")
				refused(err)
				_, err = locks.Counted("job", 2).Lock(t.Context())
				refused(err)

				l, err := lease.New(hidden, "job", "app", time.Minute)
				require.NoError(t, err)
				refused(l.TryAcquire(t.Context()))
			}
			for row := range replicated.(store.Inspector).List(t.Context(), "") {
				t.Error("a refused lock has left a row:", row.Name)
			}

			for _, st := range []store.Store{opaque{s.openStore(t)}, confirming{replicated}, transparent{confirming{replicated}}} {
				require.NoError(t, client(st).Do(t.Context(), "job", func(context.Context) error { return nil }))
			}
			_, err = replicated.Acquire(t.Context(), store.Claim{Name: "job", Owner: store.NewOwner("app"), TTL: time.Minute})
			require.NoError(t, err, "the store's own caller decides about the replicas")
		})
	}
}
