package mssql

import (
	"context"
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
)

// bubble runs f as a subtest in fake time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// dialing returns the sessions of a pool for a simulated server.
func dialing(t *testing.T, options mssqlsim.Options, parameters ...string) (*mssqlsim.Server, *ownSessions) {
	t.Helper()
	options.Wire.Network = &Network
	sim := simtest.Run(t, options)
	_, p, err := open(sim.DSN(parameters...), 4)
	require.NoError(t, err)
	p.own.dialer = &Network
	t.Cleanup(func() { assert.NoError(t, p.close()) })
	return sim, p.sessions.(*ownSessions)
}

// briefly returns a context for a caller with little time.
func briefly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// state returns the numbers of running logins, waiting callers and idle sessions.
func (o *ownSessions) state() (logins, waiting, idle int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.growth.logins), len(o.waiting), len(o.idle)
}

func TestConnector(t *testing.T) {
	for name, test := range map[string]struct {
		place      tds.Place
		encryption tds.Encryption
		parameter  string
	}{
		"CON-01 PRELOGIN is not answered":   {tds.AtAccept, tds.EncryptionOffered, "encrypt=disable"},
		"PRELOGIN is the last answer":       {tds.AtPrelogin, tds.EncryptionOffered, "encrypt=disable"},
		"the TLS handshake is not answered": {tds.AtPrelogin, tds.EncryptionRequired, "encrypt=true"},
		"strict encryption is not answered": {tds.AtAccept, tds.EncryptionRequired, "encrypt=strict"},
		"LOGIN7 is not answered":            {tds.AtLogin, tds.EncryptionOffered, "encrypt=disable"},
	} {
		bubble(t, name, func(t *testing.T) {
			sim, c := dialing(t, mssqlsim.Options{Wire: tds.Options{Encryption: test.encryption}}, test.parameter, "connection timeout=2")
			silent := sim.Wire.Inject(tds.Fault{Place: test.place, Effect: tds.Silence()})
			defer silent.Off()
			began := time.Now()
			_, err := c.take(briefly(t), call{})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, 50*time.Millisecond, time.Since(began))
			logins, waiting, _ := c.state()
			assert.Equal(t, 1, logins, "the login continues")
			assert.Zero(t, waiting)

			_, err = c.take(t.Context(), call{}) // waits for the running login, which reaches its limit
			require.ErrorContains(t, err, "timeout")
			assert.Equal(t, 2*time.Second, time.Since(began))
			synctest.Wait()
			logins, _, _ = c.state()
			assert.Zero(t, logins)
			assert.EqualValues(t, 1, sim.Wire.Stats().Accepted, "one login for both callers")
			sockets := len(c.connector.open.all())
			assert.Zero(t, sockets)
			for _, conn := range sim.Wire.Conns() {
				assert.True(t, conn.HungUp, "by the client, though the server still holds its end")
			}
		})
	}

	bubble(t, "many callers with little time share one login, and a later caller gets the connection", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		slow := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		for range 5 { // one after the other, like the retries for a short lease
			_, err := c.take(briefly(t), call{})
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		assert.EqualValues(t, 1, sim.Wire.Stats().Accepted)
		slow.Off()
		synctest.Wait()
		one, err := c.take(t.Context(), call{})
		require.NoError(t, err)
		another, err := c.take(t.Context(), call{})
		require.NoError(t, err)
		assert.EqualValues(t, 2, sim.Wire.Stats().Logins, "the second caller has its own login")
		c.put(one, nil)
		c.put(another, nil)
	})

	bubble(t, "two callers at once log in one after the other", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		held := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		conns := make(chan *session, 2)
		for range 2 {
			go func() {
				conn, err := c.take(t.Context(), call{})
				assert.NoError(t, err)
				conns <- conn
			}()
		}
		synctest.Wait()
		assert.Equal(t, 1, held.Count())
		held.Off()
		assert.NotSame(t, <-conns, <-conns)
	})

	bubble(t, "an idle connection is closed when its time is over", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		slow := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		_, err := c.take(briefly(t), call{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		slow.Off()
		time.Sleep(idleFor)
		synctest.Wait()
		assert.EqualValues(t, 1, sim.Wire.Stats().Logins)
		assert.Zero(t, sim.Wire.Stats().Open)
		_, _, idle := c.state()
		assert.Zero(t, idle)
	})

	bubble(t, "an idle connection that was taken stays open", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		slow := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		_, err := c.take(briefly(t), call{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		slow.Off()
		synctest.Wait()
		conn, err := c.take(t.Context(), call{})
		require.NoError(t, err)
		time.Sleep(2 * idleFor)
		require.NoError(t, conn.conn.PingContext(t.Context()))
		assert.EqualValues(t, 1, sim.Wire.Stats().Logins)
		c.put(conn, nil)
	})

	bubble(t, "a refused login is reported at once", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		refused := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Fail(tds.Message{Number: 18456, Class: 14, Text: "no"})})
		_, err := c.take(t.Context(), call{})
		require.Error(t, err)
		refused.Off()
		logins, waiting, idle := c.state()
		assert.Zero(t, logins+waiting+idle)
	})

	bubble(t, "no login starts for a caller that has left, nor after Close", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := c.take(ctx, call{})
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, c.close())
		_, err = c.take(t.Context(), call{})
		require.ErrorIs(t, err, store.ErrInvalid)
		assert.Zero(t, sim.Wire.Stats().Accepted)
	})

	bubble(t, "the next caller gets a connection that came too late for its own caller", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		slow := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		_, err := c.take(briefly(t), call{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		slow.Off()
		synctest.Wait()
		conn, err := c.take(t.Context(), call{})
		require.NoError(t, err)
		assert.EqualValues(t, 1, sim.Wire.Stats().Accepted)
		require.NoError(t, conn.conn.PingContext(t.Context()))
		c.put(conn, nil)
	})

	bubble(t, "a caller takes over a login whose own caller has left", func(t *testing.T) {
		sim, c := dialing(t, mssqlsim.Options{})
		slow := sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Silence()})
		_, err := c.take(briefly(t), call{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.AfterFunc(50*time.Millisecond, slow.Off)
		conn, err := c.take(t.Context(), call{})
		require.NoError(t, err)
		assert.EqualValues(t, 1, sim.Wire.Stats().Accepted)
		c.put(conn, nil)
	})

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
		synctest.Wait()
		logins, _, _ := st.pool.sessions.(*ownSessions).state()
		assert.Equal(t, 1, logins)
		began := time.Now()
		require.NoError(t, st.Close())
		for range 2 {
			require.Error(t, <-errs)
		}
		assert.Zero(t, time.Since(began))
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
