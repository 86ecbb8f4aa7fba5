package situations

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// traffic says what the processes of a cell do in addition to the calls that [workload.start] gives to all of them.
type traffic struct {
	name      string
	processes int
	readEvery time.Duration // on average
	holds     int           // locks that each process holds throughout
	takes     int           // further locks, which it requests when the fault begins
	renew     time.Duration // zero means the default
}

var (
	quiet  = traffic{name: "quiet", processes: 3, readEvery: 2 * time.Second, holds: 3}
	reader = traffic{name: "reader", processes: 1, readEvery: time.Second / 40, holds: 3}
	holder = traffic{name: "holder", processes: 1, readEvery: 2 * time.Second, holds: 200}

	// A hoarder needs two requests for each round of renewals, so one of them waits for the other.
	hoarder = traffic{name: "hoarder", processes: 1, readEvery: 2 * time.Second, holds: store.MaxBatch + 100}

	// The first renewals of a starter's locks are already overdue when the locks are granted.
	starter = traffic{name: "starter", processes: 1, readEvery: 2 * time.Second, takes: 200, renew: time.Second}
)

// callKind names a kind of call in the results.
type callKind string

const (
	lockCall   callKind = "Do"
	txCall     callKind = "DoTx"
	readCall   callKind = "Holder"
	healthCall callKind = "Health"
)

// failure is a call that has failed or missed its deadline.
type failure struct {
	began time.Time
	err   error
}

// workload runs the processes of a cell. As in a real service, requests keep arriving although the earlier ones have
// not returned.
type workload struct {
	t        *testing.T
	db       *sql.DB
	deadline time.Duration // of each request
	life     context.Context
	faulty   chan struct{} // closed when the fault has begun
	running  sync.WaitGroup
	streams  uint64 // seeds the arrivals
	names    atomic.Int64
	lost     atomic.Int64 // held locks

	mu       sync.Mutex
	failures map[callKind]failure // the latest of each kind
	pending  map[string]time.Time // when each running call began
}

// start begins the traffic of one process, and returns when that process has its locks.
func (w *workload) start(st Store, traffic traffic) {
	locks, err := mutex.New(st, mutex.Config{Renew: traffic.renew})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { assert.NoError(w.t, locks.Close(context.Background())) })

	var taking sync.WaitGroup
	for range traffic.holds {
		taking.Go(func() { w.hold(locks, w.newName()) })
	}
	taking.Wait()
	for range traffic.takes {
		w.running.Go(func() {
			select {
			case <-w.faulty:
				w.hold(locks, w.newName())
			case <-w.life.Done():
			}
		})
	}
	w.running.Go(func() { w.hold(locks, "leader") }) // the other processes keep waiting for it

	w.repeat(lockCall, time.Second/2, func(ctx context.Context, name string) error {
		return locks.Do(ctx, name, noWork)
	})
	w.repeat(txCall, 4*time.Second, func(ctx context.Context, name string) error {
		return locks.DoTx(ctx, w.db, name, func(context.Context, *sql.Tx) error { return nil })
	})
	w.repeat(readCall, traffic.readEvery, func(ctx context.Context, name string) error {
		_, _, err := locks.Holder(ctx, name)
		return err
	})
	w.repeat(healthCall, 5*time.Second, func(ctx context.Context, _ string) error {
		return locks.Health(ctx).Store
	})
}

func (w *workload) newName() string { return fmt.Sprint("order/", w.names.Add(1)) }

// hold waits for a lock, and keeps it until it is lost or the traffic ends.
func (w *workload) hold(locks *mutex.Client, name string) {
	g, err := locks.Lock(w.life, name)
	if err != nil {
		assert.Error(w.t, w.life.Err(), "a caller without a deadline must wait out the fault: %v", err)
		return
	}
	w.running.Go(func() {
		defer g.Unlock()
		<-g.Context().Done()
		if w.life.Err() == nil {
			w.lost.Add(1)
		}
	})
}

// repeat starts calls at random times, each for a new name.
func (w *workload) repeat(kind callKind, every time.Duration, call func(context.Context, string) error) {
	w.streams++
	random := rand.New(rand.NewPCG(1, w.streams))
	w.running.Go(func() {
		for {
			select {
			case <-time.After(time.Duration(2 * random.Float64() * float64(every))):
				w.running.Go(func() { w.request(kind, call) })
			case <-w.life.Done():
				return
			}
		}
	})
}

func (w *workload) request(kind callKind, call func(context.Context, string) error) {
	name := w.newName()
	began := time.Now()
	w.mu.Lock()
	w.pending[name] = began
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), w.deadline)
	defer cancel()
	err := call(ctx, name)
	if err == nil {
		err = ctx.Err() // Do does not report a release that was slow or has failed
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pending, name)
	if err != nil && began.After(w.failures[kind].began) {
		w.failures[kind] = failure{began: began, err: fmt.Errorf("%s: %w", kind, err)}
	}
}

// lastFailure returns the latest failure of some kinds of call, and the time before which all calls have returned.
func (w *workload) lastFailure(kinds []callKind) (last failure, complete time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, kind := range kinds {
		if f := w.failures[kind]; f.began.After(last.began) {
			last = f
		}
	}

	complete = time.Now()
	for _, began := range w.pending {
		if began.Before(complete) {
			complete = began
		}
	}
	return last, complete
}
