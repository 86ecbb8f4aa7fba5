package mssql

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
)

// bubble runs f as a subtest in fake time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// dialing returns a pool for a simulated server.
func dialing(t *testing.T, options mssqlsim.Options, parameters ...string) (*mssqlsim.Server, *pool) {
	t.Helper()
	options.Wire.Network = &Network
	sim := simtest.Run(t, options)
	_, p, err := open(sim.DSN(parameters...), 4)
	require.NoError(t, err)
	p.own.dialer = &Network
	t.Cleanup(func() { assert.NoError(t, p.Close()) })
	return sim, p
}

// briefly returns a context for a caller with little time.
func briefly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// ping uses a session.
func (p *pool) ping(ctx context.Context) error {
	return p.Use(ctx, "ping", func(conn *sql.Conn) error { return conn.PingContext(ctx) })
}

func TestLoginToASilentServerTimesOut(t *testing.T) {
	for name, test := range map[string]struct {
		place      tds.Place
		encryption tds.Encryption
		parameter  string
	}{
		"PRELOGIN gets no response":          {tds.AtAccept, tds.EncryptionOffered, "encrypt=disable"},
		"PRELOGIN is the last response":      {tds.AtPrelogin, tds.EncryptionOffered, "encrypt=disable"},
		"the TLS handshake gets no response": {tds.AtPrelogin, tds.EncryptionRequired, "encrypt=true"},
		"strict encryption gets no response": {tds.AtAccept, tds.EncryptionRequired, "encrypt=strict"},
		"LOGIN7 gets no response":            {tds.AtLogin, tds.EncryptionOffered, "encrypt=disable"},
	} {
		bubble(t, name, func(t *testing.T) {
			sim, c := dialing(t, mssqlsim.Options{Wire: tds.Options{Encryption: test.encryption}}, test.parameter, "connection timeout=2")
			silent := sim.Wire.Inject(tds.Fault{Place: test.place, Effect: tds.Silence()})
			defer silent.Off()
			began := time.Now()
			err := c.ping(briefly(t))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, 50*time.Millisecond, time.Since(began))
			assert.True(t, c.LoggingIn(), "the login continues")

			err = c.ping(t.Context()) // waits for the running login, which reaches its limit
			require.ErrorContains(t, err, "timeout")
			assert.Equal(t, 2*time.Second, time.Since(began))
			synctest.Wait()
			assert.False(t, c.LoggingIn())
			assert.EqualValues(t, 1, sim.Wire.Stats().Accepted, "one login for both callers")
			sockets := len(c.own.open.all())
			assert.Zero(t, sockets)
			for _, conn := range sim.Wire.Conns() {
				assert.True(t, conn.HungUp, "by the client, though the server still holds its end")
			}
		})
	}
}

func TestConnectorFailures(t *testing.T) {
	bubble(t, "Close ends logins that hang, and calls", func(t *testing.T) {
		sim := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{Network: &Network}})
		st, err := OpenSim(sim.DSN(), Config{})
		require.NoError(t, err)
		require.NoError(t, st.EnsureSchema(t.Context()))
		silent := sim.Wire.Inject(tds.Fault{Place: tds.AtWire, Effect: tds.Silence()})
		defer silent.Off()
		errs := make(chan error, 2)
		for range 2 { // one call uses the idle connection, the other one has to log in
			go func() {
				_, err := st.Get(context.WithoutCancel(t.Context()), "job")
				errs <- err
			}()
		}
		synctest.Sleep(budget.Patience)
		assert.True(t, st.pool.LoggingIn())
		began := time.Now()
		require.NoError(t, st.Close())
		for range 2 {
			require.Error(t, <-errs)
		}
		assert.Equal(t, time.Second, time.Since(began), "the time for a logout")
	})

	bubble(t, "an unknown certificate, and the port of another service", func(t *testing.T) {
		sim, _ := dialing(t, mssqlsim.Options{Wire: tds.Options{Encryption: tds.EncryptionRequired}})
		listener := Network.Listen()
		defer listener.Close()
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\nthis is no SQL Server at all"))
			}
		}()
		for _, dsn := range []string{sim.DSN("encrypt=true"), "sqlserver://" + listener.Addr().String() + "?encrypt=disable"} {
			st, err := OpenSim(dsn, Config{})
			require.NoError(t, err)
			_, err = st.Get(t.Context(), "job")
			require.ErrorIs(t, err, store.ErrMisconfigured, dsn)
			assert.ErrorContains(t, err, "certificate")
			require.NoError(t, st.Close())
		}
	})

	bubble(t, "a port without a server", func(t *testing.T) {
		sim, _ := dialing(t, mssqlsim.Options{})
		sim.Wire.Refuse()
		st, err := OpenSim(sim.DSN(), Config{})
		require.NoError(t, err)
		_, err = st.Get(t.Context(), "job")
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.NotErrorIs(t, err, store.ErrUnclear)
		require.NoError(t, st.Close())
	})

	bubble(t, "a connection is reset and dead connections are replaced before anything is sent", func(t *testing.T) {
		sim := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{Network: &Network}})
		st, err := OpenSim(sim.DSN(), Config{})
		require.NoError(t, err)
		defer st.Close()
		require.NoError(t, st.EnsureSchema(t.Context()))
		sim.Disconnect(tds.RST)
		synctest.Wait()
		assert.Zero(t, sim.Wire.Stats().Open)
		_, err = st.Get(t.Context(), "job")
		if err != nil { // the write may have succeeded before the reset arrived
			assert.NotErrorIs(t, err, store.ErrMisconfigured)
		}
		_, err = st.Get(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})
}

func TestSocketOfTheSession(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	s := &sockets{connector: newConnector(nil, nil)}
	defer s.close()
	dial := func() (client, server net.Conn) {
		client, err := s.DialContext(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		server, err = listener.Accept()
		require.NoError(t, err)
		return client, server
	}
	_, server := dial()
	other, _ := dial()
	require.NoError(t, other.Close()) // the driver dials all addresses at once, and keeps the fastest
	require.False(t, s.ended())
	require.NoError(t, server.Close())
	require.Eventually(t, s.ended, time.Minute, time.Millisecond)
}

type pipeDialer struct{}

func (pipeDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func TestCloseWhileASocketIsOpened(t *testing.T) {
	c := newConnector(nil, nil)
	c.dialer = pipeDialer{}
	dialled := make(chan struct{})
	go func() {
		defer close(dialled)
		for range 5000 {
			_, err := (&sockets{connector: c}).DialContext(t.Context(), "tcp", "db")
			assert.NoError(t, err)
		}
	}()
	for done := false; !done; {
		select {
		case <-dialled:
			done = true
		default:
		}
		require.NoError(t, c.Close())
	}
	assert.Empty(t, c.open.all())
}
