package printed

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

const ttl = 30 * time.Second

// A task is the work that a sample runs under its lock.
type task func(ctx context.Context, locks *mutex.Client) error

// untilCanceled returns work that fails with err once its context is canceled.
func untilCanceled(err error) task {
	return func(ctx context.Context, _ *mutex.Client) error {
		<-ctx.Done()
		return err
	}
}

// useDatabase fails in an outage long before the lock is lost, as work that saves its progress does.
func useDatabase(ctx context.Context, locks *mutex.Client) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
		if _, _, err := locks.Holder(ctx, "any name"); err != nil {
			return errors.New("connection refused")
		}
	}
}

// fleet is three workers for two partitions, so one of them is a standby.
type fleet struct {
	kit    *mutextest.Kit
	starts atomic.Int32
	active atomic.Int32
	ended  chan error
}

const workers = 3

var partitions = []string{"partition/1", "partition/2"}

func startFleet(ctx context.Context, t *testing.T, work task) *fleet {
	f := &fleet{kit: mutextest.New(t, mutex.Config{TTL: ttl}), ended: make(chan error, workers)}
	consume := func(ctx context.Context, _ string) error {
		f.starts.Add(1)
		f.active.Add(1)
		defer f.active.Add(-1)
		return work(ctx, f.kit.Client)
	}
	for range workers {
		go func() { f.ended <- worker(ctx, f.kit.Client, partitions, consume) }()
	}
	return f
}

// activeAfter advances the fake clock, and returns how many partitions have a worker.
func (f *fleet) activeAfter(d time.Duration) int {
	synctest.Sleep(d)
	return int(f.active.Load())
}

func TestWorkerResumesAfterEachOutage(t *testing.T) {
	for name, work := range map[string]task{
		"the work returns the cancellation": untilCanceled(context.Canceled),
		"the work returns its own error":    untilCanceled(errors.New("signal: killed")),
		"the work returns nil":              untilCanceled(nil),
		"the work fails before the loss":    useDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := captureLog()
				ctx, shutDown := context.WithCancel(t.Context())
				defer shutDown()
				f := startFleet(ctx, t, work)
				require.Equal(t, len(partitions), f.activeAfter(ttl))

				for range 2 {
					end := f.kit.Outage()
					require.Zero(t, f.activeAfter(2*ttl))
					end()
					require.Equal(t, len(partitions), f.activeAfter(ttl), "partitions with a worker after an outage")
					require.Empty(t, f.ended)
					require.Regexp(t, "lost|connection refused", log.String())
					log.Reset()
				}

				shutDown()
				synctest.Wait()
				require.Len(t, f.ended, workers)
				require.Empty(t, log.String(), "a shutdown is not a failure")
			})
		})
	}
}

func TestWorkerBacksOffUntilClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureLog()
		f := startFleet(t.Context(), t, func(context.Context, *mutex.Client) error {
			time.Sleep(10 * time.Millisecond) // Otherwise a worker without a backoff would stop the fake clock.
			return errors.New("a damaged event")
		})
		f.activeAfter(10 * time.Second)

		require.NoError(t, f.kit.Client.Close(t.Context()))
		for range workers {
			require.ErrorIs(t, <-f.ended, mutex.ErrClosed)
		}
		require.LessOrEqual(t, int(f.starts.Load()), 10*workers)
	})
}
