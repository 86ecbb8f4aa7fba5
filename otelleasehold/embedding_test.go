package otelleasehold_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/otelleasehold"
	"github.com/aaravsoft/leasehold/store/memory"
)

// leavesOut is a user's tracer that does not pass on the starts of some waits and holds.
type leavesOut struct {
	mutex.Tracer
	wait, hold string // names
}

func (t leavesOut) WaitStart(ctx context.Context, name string) context.Context {
	if name == t.wait {
		return ctx
	}
	return t.Tracer.WaitStart(ctx, name)
}

func (t leavesOut) HoldStart(ctx context.Context, e mutex.Event) context.Context {
	if e.Name == t.hold {
		return ctx
	}
	return t.Tracer.HoldStart(ctx, e)
}

func TestTracerThatEmbedsThisOneMayLeaveCallsOut(t *testing.T) {
	for _, wait := range []string{"outer", "inner"} {
		for _, hold := range []string{"outer", "inner"} {
			synctest.Test(t, func(t *testing.T) {
				r := newRigWith(t, memory.New(), func(tracer mutex.Tracer) mutex.Tracer { return leavesOut{tracer, wait, hold} })
				require.NoError(t, r.Do(t.Context(), "outer", func(ctx context.Context) error { return r.Do(ctx, "inner", context.Cause) }))
				require.Subset(t, r.collect(), series{"locks{state=held}": 0, "waiters{}": 0})
				require.Len(t, r.spans.Ended(), 2, "one wait and one hold")
			})
		}
	}
}

func TestHoldInASetHasTheClassOfTheLabelOrElseOfTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(otelleasehold.Match("tenant/*", "labelled")))
		for label, name := range map[string]string{"tenants": "tenant/1", "labelled": "tenant/2", "unknown": "shard/1"} {
			g, err := r.Any(label, name).Lock(t.Context())
			require.NoError(t, err)
			defer g.Unlock()
		}
		require.Subset(t, r.collect(), series{
			"locks{class=tenant/*,state=held}": 1, "locks{class=labelled,state=held}": 1, "locks{class=other,state=held}": 1,
		})
	})
}
