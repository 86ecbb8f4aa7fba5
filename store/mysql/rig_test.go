package mysql_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	pace.Overlap()
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("os/exec.(*Cmd).Wait")) // for the shared server
}

// home is a database of one test, with the tables.
type home struct {
	*testing.T
	server   *mysqltest.Server
	database string
}

// newHome runs the test in parallel, on the shared server.
func newHome(t *testing.T) *home {
	t.Helper()
	t.Parallel()
	return homeOn(t, mysqltest.Shared(t))
}

func homeOn(t *testing.T, server *mysqltest.Server) *home {
	t.Helper()
	h := &home{T: t, server: server, database: server.Database(t)}
	script, err := mysql.Schema(mysql.Config{})
	require.NoError(t, err)
	h.ask(script)
	return h
}

// ask runs statements as root, and returns the first column of the result.
func (h *home) ask(statements string) string {
	h.Helper()
	outcome, err := h.server.Ask(context.WithoutCancel(h.Context()), "USE "+h.database+";"+statements)
	require.NoError(h, err, statements)
	return outcome
}

func (h *home) url() string { return mysqltest.URL(h.server.Address(), h.database) }

func (h *home) open() *mysql.Store { return h.openAt(h.url(), mysql.Config{}) }

func (h *home) openAt(address string, cfg mysql.Config) *mysql.Store {
	h.Helper()
	return h.closing(mysql.Open(address, cfg))
}

func (h *home) closing(s *mysql.Store, err error) *mysql.Store {
	h.Helper()
	require.NoError(h, err)
	h.Cleanup(func() { require.NoError(h, s.Close()) })
	return s
}

// remote opens a store behind a network that can fail.
func (h *home) remote(cfg mysql.Config) (*mysql.Store, *proxy.Proxy) {
	h.Helper()
	link, err := proxy.New(h.server.Address())
	require.NoError(h, err)
	h.Cleanup(link.Close)
	return h.openAt(mysqltest.URL(link.Address(), h.database), cfg), link
}

var users atomic.Int64

// user creates an account with the permissions of Grants. It returns its name, and its connection string without a password.
func (h *home) user(password string) (name, address string) {
	h.Helper()
	name = fmt.Sprint("app", users.Add(1))
	grants, err := mysql.Grants(mysql.Config{}, name)
	require.NoError(h, err)
	h.ask("CREATE USER " + name + " IDENTIFIED BY '" + password + "';" + grants)
	return name, "mysql://" + name + "@" + h.server.Address() + "/" + h.database
}

// db returns a pool like an application's, with the defaults of the driver and of the server.
func (h *home) db() *sql.DB {
	h.Helper()
	db, err := sql.Open("mysql", mysqltest.DSN(h.server.Address(), h.database))
	require.NoError(h, err)
	h.Cleanup(func() { require.NoError(h, db.Close()) })
	return db
}

// begin returns a transaction that has run some statements. It ends with the test at the latest.
func (h *home) begin(statements ...string) *sql.Tx {
	h.Helper()
	tx, err := h.db().BeginTx(context.WithoutCancel(h.Context()), nil)
	require.NoError(h, err)
	h.Cleanup(func() { _ = tx.Rollback() })
	for _, s := range statements {
		_, err := tx.ExecContext(h.Context(), s)
		require.NoError(h, err, s)
	}
	return tx
}

// lock returns a transaction that has locked the rows of some names.
func (h *home) lock(names ...string) *sql.Tx {
	h.Helper()
	var statements []string
	for _, name := range names {
		statements = append(statements, fmt.Sprintf("UPDATE leasehold_leases SET owner = owner WHERE name = X'%x'", name))
	}
	return h.begin(statements...)
}

// awaitWaiters returns when so many sessions of the database wait for a row.
func (h *home) awaitWaiters(n int) {
	h.Helper()
	h.await(`SELECT COUNT(*) >= ` + fmt.Sprint(n) + ` FROM information_schema.processlist
		WHERE db = DATABASE() AND id <> CONNECTION_ID()
		AND SUBSTRING_INDEX(info, ';', 1) LIKE '%OF l */%' AND SUBSTRING_INDEX(info, ';', 1) NOT LIKE '%SKIP LOCKED%'`)
}

// await repeats a query until its result is true.
func (h *home) await(question string) {
	h.Helper()
	require.Eventually(h, func() bool { return h.ask(question) == "1" }, time.Minute, 10*time.Millisecond, question)
}

func claim(name string) store.Claim {
	return store.Claim{Name: name, Owner: store.NewOwner("test"), TTL: time.Hour}
}

// grant acquires a name for a new owner.
func (h *home) grant(s store.Store, name string) (store.Claim, store.Lease) {
	h.Helper()
	c := claim(name)
	lease, err := s.Acquire(h.Context(), c)
	require.NoError(h, err)
	return c, lease
}

// one returns the error of a batch with one claim.
func one(results []store.Result, err error) error {
	if err != nil {
		return err
	}
	return results[0].Err
}

// unhurried opens a store that waits for a locked row until the test unlocks it.
func (h *home) unhurried() *mysql.Store {
	return h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string { return "SET innodb_lock_wait_timeout = 600;" + text }))
}

// later runs a call on another goroutine.
func later(call func() error) <-chan error {
	outcome := make(chan error, 1)
	go func() { outcome <- call() }()
	return outcome
}
