package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// recordingTracer notes its calls. A context's span is the path of the starts that it has passed.
type recordingTracer struct {
	start  time.Time
	before map[string]func() // called first, by the name of the method

	mu    sync.Mutex
	calls []string
}

type spanKey struct{}

func (r *rig) traced(cfg Config) (*Client, *recordingTracer) {
	tr := &recordingTracer{start: r.start, before: map[string]func(){}}
	cfg.Tracer = tr
	return r.client(cfg), tr
}

func (tr *recordingTracer) note(method string, details ...any) {
	if f := tr.before[method]; f != nil {
		f()
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.calls = append(tr.calls, fmt.Sprint(method, details))
}

// seen returns the calls that begin with prefix.
func (tr *recordingTracer) seen(prefix string) []string {
	synctest.Wait()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(tr.calls), func(call string) bool { return !strings.HasPrefix(call, prefix) })
}

func (tr *recordingTracer) WaitStart(ctx context.Context, name string) context.Context {
	tr.note("WaitStart", name)
	return context.WithValue(ctx, spanKey{}, name)
}

func (tr *recordingTracer) WaitEnd(ctx context.Context, e Event) {
	tr.note("WaitEnd", ctx.Value(spanKey{}), e.Waited, "got it:", e.Err == nil)
}

func (tr *recordingTracer) HoldStart(ctx context.Context, e Event) context.Context {
	tr.note("HoldStart", e.Token)
	return context.WithValue(ctx, spanKey{}, fmt.Sprint(ctx.Value(spanKey{}), "/hold"))
}

func (tr *recordingTracer) HoldChange(_ context.Context, e HoldEvent) {
	tr.note("HoldChange", "at risk:", e.AtRisk, "draining:", e.Draining)
}

func (tr *recordingTracer) HoldEnd(ctx context.Context, e HoldEvent) {
	var end any = e.WorkErr
	if e.Reason != 0 {
		end = e.Reason
	}
	tr.note("HoldEnd", ctx.Value(spanKey{}), e.At.Sub(tr.start), end)
}

func (tr *recordingTracer) BreakerChange(s breaker.State) { tr.note("BreakerChange", s.Phase) }

func TestTracer(t *testing.T) {
	for name, option := range map[string]Option{"of the call": nil, "of WithParent": WithParent(context.Background())} {
		bubble(t, "the work's spans are children of the hold, in the context "+name, func(t *testing.T) {
			c, tr := newRig(t).traced(three())
			require.Error(t, c.Do(t.Context(), "job", func(ctx context.Context) error {
				assert.Equal(t, "job/hold", ctx.Value(spanKey{}))
				time.Sleep(5 * time.Second)
				return errors.New("no paper")
			}, option))
			require.Equal(t, []string{"WaitStart[job]", "WaitEnd[job 0s got it: true]", "HoldStart[1]", "HoldEnd[job/hold 5s no paper]"}, tr.seen(""))
		})
	}

	bubble(t, "a wait that is given up ends, and the breaker's changes are reported", func(t *testing.T) {
		r := newRig(t)
		c, tr := r.traced(three())
		r.outage(errDown)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Lock(ctx, "job")
		require.ErrorIs(t, err, ErrUnavailable)
		require.Equal(t, []string{"WaitStart[job]", "WaitEnd[job 5s got it: false]"}, tr.seen("Wait"))
		require.Empty(t, tr.seen("Hold"))
		require.Contains(t, tr.seen(""), "BreakerChange[open]")
	})

	bubble(t, "at risk, safe again, draining, and a loss that Unlock finds", func(t *testing.T) {
		r := newRig(t)
		c, tr := r.traced(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 2, Fail: downError(errDown)})
		g := mustLock(t, c, "job", WithMaxHold(1500*time.Millisecond))
		time.Sleep(1600 * time.Millisecond)
		_, err := r.mem.Break(t.Context(), "job", g.Owner())
		require.NoError(t, err)
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.Equal(t, []string{
			"HoldStart[1]", "HoldChange[at risk: true draining: false]", "HoldChange[at risk: false draining: false]",
			"HoldChange[at risk: false draining: true]", "HoldEnd[job/hold 1.6s broken]",
		}, tr.seen("Hold"))
	})

	bubble(t, "a loss during HoldStart is reported after it, and once", func(t *testing.T) {
		r := newRig(t)
		c, tr := r.traced(three())
		tr.before["HoldStart"] = func() { time.Sleep(time.Minute) }
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)})
		g := mustLock(t, c, "job")
		want := []string{"HoldStart[1]", "HoldChange[at risk: true draining: false]", "HoldEnd[job/hold 2.7s unconfirmed]"}
		require.Equal(t, want, tr.seen("Hold"))
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.Equal(t, want, tr.seen("Hold"))
	})

	bubble(t, "a slow tracer delays no lock and misses no end, and Close waits for it", func(t *testing.T) {
		r := newRig(t)
		c, tr := r.traced(three())
		tr.before["HoldEnd"] = func() { time.Sleep(time.Second) }
		const locks = 1100 // more than maxQueued in package mutex
		for range locks {
			require.NoError(t, mustLock(t, c, "job").Unlock())
		}
		require.Zero(t, r.at())
		require.NoError(t, c.Close(t.Context()))
		require.Len(t, tr.seen("HoldEnd"), locks)
	})

	for _, method := range []string{"WaitStart", "WaitEnd", "HoldStart"} {
		bubble(t, "a panic in "+method+" leaves the name free", func(t *testing.T) {
			r := newRig(t)
			c, tr := r.traced(three())
			tr.before[method] = func() { panic("a bug") }
			require.Panics(t, func() { _, _ = c.Lock(t.Context(), "job", WithMinHold(time.Hour)) })
			_, found := r.row("job")
			require.False(t, found)
		})
	}
}
