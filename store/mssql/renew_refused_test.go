package mssql_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
)

// refuseBatchedRenewals fails both statements that renew several leases.
func refuseBatchedRenewals(refusal tds.Message) tds.Fault {
	return tds.Fault{Match: tds.Match{SQL: "@claims TABLE"}, Place: tds.AtRequest, Effect: tds.Fail(refusal)}
}

func TestLocksSurviveARefusedBatchOfRenewals(t *testing.T) {
	t.Parallel()
	for _, refusal := range []tds.Message{
		{Number: 319, Class: 15, Text: "old compatibility level"},
		{Number: 1105, Class: 17, Text: "full tempdb"},
		{Number: 8624, Class: 16, Text: "unknown error"},
	} {
		bubble(t, refusal.Text, func(t *testing.T) {
			sim := server(t)
			locks := client(t, ready(t, sim), mutex.Config{})
			var held []*guard.Guard
			for i := range pace.UsualOrShort(500, 20) {
				g, err := locks.Lock(t.Context(), fmt.Sprint("job/", i))
				require.NoError(t, err)
				defer g.Unlock()
				held = append(held, g)
			}

			distance := tds.Delay(100 * time.Millisecond)
			sim.Wire.Inject(tds.Fault{Place: tds.AtAccept, Effect: distance})
			sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: distance})
			fault := sim.Wire.Inject(refuseBatchedRenewals(refusal))
			time.Sleep(time.Minute)
			require.NotZero(t, fault.Count())

			fault.Off()
			time.Sleep(15 * time.Second)
			assert.Less(t, requests(sim, func() { time.Sleep(20 * time.Second) }), 10, "renewals are batched again")
			for _, g := range held {
				require.NoError(t, context.Cause(g.Context()))
			}
		})
	}
}

func TestDiagnoseReportsARefusedBatchOfRenewals(t *testing.T) {
	t.Parallel()
	bubble(t, "full tempdb", func(t *testing.T) {
		sim := server(t)
		st := ready(t, sim)
		sim.Wire.Inject(refuseBatchedRenewals(tds.Message{Number: 1105, Class: 17, Text: "No space."}))

		assert.Regexp(t, `\{renewal [^}]*No space`, fmt.Sprint(st.Diagnose(t.Context())))
	})
}
