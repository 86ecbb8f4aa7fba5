package scenario_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// doFunc runs a function under some kind of lock.
type doFunc = func(context.Context, func(context.Context) error, ...Option) error

// wayOfWaiting is a kind of lock, with the number of holders that make the next caller wait.
type wayOfWaiting struct {
	holders int
	on      func(*Client) doFunc
}

var waysOfWaiting = map[string]wayOfWaiting{
	"Lock": {1, func(c *Client) doFunc {
		return func(ctx context.Context, fn func(context.Context) error, opts ...Option) error {
			return c.Do(ctx, "a", fn, opts...)
		}
	}},
	"LockAll": {1, func(c *Client) doFunc {
		return func(ctx context.Context, fn func(context.Context) error, opts ...Option) error {
			all, err := c.LockAll(ctx, []string{"a", "b"}, opts...)
			if err != nil {
				return err
			}
			defer all.Unlock()
			return fn(ctx)
		}
	}},
	"Any":             {2, func(c *Client) doFunc { return c.Any("shards", "a", "b").Do }},
	"small semaphore": {3, func(c *Client) doFunc { return c.Counted("a", 3).Do }},
	"large semaphore": {17, func(c *Client) doFunc { return c.Counted("a", 17).Do }},
	"reader":          {2, func(c *Client) doFunc { return c.RWLock("a", 2).Read }},
	"writer":          {1, func(c *Client) doFunc { return c.RWLock("a", 2).Write }},
}

// outageKind says what happens to a request during an outage.
type outageKind struct {
	hangs   bool  // until the outage ends
	dropped bool  // it hangs until it is canceled, as behind a proxy that keeps dead connections open
	applied bool  // the database executes it
	err     error // nil if the response arrives
}

// recoveryLimit returns what "Recovery" in the godoc of package leasehold promises after such an outage.
func (k outageKind) recoveryLimit() time.Duration {
	if k.dropped {
		return 20 * time.Second
	}
	return 10 * time.Second
}

var outageKinds = map[string]outageKind{
	"refused":           {err: downError(errDown)},
	"response lost":     {applied: true, err: unclearError(io.EOF)},
	"reset":             {hangs: true, err: unclearError(io.EOF)},
	"applied and reset": {hangs: true, applied: true, err: unclearError(io.EOF)},
	"stalled":           {hangs: true, applied: true},
	"dropped":           {dropped: true},
}

// TestEveryWayOfWaitingRecovers lets callers wait for a lock whose holders leave during an outage. The seed chooses the
// outage and the callers, but not the client's own jitter.
func TestEveryWayOfWaitingRecovers(t *testing.T) {
	for wayName, way := range waysOfWaiting {
		for kindName, kind := range outageKinds {
			for seed := range pace.ExhaustiveOrQuick[uint64](60, pace.UsualOrShort[uint64](12, 2)) {
				bubble(t, fmt.Sprintf("%s/%s/seed %d", wayName, kindName, seed), func(t *testing.T) {
					checkRecovery(t, way, kind, rand.New(rand.NewPCG(seed, 0)))
				})
			}
		}
	}
}

func checkRecovery(t *testing.T, way wayOfWaiting, kind outageKind, random *rand.Rand) {
	r := newRig(t)
	st := &outageStore{rows: r.mem, kind: kind, begins: r.start.Add(2 * time.Second)}
	st.ends = st.begins.Add(3*time.Second + random.N(12*time.Second))

	var callers sync.WaitGroup
	hold := way.on(r.healthy(Config{}))
	for range way.holders {
		callers.Go(func() {
			assert.NoError(t, hold(t.Context(), func(context.Context) error {
				time.Sleep(time.Until(st.ends))
				return nil
			}))
		})
	}
	r.sleepUntil(time.Second)

	// Callers keep arriving and giving up, so a request often outlasts the caller for whom it was sent.
	waiting, acquired := context.WithDeadline(t.Context(), st.ends.Add(kind.recoveryLimit()))
	defer acquired()
	lock := way.on(r.on(st, Config{}))
	gap := 500*time.Millisecond + random.N(2*time.Second)
	claims := []int{1, 1000}[random.IntN(2)]
	patience := []Option{WithWait(2 * time.Second), WithWait(time.Hour), WithStandby()}[random.IntN(3)]
	timeout := []time.Duration{2 * time.Second, 5 * time.Second, time.Hour}[random.IntN(3)]
	for n := 0; waiting.Err() == nil; n++ {
		callers.Go(func() {
			ctx, cancel := context.WithTimeout(waiting, timeout)
			defer cancel()
			_ = lock(ctx, func(context.Context) error {
				assert.False(t, time.Now().Before(st.ends), "the holders are still working")
				acquired()
				return nil
			}, patience, WithMetadata(nth(n%claims)))
		})
		time.Sleep(random.N(gap))
	}
	callers.Wait()

	require.Positive(t, st.hits.Load())
	require.ErrorIs(t, waiting.Err(), context.Canceled, "no caller has got the free lock within %v", kind.recoveryLimit())

	time.Sleep(time.Minute)
	for row, err := range r.mem.List(t.Context(), "") {
		require.NoError(t, err)
		assert.LessOrEqual(t, row.Left, time.Duration(0), "%s is still locked", row.Name)
	}
}

// outageStore has one outage. Unlike a faultstore, it also fails bulk reads, and lets a hanging call be canceled.
type outageStore struct {
	rows         *memory.Store
	kind         outageKind
	begins, ends time.Time
	hits         atomic.Int32
}

func (s *outageStore) Unwrap() store.Store        { return s.rows }
func (s *outageStore) Passes(st store.Store) bool { return st == s }

func (s *outageStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return throughOutage(ctx, s, s.rows.Acquire, c)
}

func (s *outageStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return throughOutage(ctx, s, s.rows.Renew, claims)
}

func (s *outageStore) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return throughOutage(ctx, s, s.rows.Release, claims)
}

func (s *outageStore) Survey(ctx context.Context, names []string) (store.Survey, error) {
	return throughOutage(ctx, s, s.rows.Survey, names)
}

func throughOutage[In, Out any](
	ctx context.Context, s *outageStore, call func(context.Context, In) (Out, error), in In,
) (none Out, _ error) {
	time.Sleep(time.Millisecond)
	if now := time.Now(); now.Before(s.begins) || now.After(s.ends) {
		return call(ctx, in)
	}
	s.hits.Add(1)

	switch {
	case s.kind.dropped:
		<-ctx.Done()
	case s.kind.hangs:
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(s.ends)):
		}
	}

	switch {
	case ctx.Err() != nil:
		return none, unclearError(ctx.Err())
	case s.kind.err == nil:
		return call(ctx, in)
	case s.kind.applied:
		_, _ = call(ctx, in)
	}
	return none, s.kind.err
}
