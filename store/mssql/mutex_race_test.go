package mssql_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// acquisitions matches the requests that acquire a lock.
var acquisitions = tds.Match{SQL: "INSERT INTO [lease].[Leases]"}

// steady has a TTL that is longer than any test.
var steady = mutex.Config{TTL: time.Minute}

// gone waits until a name has no row, which must be long before its lease would expire.
func gone(t *testing.T, st *mssql.Store, name string) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, err := st.Get(t.Context(), name)
		return errors.Is(err, store.ErrNotFound)
	}, 20*time.Second, 10*time.Millisecond, "the row of %q was not deleted", name)
}

// TestUnclear checks the unknown-outcome rule: a request that may have been applied, or may be applied later, leaves no orphan, and does
// not give a guard to a caller that has left.
func TestUnclear(t *testing.T) {
	t.Parallel()
	bubble(t, "canceled in flight, executed later", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		locks := client(t, st, steady)
		held := sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtRequest, Effect: tds.Silence(), Times: 1})
		defer held.Off()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := locks.Lock(ctx, "job")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		inserted(t, sim, held.Release)
		gone(t, st, "job")
	})

	bubble(t, "the response is lost, and the retry recognizes its own row", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		lost := sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtReply, Effect: tds.Close(tds.RST), Times: 2})
		g, err := client(t, st, steady).Lock(t.Context(), "job")
		require.NoError(t, err)
		assert.Equal(t, 2, lost.Count())
		row, err := st.Get(t.Context(), "job")
		require.NoError(t, err)
		assert.Equal(t, g.Owner(), row.Owner)
		require.NoError(t, g.Unlock())
		gone(t, st, "job")
	})

	bubble(t, "a first attempt is executed after the Unlock of the second", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		locks := client(t, st, mutex.Config{TTL: 3 * time.Second}) // an attempt is given up after 0.9 s
		held := sim.Wire.Inject(tds.Fault{Match: acquisitions, Place: tds.AtRequest, Effect: tds.Silence(), Times: 1})
		defer held.Off()
		deaf := sim.Wire.Inject(tds.Fault{Place: tds.AtAttention, Effect: tds.Silence()})
		defer deaf.Off()
		g, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
		inserted(t, sim, held.Release)
		again, err := client(t, st, steady).Lock(t.Context(), "job")
		require.NoError(t, err, "the name is free at the latest when the orphan's lease expires")
		assert.Greater(t, again.Token(), g.Token())
		assert.NoError(t, again.Unlock())
	})

	bubble(t, "a late acquisition of a lost guard does not take its name back", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		locks := client(t, st, brief)
		g, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		deaf := sim.Wire.Inject(tds.Fault{Place: tds.AtWire, Effect: tds.Silence()})
		<-g.Context().Done()
		deaf.Off()
		other, err := client(t, ready(t, sim), steady).Lock(t.Context(), "job")
		require.NoError(t, err)
		assert.ErrorIs(t, g.Unlock(), mutex.ErrLost)
		row, err := st.Get(t.Context(), "job")
		require.NoError(t, err)
		assert.Equal(t, other.Owner(), row.Owner)
		assert.NoError(t, other.Unlock())
	})
}

// inserted calls letGo, which continues an Acquire, and waits until that has committed a row.
func inserted(t *testing.T, sim *mssqlsim.Server, letGo func()) {
	t.Helper()
	gate := sim.Node.Gate(engine.AfterCommit, engine.Match{Contains: "COMMIT"})
	defer gate.Open()
	letGo()
	select {
	case <-gate.Arrived():
	case <-time.After(10 * time.Second):
		require.Fail(t, "nothing was inserted")
	}
}

// A statement is assigned a row version and is then delayed, while another owner acquires and releases the lock. The
// token of the delayed grant must still be the greater one. The simulator's own tests show that the first row version
// is smaller.
func TestTokenRace(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"of two insertions": "INSERT INTO [lease].[Leases]",
		"of two takeovers":  "(READCOMMITTEDLOCK)\nSET OwnerInstanceId",
	} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			st := ready(t, sim)
			late := open(t, sim)
			_, err := late.Get(t.Context(), "another")
			require.ErrorIs(t, err, store.ErrNotFound)
			sessions := sim.Node.Sessions() // the session of late is the last one
			if name == "of two takeovers" {
				exec(t, database(t, sim), `INSERT INTO lease.Leases (LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc)
					VALUES (N'job', @p1, SYSUTCDATETIME(), SYSUTCDATETIME(), SYSUTCDATETIME());`, "nobody")
			}
			gate := sim.Node.Gate(engine.RowVersionDrawn, engine.Match{Contains: statement, Session: sessions[len(sessions)-1]})
			defer gate.Open()
			locks := client(t, late, steady)
			response := make(chan *mutex.Guard, 1)
			go func() {
				defer close(response)
				if g, err := locks.Lock(context.WithoutCancel(t.Context()), "job"); assert.NoError(t, err) {
					response <- g
				}
			}()
			<-gate.Arrived() // it has drawn its number, but has not locked the row
			first, err := client(t, st, steady).Lock(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, first.Unlock())
			gate.Open()
			second := <-response
			require.NotNil(t, second)
			assert.Greater(t, second.Token(), first.Token())
			assert.NoError(t, second.Unlock())
		})
	}
}
