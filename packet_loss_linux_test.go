package leasehold_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

// TestPacketLoss checks that network outages leave no sessions behind. The kernel has to drop the packets, because a
// proxy would respond to keepalives, and would tell the server about every connection that the client gives up.
func TestPacketLoss(t *testing.T) {
	pace.Once(t)
	if os.Getenv(outerNetworkVar) == "" {
		runInPrivateNetwork(t)
		return
	}
	require.NotEqual(t, os.Getenv(outerNetworkVar), networkNamespace(t), "the machine's own network must not be changed")
	configureNetwork(t, "ip", "link", "set", "lo", "up")

	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		server := pgtest.Start(t)
		site := postgresSite(t, server, server.DSN())
		site.checkSessionsEnd(30 * time.Second)
	})
	t.Run("PgBouncer", func(t *testing.T) {
		t.Parallel()
		server := pgtest.Start(t)
		site := postgresSite(t, server, server.BouncerInMode(t, "session")) // A dead client would keep its session.
		site.checkIdleSessionSurvives()
	})
	t.Run("MySQL", func(t *testing.T) {
		t.Parallel()
		// The store's own limit of five minutes is too long to wait for, so package mysql has a test for its value.
		site := mysqlSite(t, mysqltest.Start(t, "--wait-timeout=20"))
		site.checkSessionsEnd(time.Minute)
	})
	t.Run("MySQL,idle", func(t *testing.T) {
		t.Parallel()
		site := mysqlSite(t, mysqltest.Start(t))
		site.checkIdleSessionSurvives()
	})
}

// outerNetworkVar is set in the process that has a network of its own. It names the namespace of that process's parent.
const outerNetworkVar = "LEASEHOLD_TEST_OUTER_NETWORK"

func networkNamespace(t *testing.T) string {
	name, err := os.Readlink("/proc/self/ns/net")
	require.NoError(t, err)
	return name
}

// runInPrivateNetwork runs the test again in a new network namespace, or skips it if that is not possible.
func runInPrivateNetwork(t *testing.T) {
	isolated := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		return cmd
	}
	for _, probe := range []*exec.Cmd{isolated("ip", "link", "set", "lo", "up"), isolated("nft", "add table ip probe")} {
		if output, err := probe.CombinedOutput(); err != nil {
			t.Skipf("it needs ip, nft and the privilege to create a network namespace: %v %s", err, output)
		}
	}

	self, err := os.Executable()
	require.NoError(t, err)
	cmd := isolated(self, "-test.run=^"+t.Name()+"$", "-test.v", "-test.parallel=4", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), outerNetworkVar+"="+networkNamespace(t))
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	require.NoError(t, err)
}

func configureNetwork(t *testing.T, program string, args ...string) {
	output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// lossySite is a private server whose network can fail.
type lossySite struct {
	t           *testing.T
	dsn         string
	ask         func(ctx context.Context, query string) (string, error)
	sessionsSQL string // lists the IDs of the stores' sessions
}

func postgresSite(t *testing.T, server *pgtest.Server, dsn string) lossySite {
	const sessions = "SELECT coalesce(string_agg(pid::text, ' '), '') FROM pg_stat_activity WHERE application_name = 'leasehold'"
	return lossySite{t: t, dsn: dsn, ask: server.Ask, sessionsSQL: sessions}
}

func mysqlSite(t *testing.T, server *mysqltest.Server) lossySite {
	database := server.Database(t)
	sessions := "SELECT id FROM information_schema.processlist WHERE db = '" + database + "'"
	return lossySite{t: t, dsn: mysqltest.URL(server.Address(), database), ask: server.Ask, sessionsSQL: sessions}
}

func (s lossySite) sessions(t require.TestingT) []string {
	ids, err := s.ask(s.t.Context(), s.sessionsSQL)
	require.NoError(t, err)
	return strings.Fields(ids)
}

// open returns a client with a store of its own, which stands for a process.
func (s lossySite) open(cfg leasehold.Config) *mutex.Client {
	locks, err := leasehold.Open(s.t.Context(), s.dsn, cfg)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = locks.Close(context.Background()) })
	return locks
}

// dropPackets drops all packets to and from the server until restore is called.
func (s lossySite) dropPackets() (restore func()) {
	address, err := url.Parse(s.dsn)
	require.NoError(s.t, err)
	table := "table ip outage" + address.Port()
	rules := fmt.Sprintf("type filter hook input priority 0; tcp dport %[1]s drop; tcp sport %[1]s drop;", address.Port())

	configureNetwork(s.t, "nft", table+" { chain input { "+rules+" }; }")
	return func() { configureNetwork(s.t, "nft", "delete "+table) }
}

// outages causes three outages, and calls recovered after each of them.
func (s lossySite) outages(recovered func()) {
	for range 3 {
		restore := s.dropPackets()
		time.Sleep(8 * time.Second) // A store gives up a connection after five seconds.
		restore()
		recovered()
	}
}

func doNothing(context.Context) error { return nil }

// checkSessionsEnd runs idle, holding, waiting and busy processes through the outages, and closes them. Any session that
// remains is dead, and the server must end it within the limit.
func (s lossySite) checkSessionsEnd(limit time.Duration) {
	t := s.t
	idle := s.open(leasehold.Config{})
	holder := s.open(leasehold.Config{Mutex: mutex.Config{TTL: 5 * time.Minute, Renew: 2 * time.Second}})
	waiter := s.open(leasehold.Config{})
	busy := s.open(leasehold.Config{})
	clients := []*mutex.Client{idle, holder, waiter, busy}

	held, err := holder.Lock(t.Context(), "held")
	require.NoError(t, err)
	defer held.Unlock()

	ctx, stop := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()

	traffic.Go(func() { assert.Error(t, waiter.Do(ctx, "held", doNothing)) }) // On PostgreSQL, it has a listener.
	for i := range 4 {
		traffic.Go(func() {
			for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
				_ = busy.Do(ctx, fmt.Sprint("busy/", i), doNothing, mutex.WithWait(time.Second)) // It fails in an outage.
			}
		})
	}

	s.outages(func() {
		for _, locks := range clients {
			require.NoError(t, locks.Do(t.Context(), rand.Text(), doNothing, mutex.WithWait(time.Minute)))
		}
	})
	require.NotEmpty(t, s.sessions(t))
	stop()
	traffic.Wait()
	require.NoError(t, held.Err())

	// So soon after an outage, a release may still time out. The connections are closed in either case.
	_ = held.Unlock()
	for _, locks := range clients {
		_ = locks.Close(t.Context())
	}

	noneLeft := func(t *assert.CollectT) { assert.Empty(t, s.sessions(t), "dead sessions") }
	require.EventuallyWithT(t, noneLeft, limit, 200*time.Millisecond)
}

// checkIdleSessionSurvives checks that a process that sends nothing during the outages needs no new session.
func (s lossySite) checkIdleSessionSurvives() {
	idle := s.open(leasehold.Config{MaxConns: 1})
	before := s.sessions(s.t)
	require.NotEmpty(s.t, before)

	s.outages(func() {
		_, _, err := idle.Holder(s.t.Context(), "job") // A lock could start a sweep, which might run into the next outage.
		require.NoError(s.t, err)
	})
	assert.Subset(s.t, before, s.sessions(s.t))

	// During a request, the kernel must still give up before the call's own timeout, or a failover would be slow.
	restore := s.dropPackets()
	defer restore()
	_, err := idle.TryLock(s.t.Context(), "job")
	assert.ErrorIs(s.t, err, syscall.ETIMEDOUT)
}
