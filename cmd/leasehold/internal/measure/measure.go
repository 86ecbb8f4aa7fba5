// Package measure implements leasehold bench. It measures the latency and throughput of a store, and reports them
// together with the settings that package tune recommends.
package measure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/tune"
	"github.com/aaravsoft/leasehold/store"
)

// Measurement holds the measured latencies and throughput of a store.
type Measurement struct {
	st     jobs.Store
	prefix string // the prefix of all names that the measurement uses

	mu     sync.Mutex
	series []*series
	locks  float64 // locks per second, while callers use different names
}

// series holds the measured latencies of one operation.
type series struct {
	name  string
	about string
	took  []time.Duration // sorted at the end of Run
}

// quantile returns the latency that the fraction p of the samples does not exceed.
func (s *series) quantile(p float64) time.Duration {
	return s.took[int(math.Ceil(p*float64(len(s.took))))-1]
}

const (
	instance      = "leasehold-bench"
	benchTTL      = 10 * time.Second // rows of a killed process expire after this time
	benchCallers  = 8
	benchHandlers = 256                    // enough for the store to batch statements, as it does in a busy service
	passedFor     = 100 * time.Millisecond // how long the lock is held before the other client gets it
	contendedFor  = 10 * time.Millisecond
)

func (m *Measurement) add(name, about string, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.series, func(s *series) bool { return s.name == name })
	if i < 0 {
		i = len(m.series)
		m.series = append(m.series, &series{name: name, about: about})
	}
	m.series[i].took = append(m.series[i].took, took)
}

// Run measures a store for the given duration, and reports its progress to tell. It uses names that no other program
// uses, and it deletes their rows even if ctx is canceled.
func Run(
	ctx context.Context,
	st jobs.Store,
	duration time.Duration,
	tell func(format string, args ...any),
) (_ *Measurement, err error) {
	m := &Measurement{st: st, prefix: store.NewOwner(instance) + "/"}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	late := make(chan *series)
	go func() { late <- timers(ctx) }()

	phases := []struct {
		what string
		do   func(ctx context.Context) error
	}{
		{"single calls", func(ctx context.Context) error { return m.cycles(ctx, "alone", m.add) }},
		{fmt.Sprintf("%d callers, each with its own locks", benchCallers), m.together},
		{fmt.Sprintf("%d callers, with batched statements", benchHandlers), m.throughput},
		{"handing a lock over between two clients", m.withClients(2, m.handOver)},
		{fmt.Sprintf("a lock that %d clients want at once", benchCallers), m.withClients(benchCallers, m.contention)},
	}

	each := duration / time.Duration(len(phases))
	for _, phase := range phases {
		if err != nil || ctx.Err() != nil {
			break
		}
		tell("measuring %s (%s)", phase.what, display.Span(each))
		limited, cancel := context.WithTimeout(ctx, each)
		err = phase.do(limited)
		cancel()
	}
	cancel()

	if len(m.series) > 0 { // otherwise even the first call failed, and that call acquires no lock
		err = errors.Join(err, m.cleanUp())
	}

	m.series = append(m.series, <-late)
	for _, s := range m.series {
		slices.Sort(s.took)
	}
	return m, err
}

// timers measures how late timers fire during the whole measurement.
func timers(ctx context.Context) *series {
	s := &series{name: "timer", about: "how late a timer of this process fires"}
	const pause = 10 * time.Millisecond
	for ctx.Err() == nil {
		began := time.Now()
		time.Sleep(pause)
		s.took = append(s.took, max(0, time.Since(began)-pause))
	}
	return s
}

// cycles acquires, renews and releases one lease after another.
func (m *Measurement) cycles(ctx context.Context, name string, add func(name, about string, took time.Duration)) error {
	timed := func(what, about string, call func() error) func() error {
		return func() error {
			began := time.Now()
			err := call()
			if err == nil {
				add(what, about, time.Since(began))
			}
			return err
		}
	}

	c := store.Claim{Name: m.prefix + name, TTL: benchTTL}
	live := context.WithoutCancel(ctx) // so that each row is released
	for ctx.Err() == nil {
		c.Owner = store.NewOwner(instance)
		missing := store.Claim{Name: m.prefix + "missing", Owner: c.Owner}

		steps := []func() error{
			timed("round trip", "a request that changes nothing", func() error {
				err := one(m.st.Release(live, []store.Claim{missing}))
				if !errors.Is(err, store.ErrLost) {
					return err
				}
				return nil
			}),
			timed("acquire", "a free lock", func() error {
				_, err := m.st.Acquire(live, c)
				return err
			}),
			timed("renew", "one lock", func() error { return one(m.st.Renew(live, []store.Claim{c})) }),
			func() error { return m.confirm(ctx, c, add) },
			timed("release", "one lock", func() error { return one(m.st.Release(live, []store.Claim{c})) }),
		}

		for _, step := range steps {
			if err := step(); err != nil {
				return err
			}
		}
	}
	return nil
}

// confirm measures how long the replicas need to show a renewal. It does nothing if the store does not check replicas.
func (m *Measurement) confirm(ctx context.Context, c store.Claim, add func(name, about string, took time.Duration)) error {
	replicas, ok := store.As[store.Confirmer](m.st)
	if !ok || replicas.Replicas() == 0 {
		return nil
	}

	results, err := m.st.Renew(context.WithoutCancel(ctx), []store.Claim{c})
	if err := one(results, err); err != nil {
		return err
	}

	lease := results[0].Lease
	began := time.Now()
	for ctx.Err() == nil {
		until, err := replicas.Confirm(ctx, []store.Lease{lease})
		if len(until) == 1 && !until[0].Before(lease.Expires) {
			add("confirm", "until all replicas show a renewal", time.Since(began))
			return nil
		}
		if time.Since(began) > benchTTL {
			return errors.Join(errors.New("the replicas do not show a renewal"), err)
		}
	}

	return nil
}

// together measures the latencies under load, on which the recommendation is based.
func (m *Measurement) together(ctx context.Context) error {
	return atOnce(benchCallers, func(i int) error {
		return m.cycles(ctx, fmt.Sprint("together/", i), func(_, _ string, took time.Duration) {
			m.add("under load", fmt.Sprintf("all of these, while %d callers are busy", benchCallers), took)
		})
	})
}

// throughput measures how many locks per second the store can serve.
func (m *Measurement) throughput(ctx context.Context) error {
	var locks atomic.Int64
	began := time.Now()
	live := context.WithoutCancel(ctx) // so that each row is released
	err := atOnce(benchHandlers, func(i int) error {
		for {
			c := store.Claim{
				Name:  fmt.Sprint(m.prefix, "handler/", i),
				Owner: store.NewOwner(instance),
				TTL:   benchTTL,
			}
			if _, err := m.st.Acquire(live, c); err != nil {
				return err
			}

			locks.Add(1)
			err := one(m.st.Release(live, []store.Claim{c}))
			if err != nil || ctx.Err() != nil {
				return err
			}
		}
	})

	m.locks = float64(locks.Load()) / time.Since(began).Seconds()
	return err
}

// one returns the error of a batch with one claim.
func one(results []store.Result, err error) error {
	if err != nil {
		return err
	}
	return results[0].Err
}

// atOnce calls f on n goroutines concurrently, and returns the first error.
func atOnce(n int, f func(i int) error) error {
	var all errgroup.Group
	for i := range n {
		all.Go(func() error { return f(i) })
	}
	return all.Wait()
}

// withClients returns a phase that runs with n new clients. To the store, each client looks like a separate process.
func (m *Measurement) withClients(
	n int,
	phase func(context.Context, []*mutex.Client) error,
) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		clients := make([]*mutex.Client, n)
		for i := range clients {
			cfg := mutex.Config{TTL: benchTTL, Instance: fmt.Sprint(instance, ":", os.Getpid())}
			clients[i], err = mutex.New(m.st, cfg)
			if err != nil {
				return err
			}
			defer func() {
				ctx, cancel := context.WithTimeout(context.Background(), benchTTL)
				defer cancel()
				_ = clients[i].Close(ctx)
			}()
		}

		return phase(ctx, clients)
	}
}

// turn is the result of one Lock call, with the time at which it returned.
type turn struct {
	guard *mutex.Guard
	at    time.Time
	err   error
}

// lock waits for a lock even if ctx is canceled, because a server could still execute an abandoned request and leave a
// row behind.
func (m *Measurement) lock(ctx context.Context, client *mutex.Client, name string) turn {
	g, err := client.Lock(context.WithoutCancel(ctx), m.prefix+name, mutex.WithWait(benchTTL))
	return turn{g, time.Now(), err}
}

// handOver passes a lock back and forth between two clients.
func (m *Measurement) handOver(ctx context.Context, clients []*mutex.Client) error {
	holder := m.lock(ctx, clients[0], "hand-over")
	for i := 1; holder.err == nil && ctx.Err() == nil; i++ {
		next := make(chan turn, 1)
		go func() { next <- m.lock(ctx, clients[i%2], "hand-over") }()
		time.Sleep(passedFor)

		released := time.Now()
		err := holder.guard.Unlock()
		holder = <-next
		if err != nil {
			return err
		}
		if holder.err == nil {
			about := fmt.Sprintf("from Unlock to the other client's Lock, after %s", display.Span(passedFor))
			m.add("hand-over", about, holder.at.Sub(released))
		}
	}

	if holder.err != nil {
		return holder.err
	}
	return holder.guard.Unlock()
}

// contention lets several clients compete for one lock.
func (m *Measurement) contention(ctx context.Context, clients []*mutex.Client) error {
	about := fmt.Sprintf("the wait, when %d clients want a lock for %s each", benchCallers, display.Span(contendedFor))
	return atOnce(len(clients), func(i int) error {
		for ctx.Err() == nil {
			asked := time.Now()
			got := m.lock(ctx, clients[i], "contention")
			if got.err != nil {
				return got.err
			}

			m.add("contention", about, got.at.Sub(asked))
			time.Sleep(contendedFor)
			if err := got.guard.Unlock(); err != nil {
				return err
			}
		}
		return nil
	})
}

// cleanUp deletes rows that interrupted calls may have left.
func (m *Measurement) cleanUp() error {
	ctx, cancel := context.WithTimeout(context.Background(), benchTTL)
	defer cancel()

	for l, err := range m.st.List(ctx, m.prefix) {
		if err == nil {
			_, err = m.st.Release(ctx, []store.Claim{{Name: l.Name, Owner: l.Owner}})
		}
		if err != nil {
			return fmt.Errorf("locks that start with %s may remain until they expire: %w", m.prefix, err)
		}
	}

	return nil
}

// Slowest returns the highest latencies, from which the recommendation is computed.
func (m *Measurement) Slowest() (slow tune.Measured) {
	for _, s := range m.series {
		most := s.took[len(s.took)-1]
		switch s.name {
		case "timer":
			slow.Timer = most
		case "confirm":
			slow.Lag = most
		case "round trip", "acquire", "renew", "release", "under load":
			slow.Answer = max(slow.Answer, most)
		}
	}

	return slow
}
