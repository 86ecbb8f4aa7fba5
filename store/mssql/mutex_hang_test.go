package mssql_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
)

// brief has a TTL that is short enough for a test: trust lasts 900 ms, and an attempt 300 ms.
var brief = mutex.Config{TTL: time.Second, Renew: 300 * time.Millisecond, Margin: 100 * time.Millisecond, Drain: time.Millisecond}

// hang describes a way in which the driver or the server does not respond.
type hang struct {
	name   string
	faults []tds.Fault
	logins bool // the fault affects only logins, so existing connections must be closed first
}

func hangs() []hang {
	at := func(place tds.Place, effect tds.Effect) tds.Fault {
		return tds.Fault{Place: place, Effect: effect}
	}
	return []hang{
		{name: "PRELOGIN never gets a response", logins: true, faults: []tds.Fault{at(tds.AtAccept, tds.Silence())}},
		{name: "silent after PRELOGIN, before TLS and LOGIN7", logins: true, faults: []tds.Fault{at(tds.AtPrelogin, tds.Silence())}},
		{name: "LOGIN7 never gets a response", logins: true, faults: []tds.Fault{at(tds.AtLogin, tds.Silence())}},
		{name: "a statement outlives its deadline, the attention is confirmed", faults: []tds.Fault{at(tds.AtRequest, tds.Silence())}},
		{name: "a statement outlives its deadline, the attention is not confirmed",
			faults: []tds.Fault{at(tds.AtRequest, tds.Silence()), at(tds.AtAttention, tds.Silence())}},
		{name: "the network drops all packets", faults: []tds.Fault{at(tds.AtWire, tds.Silence())}},
		{name: "silent in the middle of the rows", faults: []tds.Fault{at(tds.AtRow, tds.Silence()), at(tds.AtAttention, tds.Silence())}},
		{name: "executed, the response never comes", faults: []tds.Fault{at(tds.AtReply, tds.Silence())}},
		{name: "executed, the response comes when trust is over", faults: []tds.Fault{at(tds.AtReply, tds.Delay(2*time.Second))}},
		{name: "executed, the connection ends", faults: []tds.Fault{at(tds.AtReply, tds.Close(tds.FIN))}},
		{name: "the response is cut", faults: []tds.Fault{at(tds.AtReply, tds.Cut(60, tds.RST))}},
		{name: "an error after the first row", faults: []tds.Fault{at(tds.AtRow, tds.Fail(tds.Message{Number: 1205, Class: 13, Text: "deadlock"}))}},
		{name: "every connection is refused", logins: true, faults: []tds.Fault{at(tds.AtLogin, tds.Fail(tds.Message{Number: 40613, Class: 14, Text: "not available"}))}},
	}
}

// TestHang holds a lock while the server stops responding. The context is canceled when the trust window ends, each call returns within its time
// limit, and after the fault everything works again. The driver's hangs in COMMIT, and with batches without
// parameters, cannot occur, because the store uses neither.
func TestHang(t *testing.T) {
	t.Parallel()
	for _, h := range hangs() {
		bubble(t, h.name, func(t *testing.T) {
			sim := server(t)
			h.run(t, sim, client(t, ready(t, sim), brief))
		})
	}
}

func (h hang) run(t *testing.T, sim *mssqlsim.Server, locks *mutex.Client) {
	held, err := locks.Lock(t.Context(), "held")
	require.NoError(t, err)
	var switches []*tds.Switch
	for _, f := range h.faults {
		switches = append(switches, sim.Wire.Inject(f))
	}
	if h.logins {
		sim.Disconnect(tds.RST)
	}
	left, began := held.Remaining(), time.Now()

	limit := 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	asked := time.Now()
	_, err = locks.Lock(ctx, "other")
	assert.ErrorIs(t, err, mutex.ErrUnavailable)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.Equal(t, limit, time.Since(asked), "Lock ends with its context")

	asked = time.Now()
	_, err = locks.TryLock(t.Context(), "another")
	assert.ErrorIs(t, err, mutex.ErrUnavailable)
	assert.LessOrEqual(t, time.Since(asked), 300*time.Millisecond, "TryLock ends with its attempt")

	<-held.Context().Done()
	assert.Equal(t, left, time.Since(began), "at D")
	assert.ErrorIs(t, context.Cause(held.Context()), mutex.ErrLost)

	asked = time.Now()
	assert.ErrorIs(t, held.Unlock(), mutex.ErrLost)
	assert.Zero(t, time.Since(asked), "the Unlock of a lost guard returns at once")

	require.NoError(t, switches[0].Reached(t.Context(), 1))
	for _, s := range switches {
		s.Off()
	}
	ctx, cancel = context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for _, name := range []string{"held", "other", "another"} {
		g, err := locks.Lock(ctx, name)
		if assert.NoError(t, err, name) {
			assert.NoError(t, g.Unlock())
		}
	}
}
