package mssql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
)

// nothing is a connection without functions.
type nothing struct{ driver.Conn }

func (nothing) Close() error { return nil }

// TestSlowLogins runs logins in fake time. script says how long each one takes, and how it ends.
func TestSlowLogins(t *testing.T) {
	type outcome struct {
		after time.Duration
		err   error
	}
	const never = time.Hour
	errGone := errors.New("the node is gone")
	run := func(name string, script []outcome, check func(t *testing.T, c *ownSessions, begun *atomic.Int64)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var begun atomic.Int64
				c := newConnector(nil, func(ctx context.Context, _ *sockets) (driver.Conn, error) {
					does := script[min(int(begun.Add(1)), len(script))-1]
					select {
					case <-time.After(does.after):
						return nothing{}, does.err
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				})
				sessions := newOwnSessions(c, 4)
				check(t, sessions, &begun)
				require.NoError(t, sessions.close())
			})
		})
	}
	// connect takes a session with a time limit of one second.
	connect := func(c *ownSessions) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := c.take(ctx, call{})
		return err
	}

	run("CON-01 a hanging login is replaced", []outcome{{never, nil}, {0, nil}}, func(t *testing.T, c *ownSessions, begun *atomic.Int64) {
		for range 3 {
			require.ErrorIs(t, connect(c), context.DeadlineExceeded)
		}
		assert.EqualValues(t, 1, begun.Load())
		require.NoError(t, connect(c), "the second login reaches another node")
		assert.EqualValues(t, 2, begun.Load())
	})

	run("LIV-01 the number of hanging logins is limited", []outcome{{never, nil}}, func(t *testing.T, c *ownSessions, begun *atomic.Int64) {
		for start := time.Now(); time.Since(start) < time.Minute; {
			require.Error(t, connect(c))
		}
		assert.EqualValues(t, 5, begun.Load(), "after 0, 3, 9, 21 and 45 seconds")
	})

	run("a failed login is not reported while another one is running for the caller",
		[]outcome{{5 * time.Second, errGone}, {3 * time.Second, nil}}, func(t *testing.T, c *ownSessions, _ *atomic.Int64) {
			require.Error(t, connect(c))
			time.Sleep(3 * time.Second)
			_, err := c.take(context.Background(), call{})
			require.NoError(t, err)
		})

	run("the failure of the last login is reported", []outcome{{5 * time.Second, errGone}, {2 * time.Second, errGone}}, func(t *testing.T, c *ownSessions, _ *atomic.Int64) {
		require.Error(t, connect(c))
		time.Sleep(3 * time.Second)
		start := time.Now()
		_, err := c.take(context.Background(), call{})
		require.ErrorIs(t, err, errGone)
		assert.Equal(t, 2*time.Second, time.Since(start), "the caller gets the error of the last login")
	})
}

// TestRefusedLogins checks logins that the server refuses.
func TestRefusedLogins(t *testing.T) {
	for name, test := range map[string]struct {
		number int32
		class  error
		remedy string
	}{
		"too little memory": {701, store.ErrUnavailable, ""},
		"an unknown number": {4711, store.ErrUnavailable, ""},
		"the password":      {18456, store.ErrMisconfigured, "refused the login"},
	} {
		bubble(t, "rule 16: "+name, func(t *testing.T) {
			sim, c := dialing(t, mssqlsim.Options{})
			sim.Wire.Inject(tds.Fault{Place: tds.AtLogin, Effect: tds.Fail(tds.Message{Number: test.number, Class: 14, Text: "no"})})
			for range 20 {
				_, err := c.take(t.Context(), call{})
				err = classify(t.Context(), "acquire", false, false, table{}, err)
				require.ErrorIs(t, err, test.class)
				require.ErrorContains(t, err, test.remedy)
				require.NotErrorIs(t, err, store.ErrUnclear)
				require.NotContains(t, err.Error(), "certificate")
			}
			assert.Empty(t, c.connector.open.all(), "all sockets are closed")
			synctest.Wait()
			assert.Zero(t, sim.Wire.Stats().Open)
		})
	}
}

// TestDistrust checks what an error means for other connections.
func TestDistrust(t *testing.T) {
	sim := mssqlsim.New(mssqlsim.Options{})
	defer sim.Close()
	_, p, err := open(sim.DSN(), 2)
	require.NoError(t, err)
	defer func() { assert.NoError(t, p.close()) }()
	ask := func(ctx context.Context) error {
		return p.query(ctx, call{op: "ask", sql: "SELECT @p1;", args: []any{1}}, func() {}, func(*sql.Rows) error { return nil })
	}
	require.NoError(t, ask(t.Context()))
	busy, err := p.sessions.take(t.Context(), call{})
	require.NoError(t, err)
	require.NoError(t, ask(t.Context()))
	p.sessions.put(busy, nil)

	t.Run("a caller's timeout does not affect other connections", func(t *testing.T) {
		ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
		defer cancel()
		require.ErrorIs(t, ask(ctx), store.ErrUnavailable)
		assert.Equal(t, 2, p.db.Stats().OpenConnections)
	})
	t.Run("a dead connection affects the others", func(t *testing.T) {
		sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Close(tds.RST), Times: 1})
		require.ErrorIs(t, ask(t.Context()), store.ErrUnclear)
		assert.Zero(t, p.db.Stats().OpenConnections)
		require.NoError(t, ask(t.Context()))
	})
}
