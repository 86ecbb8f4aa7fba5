package hosts

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// node is a host whose behaviour depends on the time since the start of the test.
type node struct {
	refusesUntil, hangsUntil time.Duration
	roundTrip                time.Duration // a probe needs ten
	probes                   atomic.Int64
}

// wire is a connection on which each answer takes its time.
type wire struct {
	net.Conn
	ctx       context.Context
	roundTrip time.Duration
}

func (w wire) Read([]byte) (int, error) {
	select {
	case <-time.After(w.roundTrip):
		return 0, nil
	case <-w.ctx.Done():
		return 0, w.ctx.Err()
	}
}

const ever = 1000 * time.Hour

func listOf(nodes ...*node) *List {
	start := time.Now()
	names := []string{"a", "b", "c"}
	dial := func(ctx context.Context, _, name string) (net.Conn, error) {
		return wire{ctx: ctx, roundTrip: nodes[slices.Index(names, name)].roundTrip}, nil
	}
	return New(names, dial, func(ctx context.Context, host int, dial Dial) error {
		n := nodes[host]
		n.probes.Add(1)
		if time.Since(start) < n.refusesUntil {
			return errors.New("read-only")
		}
		conn, err := dial(ctx, "tcp", names[host])
		for i := 0; i < 10 && err == nil; i++ {
			_, err = conn.Read(nil)
		}
		if err != nil {
			return err
		}
		select {
		case <-time.After(n.hangsUntil - time.Since(start) + time.Millisecond):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

func order(l *List) (hosts []int) {
	for _, v := range l.Visits() {
		hosts = append(hosts, v.Host)
	}
	return hosts
}

// wait is a call that takes this long, unless its host is left.
func wait(v *Visit, d time.Duration) {
	defer v.Watch()()
	select {
	case <-time.After(d):
	case <-v.ctx.Done():
	}
}

func TestHostIsLeftSoonAfterAnotherCanCommit(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 100 {
		synctest.Test(t, func(t *testing.T) {
			failover, start := time.Duration(rng.Int64N(int64(40*time.Second)))>>(i%8), time.Now()
			next := &node{refusesUntil: failover} // a standby
			if i%3 == 0 {
				next = &node{hangsUntil: failover} // a node of a cluster
			}
			l := listOf(&node{hangsUntil: ever}, &node{hangsUntil: ever}, next)
			v := l.Visits()[0]
			wait(v, ever)
			require.WithinRange(t, time.Now(), start.Add(failover), start.Add(failover+2*patience+time.Millisecond))
			require.Equal(t, []int{2, 1, 0}, order(l))
			require.NoError(t, l.Visits()[2].ctx.Err(), "the host may be used again")
			require.ErrorIs(t, v.Explain(io.EOF), io.EOF)
			require.ErrorContains(t, v.Explain(io.EOF), "a does not commit, so the store has moved to c")
		})
	}
}

func TestHostIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		call  time.Duration
		nodes []*node
	}{
		"it commits, and the call waits for a row": {time.Minute, []*node{{}, {}, {}}},
		"it commits, and is far away":              {time.Minute, []*node{{roundTrip: patience * 9 / 10}, {}, {}}},
		"no other host commits":                    {time.Minute, []*node{{hangsUntil: ever}, {refusesUntil: ever}, {hangsUntil: ever}}},
		"the whole cluster has stood still":        {time.Minute, []*node{{hangsUntil: 5*time.Second + patience/2}, {hangsUntil: 5 * time.Second}, {hangsUntil: ever}}},
		"it answers the call, but not the probe":   {2*patience - time.Millisecond, []*node{{hangsUntil: ever}, {}, {}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := listOf(c.nodes...)
				v := l.Visits()[0]
				wait(v, c.call)
				require.Equal(t, io.EOF, v.Explain(io.EOF))
				require.Equal(t, []int{0, 1, 2}, order(l))
			})
		})
	}
}

func TestOverdueCallsShareTheirProbesAndSpareThePrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, standby := &node{}, &node{refusesUntil: ever}
		v := listOf(primary, standby, &node{refusesUntil: ever}).Visits()[0]
		wait(v, patience-time.Millisecond)
		require.Zero(t, standby.probes.Load(), "the call was not overdue")

		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() { wait(v, 2*patience) })
			time.Sleep(patience / 50)
		}
		calls.Wait()
		require.InDelta(t, 20, standby.probes.Load(), 1)
		require.Zero(t, primary.probes.Load())
	})
}
