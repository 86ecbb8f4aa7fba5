package main

import (
	"context"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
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
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
)

// In these tests, an account has the money for one payment. The INSERT of the first instance is slow, because it needs a
// row of the table gate that the test has locked. Then a fault happens, and the client retries on the second instance.

// product describes a kind of database server.
type product struct {
	// start returns a connection string, and a function that reports whether a statement waits at the gate.
	start    func(*testing.T) (address string, blocked func() bool)
	slowBook string // books a payment once the gate is open
	barrier  string // returns when the transaction of slowBook has ended
	balance  string // replaces the bank's query, unless it is empty
}

var products = map[string]product{
	"PostgreSQL": {
		start: func(t *testing.T) (string, func() bool) {
			server := pgtest.Start(t)
			return server.DSN(), func() bool {
				n, _ := server.Ask(t.Context(), "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event_type = 'Lock'")
				return n == "1"
			}
		},
		slowBook: "INSERT INTO bookings SELECT $1::bigint, $2::bigint FROM gate FOR UPDATE",
		barrier:  "DO $$ BEGIN LOCK TABLE gate; END $$", // An UPDATE could overtake the INSERT.
	},
	"MySQL": {
		start: func(t *testing.T) (string, func() bool) {
			server := mysqltest.Shared(t)
			return mysqltest.URL(server.Address(), server.Database(t)), func() bool {
				n, _ := server.Ask(t.Context(), "SELECT count(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'")
				return n == "1"
			}
		},
		slowBook: "INSERT INTO bookings SELECT ?, ? FROM gate FOR UPDATE",
		barrier:  lockGate,
	},
	"SQL Server": {
		start: func(t *testing.T) (string, func() bool) {
			server := simtest.Run(t, mssqlsim.Options{})
			return server.DSN(), func() bool {
				_, waiting := server.Node.Locks()
				return waiting == 1
			}
		},
		slowBook: lockGate + "; INSERT INTO bookings (account, cents) VALUES (@p1, @p2)",
		barrier:  lockGate,

		// The simulator has no SUM.
		balance: "IF EXISTS (SELECT 1 FROM bookings WHERE account = @p1 AND cents < 0) SELECT 0 ELSE SELECT 200",
	},
}

const (
	lockGate = "UPDATE gate SET turns = turns + 1"
	payment  = "pay?cents=200"
)

type instance struct {
	*bank
	locks *mutex.Client
}

func (p product) startInstance(t *testing.T, address string, cfg mutex.Config) instance {
	locks, err := leasehold.Open(t.Context(), address, leasehold.Config{Mutex: cfg})
	require.NoError(t, err)
	t.Cleanup(func() { _ = within(5*time.Second, locks.Close) })

	b, err := openBank(t.Context(), locks, address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.db.Close() })
	b.wait = time.Minute
	if p.balance != "" {
		b.sql.balance = p.balance
	}
	return instance{b, locks}
}

// service is two instances on one database.
type service struct {
	product
	first   instance
	second  instance
	network *proxy.Proxy // between the first instance and the database
	gate    *sql.Tx
	blocked func() bool

	hangUp func()   // disconnects the client of the first instance
	status chan int // the response of the first instance
}

// startService starts both instances. cfg applies to the first one.
func (p product) startService(t *testing.T, cfg mutex.Config) *service {
	address, blocked := p.start(t)
	s := &service{
		product: p,
		blocked: blocked,
		second:  p.startInstance(t, address, mutex.Config{}),
		status:  make(chan int, 1),
	}

	proxied, err := url.Parse(address)
	require.NoError(t, err)
	s.network, err = proxy.New(proxied.Host)
	require.NoError(t, err)
	t.Cleanup(s.network.Close)
	proxied.Host = s.network.Address()
	s.first = p.startInstance(t, proxied.String(), cfg)
	s.first.sql.book = p.slowBook

	require.Equal(t, http.StatusOK, s.second.post("deposit?cents=200"))
	s.exec(t, "CREATE TABLE gate (turns INT NOT NULL)")
	s.exec(t, "INSERT INTO gate (turns) VALUES (0)")
	s.gate, err = s.second.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = s.gate.ExecContext(t.Context(), lockGate)
	require.NoError(t, err)
	return s
}

func (s *service) exec(t *testing.T, statement string) {
	_, err := s.second.db.ExecContext(t.Context(), statement)
	require.NoError(t, err)
}

// beginPayment sends a request to a handler of the first instance, and returns when the server is running its INSERT.
func (s *service) beginPayment(t *testing.T, handler http.Handler) {
	mutex.SetDefault(s.first.locks)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, r)
		s.status <- response.Code
	}))
	t.Cleanup(server.Close)

	ctx, hangUp := context.WithCancel(t.Context())
	s.hangUp = hangUp
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/accounts/42/"+payment, nil)
	require.NoError(t, err)
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		response, err := server.Client().Do(request)
		if err == nil {
			_ = response.Body.Close()
		}
	})

	// InnoDB refreshes its list of transactions only if nobody has read it for 100 ms.
	require.Eventually(t, s.blocked, time.Minute, 200*time.Millisecond)
	mutex.SetDefault(s.second.locks)
}

// finish lets the slow INSERT run, and returns the number of payments after its transaction has ended.
func (s *service) finish(t *testing.T) (payments int) {
	require.NoError(t, s.gate.Commit())
	s.exec(t, s.barrier)

	row := s.second.db.QueryRowContext(t.Context(), "SELECT count(*) FROM bookings WHERE cents < 0")
	require.NoError(t, row.Scan(&payments))
	return payments
}

func TestFaultsDoNotPayTwice(t *testing.T) {
	pace.SkipUnlessExhaustive(t) // It starts servers.
	for name, p := range products {
		t.Run(name+"/slow statement", func(t *testing.T) {
			s := p.startService(t, mutex.Config{})
			s.beginPayment(t, s.first.routes())

			s.second.wait = 0
			assert.Equal(t, http.StatusConflict, s.second.post(payment))

			assert.Equal(t, 1, s.finish(t))
			assert.Equal(t, http.StatusOK, <-s.status)
			assert.Equal(t, http.StatusPaymentRequired, s.second.post(payment))
		})
		t.Run(name+"/client hangs up", func(t *testing.T) {
			s := p.startService(t, mutex.Config{})
			s.beginPayment(t, s.first.routes())

			s.hangUp()

			assert.Equal(t, http.StatusOK, s.second.post(payment))
			assert.Equal(t, 1, s.finish(t))
		})
		t.Run(name+"/shutdown", func(t *testing.T) {
			s := p.startService(t, mutex.Config{})
			s.beginPayment(t, s.first.routes())

			require.NoError(t, s.first.locks.Close(t.Context()))

			assert.Equal(t, http.StatusServiceUnavailable, <-s.status)
			assert.Equal(t, http.StatusOK, s.second.post(payment))
			assert.Equal(t, 1, s.finish(t))
		})
		t.Run(name+"/silent network", func(t *testing.T) {
			s := p.startService(t, mutex.Config{TTL: 10 * time.Second})
			s.beginPayment(t, s.first.routes())

			heal := s.network.Hold()
			assert.Equal(t, http.StatusOK, s.second.post(payment))
			assert.Equal(t, http.StatusServiceUnavailable, <-s.status, "whatever error the driver has returned")
			heal()

			assert.Equal(t, 1, s.finish(t))
		})
	}
}

// This control shows that the test above can see a second payment.
func TestHandlerWithoutDoTxPaysTwice(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	s := products["MySQL"].startService(t, mutex.Config{})
	s.beginPayment(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_ = mutex.Do(r.Context(), "account/42", func(ctx context.Context) error {
			var balance int
			err := s.first.db.QueryRowContext(ctx, s.first.sql.balance, 42).Scan(&balance)
			if err != nil || balance < 200 {
				return err
			}
			_, err = s.first.db.ExecContext(ctx, s.first.sql.book, 42, -200)
			return err
		})
	}))

	s.hangUp()

	assert.Equal(t, http.StatusOK, s.second.post(payment))
	assert.Equal(t, 2, s.finish(t))
}
