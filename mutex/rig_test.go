package mutex

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// bubble runs f as a subtest in fake time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// rig is a store with faults, and its clients.
type rig struct {
	t      *testing.T
	mem    *memory.Store
	faults *faultstore.Store
	start  time.Time
	other  *Guard // a guard of another client, held until the test ends
}

func newRig(t *testing.T) *rig {
	mem := memory.New()
	r := &rig{t: t, mem: mem, faults: faultstore.Wrap(mem), start: time.Now()}
	return r
}

// three returns the Config of most tests, with a TTL of 3 s and a renewal every second. Margin is then 300 ms, so the
// trust window ends 2.7 s after a request.
func three() Config { return Config{TTL: 3 * time.Second, Renew: time.Second} }

const threeTrust = 2700 * time.Millisecond

// client returns a client on the rig's store with faults; it is closed at the end of the test.
func (r *rig) client(cfg Config) *Client { return r.on(r.faults, cfg) }

// healthy returns a client on the same rows, but without faults.
func (r *rig) healthy(cfg Config) *Client { return r.on(r.mem, cfg) }

func (r *rig) on(st store.Store, cfg Config) *Client {
	c, err := New(st, cfg)
	require.NoError(r.t, err)
	r.t.Cleanup(func() {
		r.faults.Clear()
		synctest.Wait() // calls that have a fault already may still start to hang
		r.faults.Free()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_ = c.Close(ctx)
	})
	return c
}

// settle waits for a client's cleanups and releases. A caller may get its error just before these start.
func (r *rig) settle(c *Client) {
	synctest.Wait()
	require.NoError(r.t, c.tasks.wait(r.t.Context()))
}

func (r *rig) at() time.Duration { return time.Since(r.start) }

// sleepUntil sleeps until a time of the test.
func (r *rig) sleepUntil(d time.Duration) {
	r.t.Helper()
	require.LessOrEqual(r.t, r.at(), d, "this time has passed already")
	time.Sleep(d - r.at())
}

func (r *rig) row(name string) (store.Lease, bool) {
	l, err := r.mem.Get(context.Background(), name)
	return l, err == nil
}

// doneAt returns when a context ended, as a time since the start of the test.
func (r *rig) doneAt(ctx context.Context) time.Duration {
	r.t.Helper()
	select {
	case <-ctx.Done():
	case <-time.After(time.Hour):
		require.FailNow(r.t, "the context does not end")
	}
	return r.at()
}

func downError(err error) error { return &store.UnavailableError{Op: "test", Err: err} }

func unclearError(err error) error {
	return &store.UnavailableError{Op: "test", Unclear: true, Err: err}
}

// outage makes every call fail without effect.
func (r *rig) outage(err error) {
	r.faults.Add(faultstore.Fault{Ops: faultstore.All, Fail: downError(err)})
}

var errDown = errors.New("connection refused")

func mustLock(t *testing.T, c *Client, name string, opts ...Option) *Guard {
	t.Helper()
	g, err := c.Lock(context.Background(), name, opts...)
	require.NoError(t, err)
	return g
}

// nameAndSet locks "job" through each of the two kinds of queue.
var nameAndSet = map[string]func(context.Context, *Client, ...Option) (*Guard, error){
	"a name": func(ctx context.Context, c *Client, opts ...Option) (*Guard, error) {
		return c.Lock(ctx, "job", opts...)
	},
	"a set": func(ctx context.Context, c *Client, opts ...Option) (*Guard, error) {
		return c.Counted("job", 1).Lock(ctx, opts...)
	},
}

// slowReplicas is a store whose replicas show every lease, but need some time to say so.
type slowReplicas struct {
	store.Store
	lag time.Duration
}

func (s slowReplicas) Confirm(_ context.Context, leases []store.Lease) (shown []time.Time, _ error) {
	time.Sleep(s.lag)
	for _, l := range leases {
		shown = append(shown, l.Expires)
	}
	return shown, nil
}
