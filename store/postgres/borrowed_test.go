package postgres_test

import (
	"context"
	"errors"
	"math"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// formerAddress stands for the address that a server had before a failover. It is never really dialed.
var formerAddress = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}

type movedConn struct{ net.Conn }

func (movedConn) RemoteAddr() net.Addr { return formerAddress }

// loseCancelRequests makes a pool's cancel requests hang. The driver sends them to the remote address of the broken
// connection, which is silent after a failover, whereas a login resolves the server's name again.
func loseCancelRequests(t *testing.T, cfg *pgxpool.Config) {
	dial := cfg.ConnConfig.DialFunc
	cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == formerAddress.String() {
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
			return nil, context.DeadlineExceeded
		}

		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return movedConn{conn}, nil
	}
}

// closeRecorder notes which of a pool's hooks have seen a closed connection.
type closeRecorder struct {
	mu    sync.Mutex
	hooks []string
}

func (r *closeRecorder) note(hook string, conn *pgx.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if conn.IsClosed() {
		r.hooks = append(r.hooks, hook)
	}
}

func (r *closeRecorder) TraceRelease(_ *pgxpool.Pool, data pgxpool.TraceReleaseData) {
	r.note("TraceRelease", data.Conn)
}

func TestDeadConnectionLeavesTheApplicationsPoolAtOnce(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*postgres.Store, *proxy.Proxy) error{
		"a statement": func(s *postgres.Store, network *proxy.Proxy) error {
			network.LoseResponse()
			_, err := s.Get(t.Context(), "job")
			return err
		},
		"the listener": func(s *postgres.Store, network *proxy.Proxy) error {
			return s.Listen(t.Context(), func(string) { network.Cut() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			var network *proxy.Proxy
			cfg, err := pgxpool.ParseConfig(change(pgtest.Shared(t), func(u *url.URL) {
				network = situations.StartProxy(t, u.Host)
				u.Host = network.Address()
			}))
			require.NoError(t, err)
			loseCancelRequests(t, cfg)
			var seen closeRecorder
			cfg.ConnConfig.Tracer = &multitracer.Tracer{PoolReleaseTracers: []pgxpool.ReleaseTracer{&seen}}
			cfg.BeforeClose = func(conn *pgx.Conn) { seen.note("BeforeClose", conn) }
			cfg.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
			pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(pool.Close)

			// With two connections in the pool, no login can run into the fault.
			openSecond := func(*pgxpool.Conn) error { return pool.Ping(t.Context()) }
			require.NoError(t, pool.AcquireFunc(t.Context(), openSecond))
			s, err := postgres.New(pool, postgres.Config{})
			require.NoError(t, err)
			defer s.Close()
			postgres.StopPings(s)

			require.Error(t, fail(s, network))
			require.Zero(t, pool.Stat().AcquiredConns())
			assert.Equal(t, []string{"TraceRelease", "BeforeClose"}, seen.hooks)
		})
	}
}

func TestHangingLoginsLeaveASlotInTheApplicationsPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reached := errors.New("the new primary was dialed")
		failoverEnds := time.Now().Add(9 * time.Second)
		cfg, err := pgxpool.ParseConfig("postgres://app@127.0.0.1/orders?sslmode=disable&pool_max_conns=4")
		require.NoError(t, err)
		cfg.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
		cfg.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			if time.Now().Before(failoverEnds) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nil, reached
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer pool.Close()
		s, err := postgres.New(pool, postgres.Config{})
		require.NoError(t, err)
		defer s.Close()

		renew := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return first(s.Renew(ctx, []store.Claim{claim("job", time.Minute)}))
		}
		for time.Now().Before(failoverEnds) {
			require.ErrorIs(t, renew(500*time.Millisecond), store.ErrUnavailable)
		}
		require.ErrorIs(t, renew(5*time.Second), reached)
	})
}

func TestOpenTransactionInTheApplicationsPool(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgtest.Shared(t)
	table := newTable(t, dsn)
	cfg, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	var spoiled atomic.Int64 // how many more connections arrive with an open transaction
	cfg.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (_ bool, err error) {
		left := spoiled.Add(-1)
		if left >= 0 {
			_, err = conn.Exec(ctx, "BEGIN")
		}
		return true, err
	}
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	require.NoError(t, err)
	defer pool.Close()
	s, err := postgres.New(pool, table)
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.EnsureSchema(ctx))

	spoiled.Store(math.MaxInt64)
	_, acquireErr := s.Acquire(ctx, claim("job", time.Hour))
	for _, err := range []error{acquireErr, s.Grant(ctx, "postgres")} {
		require.ErrorIs(t, err, store.ErrMisconfigured)
		require.ErrorContains(t, err, "arrive with an open transaction")
	}

	spoiled.Store(1)
	_, err = s.Acquire(ctx, claim("job", time.Hour))
	require.NoError(t, err)
	_, err = open(t, dsn, table).Acquire(ctx, claim("job", time.Hour))
	assert.ErrorIs(t, err, store.ErrHeld)
}
