package heartbeat_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/heartbeat"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// fakeStore records its calls. It renews all leases at once, unless respond or row returns something else.
type fakeStore struct {
	store.Store // only Renew is called

	// respond is called first, with the number of the call. Its error is the error of the whole call. It may be nil.
	respond func(ctx context.Context, n int, claims []store.Claim) error
	// row returns the result of one claim. If it is nil, all are renewed.
	row func(n int, c store.Claim) store.Result

	mu          sync.Mutex
	calls       []renewal
	outstanding int
	most        int
}

type renewal struct {
	at     time.Time
	claims []store.Claim
	limit  time.Duration // the time until the context's deadline
}

func (s *fakeStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	end, _ := ctx.Deadline()
	s.mu.Lock()
	n := len(s.calls)
	s.calls = append(s.calls, renewal{time.Now(), claims, time.Until(end)})
	s.outstanding++
	s.most = max(s.most, s.outstanding)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.outstanding--
		s.mu.Unlock()
	}()
	if s.respond != nil {
		if err := s.respond(ctx, n, claims); err != nil {
			return nil, err
		}
	}
	results := make([]store.Result, len(claims))
	for i, c := range claims {
		if s.row != nil {
			results[i] = s.row(n, c)
		}
		if results[i].Err == nil {
			results[i].Lease = store.Lease{Name: c.Name, Owner: c.Owner}
		}
	}
	return results, nil
}

// seen returns the calls so far that contain a target; "" means any.
func (s *fakeStore) seen(name string) []renewal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.calls), func(r renewal) bool {
		return name != "" && !slices.ContainsFunc(r.claims, func(c store.Claim) bool { return c.Name == name })
	})
}

func (s *fakeStore) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = nil
}

func (s *fakeStore) mostOutstanding() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.most
}

// target is a lease with the state that a guard has.
type target struct {
	claim store.Claim
	trust time.Duration
	clk   *clock.Clock

	mu       sync.Mutex
	deadline clock.Instant
	renewed  int
	failed   []error
	lost     []*guard.LostError
	least    time.Duration
	stop     func()
}

func (t *target) report(sent guard.Timestamp, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch loss, lost := errors.AsType[*guard.LostError](err); {
	case lost:
		t.lost = append(t.lost, loss)
		if t.stop != nil {
			t.stop() // as a guard does
		}
	case err != nil:
		t.failed = append(t.failed, err)
	default:
		t.least = min(t.least, t.clk.Now().Until(t.deadline))
		t.renewed++
		if d := clock.At(sent).Add(t.trust); d.Boot() > t.deadline.Boot() {
			t.deadline = d
		}
	}
}

func (t *target) live() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.lost) == 0 && t.least > 0 && t.clk.Now().Until(t.deadline) > 0
}

func (t *target) renewals() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.renewed
}

func (t *target) losses() []*guard.LostError {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.lost)
}

func (t *target) failures() []error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.failed)
}

// world is a client in a bubble.
type world struct {
	t       *testing.T
	store   *fakeStore
	clk     *clock.Clock
	renewer *heartbeat.Renewer
}

func newWorld(t *testing.T, st *fakeStore) *world {
	clk := clock.System()
	return &world{t, st, clk, heartbeat.New(st)}
}

// newTarget returns a lease that is granted now, with a margin of a tenth, but at least 50 ms.
func (w *world) newTarget(name string, ttl time.Duration) *target {
	trust := ttl - max(ttl/10, 50*time.Millisecond)
	return &target{
		claim: store.Claim{Name: name, Owner: "me/" + name, TTL: ttl},
		trust: trust, clk: w.clk, deadline: w.clk.Now().Add(trust), least: trust,
	}
}

func (w *world) add(name string, ttl, interval time.Duration) *target {
	t := w.newTarget(name, ttl)
	w.start(t, interval, w.clk.Now())
	return t
}

func (w *world) start(t *target, interval time.Duration, sent clock.Instant) {
	stop := w.renewer.Add(heartbeat.Entry{Claim: t.claim, Sent: clock.Stamp(w.clk, sent), Every: interval}, t.report)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stop = stop
}

func (w *world) addMany(n int, ttl, interval time.Duration) []*target {
	targets := make([]*target, n)
	for i := range targets {
		targets[i] = w.add(fmt.Sprintf("n-%05d", i), ttl, interval)
	}
	return targets
}

func (w *world) close() { require.NoError(w.t, w.renewer.Close(w.t.Context())) }

// bubble runs a test in fake time. At its end, the renewer must have no goroutine or timer.
func bubble(t *testing.T, st *fakeStore, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, st)
		test(w)
		w.close()
	})
}

var errNetwork = errors.New("connection reset")

func unclear() error { return &store.UnavailableError{Op: "renew", Unclear: true, Err: errNetwork} }
