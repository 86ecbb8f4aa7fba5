// Package scenario_test tests whole scenarios through the public API of package mutex: several processes that wait for
// each other, outages, and transactions under nested locks.
package scenario_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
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

func mustLock(t *testing.T, c *Client, name string, opts ...Option) *Guard {
	t.Helper()
	g, err := c.Lock(context.Background(), name, opts...)
	require.NoError(t, err)
	return g
}

func downError(err error) error { return &store.UnavailableError{Op: "test", Err: err} }

func unclearError(err error) error {
	return &store.UnavailableError{Op: "test", Unclear: true, Err: err}
}

// outage makes every call fail without effect.
func (r *rig) outage(err error) {
	r.faults.Add(faultstore.Fault{Ops: faultstore.All, Fail: downError(err)})
}

func (r *rig) owner(name string) string {
	row, found := r.row(name)
	require.True(r.t, found)
	return row.Owner
}

func (r *rig) rowNames() (names []string) {
	synctest.Wait()
	for row := range r.mem.List(context.Background(), "") {
		names = append(names, row.Name)
	}
	return names
}

func workFor(d time.Duration) func(context.Context) error {
	return func(context.Context) error { time.Sleep(d); return nil }
}

// works returns a job that takes d, unless its context is canceled earlier.
func works(d time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return err
	}
}

// once calls Once for "job" with a hold of a minute, and expects no error.
func once(t *testing.T, c *Client) bool {
	t.Helper()
	ran, err := c.Once(t.Context(), "job", time.Minute, works(0, nil))
	require.NoError(t, err)
	return ran
}

// history returns the runs of a job after all clients have finished their pending writes.
func history(t *testing.T, c *Client, name string) []Run {
	t.Helper()
	synctest.Wait()
	runs, err := c.History(t.Context(), name)
	require.NoError(t, err)
	return runs
}

// live counts the live rows with a prefix.
func (r *rig) live(t *testing.T, prefix string) (n int) {
	synctest.Wait()
	for row, err := range r.mem.List(t.Context(), prefix) {
		require.NoError(t, err)
		if row.Left > 0 {
			n++
		}
	}
	return n
}

var errDown = errors.New("connection refused")

// forReaders is the metadata of the name's row while readers hold it. It must not change, because earlier versions
// write and compare the same text.
const forReaders = "for readers that wait"
