// Package scenario_test tests package mutex through its public API. Its files have the same prefixes as those of that
// package, which keeps the tests that need its internals.
package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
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

var errDown = errors.New("connection refused")

// forReaders is the metadata of the name's row while readers hold it. It must not change, because every client of the
// table has to write and compare the same text.
const forReaders = "for readers that wait"

func mustLock(t *testing.T, c *Client, name string, opts ...Option) *Guard {
	t.Helper()
	g, err := via(t, c).Lock(context.Background(), name, opts...)
	require.NoError(t, err)
	return g
}

// assertLock is mustLock for other goroutines than the test's own, which must not stop the test.
func assertLock(t *testing.T, c *Client, name string) *Guard {
	t.Helper()
	g, err := via(t, c).Lock(context.Background(), name)
	assert.NoError(t, err)
	return g
}

// inside counts the holders of a lock independently of the lock.
type inside struct {
	mu        sync.Mutex
	now, most int
	total     int
	tokens    []uint64
}

func (i *inside) enter(g *Guard) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.now++
	i.total++
	i.most = max(i.most, i.now)
	i.tokens = append(i.tokens, g.Token())
}

func (i *inside) leave() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.now--
}

func (i *inside) check(t *testing.T) {
	i.mu.Lock()
	defer i.mu.Unlock()
	assert.Equal(t, 1, i.most, "more than one holder")
	for n := 1; n < len(i.tokens); n++ {
		require.Greater(t, i.tokens[n], i.tokens[n-1], "tokens grow in the order of the grants")
	}
}

// lastRenewalBefore sleeps until a time of the test, and returns when the last renewal before it was sent.
func (r *rig) lastRenewalBefore(d time.Duration) time.Duration {
	r.t.Helper()
	var last atomic.Int64
	r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Before: func() { last.Store(int64(r.at())) }})
	r.sleepUntil(d)
	r.faults.Clear()
	require.Positive(r.t, last.Load(), "no renewal yet")
	return time.Duration(last.Load())
}

func nth(n int) string { return fmt.Sprintf("name-%d", n) }

// mustKeep keeps a guard reachable until the test ends, as in a program that uses it.
func mustKeep(t *testing.T, g *Guard) { t.Cleanup(func() { _ = g.Name() }) }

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

// stateOf returns the health of a client without a call to its store.
func stateOf(c *Client) Health {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return c.Health(ctx)
}

// slotNames returns the sorted names of the slots of a semaphore.
func slotNames(name string, n int) []string {
	names := []string{name}
	for i := 2; i <= n; i++ {
		names = append(names, fmt.Sprintf("%s (%d)", name, i))
	}
	slices.Sort(names)
	return names
}
