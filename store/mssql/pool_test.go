package mssql_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func refuseLogins(sim *mssqlsim.Server) *tds.Switch {
	return sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Fail(tds.Message{Number: 18456, Class: 14, Text: "Login failed"})})
}

func TestOldSessionStaysUntilItsSuccessorWorks(t *testing.T) {
	for _, ttl := range []time.Duration{2 * time.Minute, time.Hour} {
		bubble(t, fmt.Sprint("TTL ", ttl), func(t *testing.T) {
			sim := server(t)
			g, err := client(t, ready(t, sim), mutex.Config{TTL: ttl, Renew: ttl / 3}).Lock(t.Context(), "job")
			require.NoError(t, err)
			refused := refuseLogins(sim)
			time.Sleep(15*time.Minute + ttl)
			require.NoError(t, g.Err())
			assert.Less(t, refused.Count(), 30, "a server may lock out a login that fails often")

			refused.Off()
			last := tds.ConnID(sim.Wire.Stats().Accepted)
			time.Sleep(5*time.Minute + ttl)
			for _, conn := range sim.Wire.Conns() {
				assert.Greater(t, conn.ID, last, "an old session is still open")
			}
			require.NoError(t, g.Unlock())
			time.Sleep(10 * time.Minute)
			assert.Zero(t, sim.Wire.Stats().Open, "without locks no session keeps a serverless database awake")
		})
	}
}

func TestCallsShareTheLastSessionWhileLoginsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		st, refused := ready(t, sim), refuseLogins(sim)
		sim.SetPace(mssqlsim.Pace{Request: 10 * time.Millisecond})
		atOnce(20, func(int) {
			_, err := st.Get(t.Context(), "job")
			assert.ErrorIs(t, err, store.ErrNotFound)
		})
		assert.Equal(t, 1, refused.Count())
	})
}

func TestSmallBurstsShareOneSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "[Leases]"}, Place: tds.AtReply, Effect: tds.Delay(time.Millisecond)})
		for range 5 {
			atOnce(12, func(int) { _, _ = st.Get(t.Context(), "job") })
			time.Sleep(time.Minute)
		}
		assert.EqualValues(t, 1, sim.Wire.Stats().Logins)
	})
}

func TestSlowSessionIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		sim.SetPace(mssqlsim.Pace{Request: time.Minute})
		_, err := st.Acquire(t.Context(), claim("job", time.Hour))
		require.ErrorIs(t, err, store.ErrUnclear)
		require.ErrorContains(t, err, "no response within 15s")
		sim.SetPace(mssqlsim.Pace{})
		grant(t, st, claim("job", time.Hour))
		assert.EqualValues(t, 1, sim.Wire.Stats().Logins)
	})
}

func TestGetEndsWithItsContextWhileANewSessionIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := coldServer(t)
		for _, st := range []*mssql.Store{open(t, sim), borrow(t, sim)} {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			began := time.Now()
			_, err := st.Get(ctx, "job")
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, 100*time.Millisecond, time.Since(began))
		}
	})
}

func TestRenewalDoesNotWaitForThePauseBetweenLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		sim.SetPace(mssqlsim.Cold)
		st, held := ready(t, sim), claim("held", time.Hour)
		sim.SetPace(mssqlsim.Pace{})
		grant(t, st, held)
		defer sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtRequest, Effect: tds.Silence()}).Off()
		go func() { _, _ = st.Acquire(t.Context(), claim("hangs", time.Hour)) }()
		synctest.Wait()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := st.Renew(ctx, []store.Claim{held})
		require.NoError(t, err)
		assert.Equal(t, 100*time.Millisecond, time.Since(began))
	})
}

func TestLoginWaitsForAPerson(t *testing.T) {
	bubble(t, "who needs 50 seconds", func(t *testing.T) {
		sim := server(t)
		ready(t, sim)
		config, err := msdsn.Parse(sim.DSN())
		require.NoError(t, err)
		var prompts atomic.Int64
		connector, err := mssqldb.NewSecurityTokenConnector(config, func(ctx context.Context) (string, error) {
			prompts.Add(1)
			pause(ctx, 50*time.Second)
			return "token", ctx.Err()
		})
		require.NoError(t, err)
		connector.Dialer = &mssql.Network
		st, err := mssql.OpenConnector(connector, mssql.Config{})
		require.NoError(t, err)
		defer st.Close()
		atFirstResponse := make(chan int64)
		time.AfterFunc(49*time.Second, func() { atFirstResponse <- prompts.Load() })
		g, err := client(t, st, mutex.Config{}).Lock(t.Context(), "job", mutex.WithWait(time.Minute))
		require.NoError(t, err)
		assert.EqualValues(t, 1, <-atFirstResponse, "Lock's further attempts have asked again")
		require.NoError(t, g.Unlock())
	})
}

// switchedOff is a simulated network in which one host never responds.
type switchedOff string

func (host switchedOff) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if strings.HasPrefix(address, string(host)) {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	return mssql.Network.DialContext(ctx, network, address)
}

func TestFailoverPartnerIsReachedWithinOneAttempt(t *testing.T) {
	bubble(t, "the first server is off", func(t *testing.T) {
		sim := server(t)
		ready(t, sim)
		partner, _, err := net.SplitHostPort(sim.Wire.Addr().String())
		require.NoError(t, err)
		st, err := mssql.Open(strings.Replace(sim.DSN("failoverpartner="+partner), partner, "127.0.0.9", 1), mssql.Config{})
		require.NoError(t, err)
		defer st.Close()
		mssql.SetDialer(st, switchedOff("127.0.0.9"))
		began := time.Now()
		grant(t, st, claim("job", time.Hour))
		assert.Equal(t, 5*time.Second, time.Since(began))
	})
}

func TestLostRaceCostsNoReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		s, err := mssql.OpenSim(sim.DSN(), mssql.Config{MaxConns: 1})
		require.NoError(t, err)
		defer s.Close()
		require.NoError(t, s.EnsureSchema(t.Context()))
		before := sim.Wire.Stats().Resets
		loseRaces(t, s)
		require.Equal(t, before, sim.Wire.Stats().Resets)
	})
}

// loseRaces lets the only session of s meet a duplicate key inside a transaction, which must not stay open.
func loseRaces(t *testing.T, s *mssql.Store) {
	grant(t, s, claim("taken", time.Hour))
	for range 3 { // on Babelfish: as a text, and prepared
		_, err := mssql.Send(t.Context(), s, `BEGIN TRANSACTION;
INSERT INTO {table} ({columns}) SELECT {columns} FROM {table} WHERE LeaseName = N'taken';
COMMIT TRANSACTION; SELECT @p1;`)
		require.ErrorContains(t, err, "duplicate key")
		transactions, err := mssql.Send(t.Context(), s, "SELECT @@TRANCOUNT + @p1;")
		require.NoError(t, err)
		require.Zero(t, transactions)
	}
}

func TestReconnectIsExpensiveOnlyOnBabelfish(t *testing.T) {
	for _, babelfish := range []bool{false, true} {
		bubble(t, fmt.Sprint("Babelfish: ", babelfish), func(t *testing.T) {
			sim := simulated(t, mssqlsim.Options{Node: engine.Config{Babelfish: babelfish}})
			script, err := mssql.Schema(mssql.Config{})
			require.NoError(t, err)
			exec(t, database(t, sim), script)
			st := open(t, sim)
			assert.Equal(t, babelfish, st.ReconnectIsExpensive(t.Context()))
			assert.Zero(t, requests(sim, func() { st.ReconnectIsExpensive(t.Context()) }), "the result is cached")
		})
	}
}

func TestStaleConnectionsOfTheApplicationCostOneCall(t *testing.T) {
	for number, left := range map[int32]int{3906: 0, 976: 0, 40501: 29, 229: 30} {
		bubble(t, fmt.Sprint("error ", number), func(t *testing.T) {
			sim := server(t)
			ready(t, sim)
			db := database(t, sim)
			st, err := mssql.New(db, mssql.Config{})
			require.NoError(t, err)
			defer st.Close()
			sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtRequest, Effect: tds.Fail(tds.Message{Number: number, Class: 16, Text: "refused"})})
			idleAfterFailure := func() int {
				var conns [30]*sql.Conn
				db.SetMaxIdleConns(len(conns))
				for i := range conns {
					conns[i], err = db.Conn(t.Context())
					require.NoError(t, err)
				}
				for _, conn := range conns {
					require.NoError(t, conn.Close())
				}
				_, err = st.Acquire(t.Context(), claim("job", time.Minute))
				require.Error(t, err)
				return db.Stats().Idle
			}
			assert.Equal(t, left, idleAfterFailure())
			assert.GreaterOrEqual(t, idleAfterFailure(), 29, "the application must not lose its connections with every call")
			time.Sleep(time.Minute)
			assert.Equal(t, left, idleAfterFailure())
		})
	}
}
