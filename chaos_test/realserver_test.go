package chaos

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// dsnVar names a real SQL Server. TESTING.md says how to start one.
const dsnVar = "LEASEHOLD_MSSQL_DSN"

// TestRealServer runs clients on a real server. Their networks fail, and other sessions lock their rows. For a slow
// server, the test uses longer leases, and more time.
func TestRealServer(t *testing.T) {
	dsn := os.Getenv(dsnVar)
	if dsn == "" {
		t.Skip("no real server: " + dsnVar + " is not set")
	}
	seeds := *seedsFlag
	if *durationFlag == 0 {
		seeds = 1
	}
	for seed := *seedFlag; seed < *seedFlag+uint64(seeds); seed++ {
		p := realTimeProfile()
		p.burst = 12
		s := newRealServer(t, dsn, p.clients)
		t.Logf("everything takes %d times as long as usual", s.pace)
		for _, d := range []*time.Duration{&p.duration, &p.quiet, &p.breaks, &p.moment, &p.ttls[0], &p.ttls[1]} {
			*d = s.slower(*d)
		}
		h, err := drive(p, seed, s)
		checkRuns(t, t.Name(), p, []realRun{{topology: s, seed: seed, history: h, err: err}})
		requireBatched(t, h)
	}
	t.Run("faults of the server", func(t *testing.T) {
		var names []string
		for _, f := range (&sqlServer{}).faults() {
			if !slices.ContainsFunc((&realServer{}).faults(), func(own fault) bool { return own.name == f.name }) {
				names = append(names, f.name)
			}
		}
		t.Skip("left out, because only the simulated server can fail like this: " + strings.Join(names, "; ") + "; failovers")
	})
}

// realServer is an SQL Server that its clients reach over links.
type realServer struct {
	table  mssql.Config
	links  [][]*proxy.Proxy
	stores []*mssql.Store
	admin  *mssql.Store // used by the operator
	db     *sql.DB      // for sessions that lock rows
	tally  tally
	pace   int           // how many times slower than usual the server is
	apart  time.Duration // the greatest difference between the server's clock and this machine's
}

func newRealServer(t *testing.T, dsn string, clients int) *realServer {
	s := &realServer{table: mssql.Config{Schema: "leasehold_test", Table: fmt.Sprint("Chaos ", time.Now().UnixNano())}}
	var err error
	s.db, err = sql.Open("sqlserver", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.db.Close()) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, s.db.PingContext(ctx), "%s is set, and the server does not respond", dsnVar)

	at, err := url.Parse(dsn)
	require.NoError(t, err)
	s.admin = s.open(t, *at, "operator")
	require.NoError(t, s.admin.EnsureSchema(ctx))
	t.Cleanup(func() {
		_, err := s.db.Exec("DROP TABLE " + s.name())
		require.NoError(t, err)
	})
	for i := range clients {
		l, err := proxy.New(net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), "1433")))
		require.NoError(t, err)
		t.Cleanup(l.Close)
		s.links = append(s.links, []*proxy.Proxy{l})
		over, query := *at, at.Query()
		if !query.Has("hostNameInCertificate") {
			query.Set("hostNameInCertificate", at.Hostname())
		}
		over.Host, over.RawQuery = l.Address(), query.Encode()
		s.stores = append(s.stores, s.open(t, over, app(i)))
	}
	s.measure(ctx, t)
	return s
}

func (s *realServer) open(t *testing.T, at url.URL, app string) *mssql.Store {
	query := at.Query()
	query.Set("app name", app)
	at.RawQuery = query.Encode()
	st, err := mssql.Open(at.String(), s.table)
	require.NoError(t, err)
	return st
}

// measure compares the clocks, and measures the first statements on a connection.
func (s *realServer) measure(ctx context.Context, t *testing.T) {
	sent := time.Now()
	c := store.Claim{Name: "measure", Owner: "one/1", TTL: time.Hour}
	_, err := s.stores[0].Acquire(ctx, c)
	require.NoError(t, err)
	_, err = s.stores[0].Release(ctx, []store.Claim{c})
	require.NoError(t, err)
	s.pace = min(1+int(time.Since(sent)/(300*time.Millisecond)), 10)

	var now time.Time
	sent = time.Now()
	require.NoError(t, s.db.QueryRowContext(ctx, "SELECT SYSDATETIMEOFFSET() WHERE 1 = @p1", 1).Scan(&now))
	s.apart = max(now.Sub(sent).Abs(), time.Until(now).Abs())
}

func (s *realServer) slower(d time.Duration) time.Duration { return time.Duration(s.pace) * d }

func (s *realServer) name() string { return "[" + s.table.Schema + "].[" + s.table.Table + "]" }

func (s *realServer) store(i int) store.Store { return s.stores[i] }

func (s *realServer) inspector() store.Inspector { return s.admin }

// ledger returns nil, because TestStaleCommit tests ledgers.
func (s *realServer) ledger() *ledger { return nil }

func (s *realServer) limits() limits {
	return limits{
		late: s.slower(3 * longest), outlives: true, timers: time.Second,
		clock: check.Clock{Skew: s.apart + 20*time.Millisecond, Grain: 2 * time.Millisecond},
	}
}

func (s *realServer) faults() []fault {
	all := append(onLinks(&s.tally, s.links), rowLocked(&s.tally, s.db, s.name(), s.slower(100*time.Millisecond)))
	for i := range all {
		all[i].longest = s.slower(all[i].longest)
	}
	return all
}

func (s *realServer) settle() {}

func (s *realServer) close() {
	for _, st := range append(s.stores, s.admin) {
		_ = st.Close()
	}
}
