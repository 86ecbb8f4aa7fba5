package scenario_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// setFault decides what becomes of a request. It returns nil to let the request through.
type setFault func(context.Context) error

func failsWith(err error) setFault { return func(context.Context) error { return err } }

func hangsUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return unclearError(ctx.Err())
}

// setFaults has the fault of each kind of request, or nil. Renewals always work, so a slot can be kept through any fault.
type setFaults struct{ survey, acquire, release setFault }

const setLatency = 2 * time.Millisecond

// setStore is a store with the latency setLatency, whose faults a test can change.
type setStore struct {
	*memory.Store
	faults atomic.Pointer[setFaults]
	hits   atomic.Int64
}

func (s *setStore) request(ctx context.Context, fault setFault) error {
	time.Sleep(setLatency)
	if fault == nil {
		return nil
	}
	s.hits.Add(1)
	return fault(ctx)
}

func (s *setStore) Survey(ctx context.Context, names []string) (store.Survey, error) {
	if err := s.request(ctx, s.faults.Load().survey); err != nil {
		return store.Survey{}, err
	}
	return s.Store.Survey(ctx, names)
}

func (s *setStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := s.request(ctx, s.faults.Load().acquire); err != nil {
		return store.Lease{}, err
	}
	return s.Store.Acquire(ctx, c)
}

func (s *setStore) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if err := s.request(ctx, s.faults.Load().release); err != nil {
		return nil, err
	}
	return s.Store.Release(ctx, claims)
}

// keeperRig is a process with a semaphore. In [onKeeper], it keeps all but one of the slots.
type keeperRig struct {
	*rig
	store *setStore
	slots *Set
	size  int
	kept  *Guard // one of the slots
}

// onKeeper runs f for a small and a large semaphore.
func onKeeper(t *testing.T, name string, f func(*testing.T, *keeperRig)) {
	t.Helper()
	for _, slots := range []int{2, 17} {
		bubble(t, fmt.Sprintf("%s/%d slots", name, slots), func(t *testing.T) {
			r := &keeperRig{rig: newRig(t), size: slots}
			r.store = &setStore{Store: r.mem}
			r.heal()
			r.slots = r.on(r.store, Config{}).Counted("job", slots)
			for range slots - 1 {
				g, err := r.slots.Lock(t.Context())
				require.NoError(t, err)
				defer g.Unlock()
				r.kept = g
			}
			time.Sleep(time.Minute)

			defer r.heal()
			f(t, r)
		})
	}
}

func (r *keeperRig) inject(faults setFaults) { r.store.faults.Store(&faults) }
func (r *keeperRig) heal()                   { r.inject(setFaults{}) }

// giveUpAfter makes a call whose context ends after d.
func (r *keeperRig) giveUpAfter(d time.Duration) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	defer cancel()
	return r.slots.Do(ctx, workFor(0))
}

// suffer lets one call give up during a fault, and ends the fault when that call's requests have ended.
func (r *keeperRig) suffer(faults setFaults) {
	r.inject(faults)
	require.Error(r.t, r.giveUpAfter(200*time.Millisecond))
	time.Sleep(2 * time.Second)
	require.Positive(r.t, r.store.hits.Load())
	r.heal()
}

// callAside starts a call, and returns a function that waits for its result.
func (r *keeperRig) callAside(opts ...Option) func() error {
	result := make(chan error, 1)
	go func() { result <- r.slots.Do(context.Background(), workFor(time.Second), opts...) }()
	synctest.Wait()
	return func() error { return <-result }
}

// surplusCall is the outcome of a call that cannot get a slot, because the call in front of it takes the last one.
type surplusCall struct {
	err   error
	took  time.Duration
	front error // the result of the call in front
}

func (r *keeperRig) callTwice() surplusCall {
	front := r.callAside(WithWait(0))
	began := time.Now()
	_, err := r.slots.TryLock(r.t.Context())
	took := time.Since(began)
	return surplusCall{err: err, took: took, front: front()}
}
