package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

// recoveryLimit is how soon calls work again after an outage, according to docs/stores.md.
const recoveryLimit = 10 * time.Second

type lossyServer struct {
	name        string
	start       func(t *testing.T) (dsn string) // The server listens on all addresses of the private network.
	endsSession time.Duration                   // how soon it ends a dead session
	keepsIdle   bool                            // an idle connection has to survive an outage, because the server would not notice its end

	// sessions returns the sessions of a route that the server has to end if their client is gone.
	sessions func(t require.TestingT, r route, dsn string) []string
}

var lossyServers = []lossyServer{
	{name: "PostgreSQL", endsSession: 30 * time.Second, sessions: usedSessions, start: func(t *testing.T) string {
		return pgtest.Start(t, "listen_addresses = '0.0.0.0'").DSN()
	}},
	{name: "PgBouncer", endsSession: 30 * time.Second, keepsIdle: true, sessions: allSessions, start: func(t *testing.T) string {
		const advised = "tcp_keepidle = 5\ntcp_keepintvl = 2\ntcp_user_timeout = 25000"
		return pgtest.Start(t).Bouncer(t, advised, "listen_addr = 0.0.0.0", "max_client_conn = 500")
	}},
	{name: "MySQL", endsSession: time.Minute, keepsIdle: true, sessions: allSessions, start: func(t *testing.T) string {
		// The store's own limit of five minutes is too long to wait for, so package mysql has a test for its value.
		server := mysqltest.Start(t, "--bind-address=0.0.0.0", "--wait-timeout=40")
		return mysqltest.URL(server.Address(), server.Database(t))
	}},
}

func allSessions(t require.TestingT, r route, _ string) []string { return r.sockets(t, "src") }

// usedSessions returns the last statement of each PostgreSQL session of a route that has received one.
//
// The store asks for keepalives with a session's first statement. If a fault cuts off a login before that, only the
// server's own TCP settings end the session. Any fault can do so, because the clients also connect in the background.
func usedSessions(t require.TestingT, r route, dsn string) []string {
	ctx := r.t.Context()
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	defer conn.Close(ctx)

	const used = "SELECT query FROM pg_stat_activity WHERE application_name = $1 AND query <> '' AND pid <> pg_backend_pid()"
	rows, err := conn.Query(ctx, used, r.name())
	require.NoError(t, err)
	lastStatements, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return lastStatements
}

type networkFault struct {
	name      string
	cause     func(route) // It returns when the database can be reached again.
	times     int
	ttl       time.Duration
	losesLock bool
}

var networkFaults = []networkFault{
	{name: "outage", cause: route.outage, times: 3, ttl: time.Minute},
	{name: "failover", cause: route.failover, times: 1, ttl: time.Minute},
	{name: "pause", cause: route.pause, times: 1, ttl: 30 * time.Second, losesLock: true},
}

type lossyRow struct {
	server   lossyServer
	fault    networkFault
	activity string // idle, holding or busy
}

func lossyRows() (rows []lossyRow) {
	for _, server := range lossyServers {
		for _, fault := range networkFaults {
			for _, activity := range []string{"idle", "holding", "busy"} {
				rows = append(rows, lossyRow{server, fault, activity})
			}
		}
	}
	return rows
}

// These variables are set in the process of a row.
const (
	rowVar    = "LEASEHOLD_TEST_ROW"
	rowDSNVar = "LEASEHOLD_TEST_ROW_DSN"
)

// TestPacketLoss runs each kind of process through each network fault, on each server. The kernel has to drop the packets,
// because a proxy would respond to keepalives, and would tell the server about every connection that the client gives up.
//
// The test runs itself again in a private network, and there once more for each row, because a row pauses its process.
func TestPacketLoss(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	if os.Getenv(outerNamespacesVar) == "" {
		runInPrivateNetwork(t)
		return
	}
	requirePrivateNamespaces(t)

	if number, err := strconv.Atoi(os.Getenv(rowVar)); err == nil {
		lossyRows()[number].check(t, route{t, number}, os.Getenv(rowDSNVar))
		return
	}

	runProgram(t, "ip", "link", "set", "lo", "up")
	dsns := map[string]string{}
	for _, server := range lossyServers {
		dsns[server.name] = server.start(t)
	}

	for number, row := range lossyRows() {
		t.Run(row.server.name+"/"+row.fault.name+"/"+row.activity, func(t *testing.T) {
			t.Parallel()
			dsn := dsns[row.server.name]
			process := rerun(t, rowVar+"="+strconv.Itoa(number), rowDSNVar+"="+dsn)
			output, err := process.CombinedOutput()
			assert.NoError(t, err, "%s", output)

			// The process has exited, so any session that remains is dead.
			noneLeft := func(c *assert.CollectT) {
				assert.Empty(c, row.server.sessions(c, route{t, number}, dsn), "dead sessions")
			}
			require.EventuallyWithT(t, noneLeft, row.server.endsSession, time.Second)
		})
	}
}

func doNothing(context.Context) error { return nil }

// firstCalls prepare a client before the fault, and return the call that it makes afterward.
var firstCalls = map[string]func(t *testing.T, locks *mutex.Client, name string) func() error{
	"TryLock": func(t *testing.T, locks *mutex.Client, name string) func() error {
		return func() error {
			g, err := locks.TryLock(t.Context(), name)
			if err != nil {
				return err
			}
			return g.Unlock()
		}
	},
	"Holder": func(t *testing.T, locks *mutex.Client, name string) func() error {
		return func() error {
			_, _, err := locks.Holder(t.Context(), name)
			return err
		}
	},
	"Health": func(t *testing.T, locks *mutex.Client, _ string) func() error {
		return func() error { return locks.Health(t.Context()).Store }
	},
	"Unlock": func(t *testing.T, locks *mutex.Client, name string) func() error {
		g, err := locks.Lock(t.Context(), name, mutex.WithTTL(time.Hour)) // No renewal is due during the test.
		require.NoError(t, err)
		return g.Unlock
	},
}

// check is the process of a row. It has a client for each of the first calls, so that no call clears the way for another.
func (row lossyRow) check(t *testing.T, r route, directDSN string) {
	t.Setenv("PGAPPNAME", r.name())
	dsn := strings.Replace(directDSN, "127.0.0.1", r.register(), 1)
	cfg := leasehold.Config{Mutex: mutex.Config{TTL: row.fault.ttl, Renew: 2 * time.Second}}
	if row.activity == "idle" {
		cfg = leasehold.Config{}
	}

	ctx, stop := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()

	clients := map[string]*mutex.Client{}
	calls := map[string]func() error{}
	connections := map[string][]string{} // those that each client has opened before the fault
	var held []*mutex.Guard
	for method, prepare := range firstCalls {
		name := fmt.Sprint(r.number, "/", method)
		ofOthers := r.sockets(t, "dst")
		locks := open(t, dsn, cfg)
		clients[method] = locks
		calls[method] = prepare(t, locks, name)
		connections[method] = without(r.sockets(t, "dst"), ofOthers)

		switch row.activity {
		case "holding":
			g, err := locks.Lock(t.Context(), name+"/held")
			require.NoError(t, err)
			defer g.Unlock()
			held = append(held, g)
		case "busy":
			traffic.Go(func() {
				for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
					_ = locks.Do(ctx, name+"/busy", doNothing, mutex.WithWait(time.Second)) // It fails during the fault.
				}
			})
		}
	}
	if row.activity == "holding" {
		waiter := open(t, dsn, cfg) // On PostgreSQL, it has a connection for notifications.
		traffic.Go(func() { _ = waiter.Do(ctx, held[0].Name(), doNothing) })
	}

	require.NotEmpty(t, row.server.sessions(t, r, directDSN))
	mustReuse := row.server.keepsIdle && row.fault.name == "outage" && row.activity == "idle"
	neverLocked := []string{"Holder", "Health", "TryLock"} // A lock can start a sweep that runs into the next outage.
	for range row.fault.times {
		row.fault.cause(r)
		time.Sleep(recoveryLimit)

		for method, call := range calls {
			assert.NoError(t, call(), method)
		}
		for _, g := range held {
			assert.Equal(t, row.fault.losesLock, awaitRenewal(g) != nil, "lost: %v", g.Err())
		}

		if mustReuse {
			for _, method := range neverLocked {
				require.NotEmpty(t, connections[method])
				assert.Subset(t, r.sockets(t, "dst"), connections[method], "%s must keep its idle connection", method)
			}
		}
		neverLocked = []string{"Holder", "Health"}
	}

	if mustReuse {
		// During a request, the kernel must still give up before the call's own timeout, or a failover would be slow.
		// The client must be one that has never locked, because a sweep could occupy its idle connection.
		restore := r.dropPackets()
		defer restore()
		_, err := clients["Holder"].TryLock(t.Context(), "unreachable")
		kernelGaveUp := errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, io.ErrUnexpectedEOF) // pgx may read once more
		assert.True(t, kernelGaveUp, err)
	}
}

// awaitRenewal returns nil after the next renewal of a lock, or an error if the lock is lost first.
func awaitRenewal(g *mutex.Guard) error {
	before := g.Remaining()
	for tick := time.Tick(100 * time.Millisecond); g.Err() == nil; <-tick {
		now := g.Remaining()
		if now > before {
			return nil
		}
		before = now
	}
	return g.Err()
}

func without(all, unwanted []string) []string {
	return slices.DeleteFunc(all, func(s string) bool { return slices.Contains(unwanted, s) })
}
