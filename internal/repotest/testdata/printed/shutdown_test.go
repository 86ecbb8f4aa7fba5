package printed

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// workFor returns work that takes d, unless it is canceled.
func workFor(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

// wholeService has handlers, a scheduler and a leader, which share one client.
type wholeService struct {
	locks     *mutex.Client
	server    *httptest.Server
	terminate context.CancelFunc
	exited    chan error

	requests  sync.WaitGroup
	lastBatch error // the result of the leader's last batch
}

func (f *fleet) startWholeService(t *testing.T) *wholeService {
	locks, err := mutex.New(f.store, mutex.Config{})
	require.NoError(t, err)
	s := &wholeService{locks: locks, exited: make(chan error)}

	s.server = httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		if r.URL.Path == "/vendor" {
			err = limited(r.Context(), locks, workFor(59*time.Second))
		} else {
			err = locks.Do(r.Context(), "invoice", workFor(9*time.Second))
		}
		if err != nil {
			mutexhttp.Error(w, r, err)
		}
	}))

	runLeader := func(ctx context.Context) error {
		return leader.Run(ctx, locks, "outbox", func(term context.Context) error {
			<-ctx.Done()
			s.lastBatch = workFor(15 * time.Second)(term)
			return s.lastBatch
		}, mutex.WithoutCancel())
	}

	ctx, terminate := context.WithCancel(t.Context())
	s.terminate = terminate
	go func() { s.exited <- runService(ctx, locks, s.server.Config, f.scheduler(locks), runLeader) }()
	return s
}

// request begins a request that must succeed.
func (s *wholeService) request(t *testing.T, path string) {
	client := s.server.Client()
	s.requests.Go(func() {
		response, err := client.Get("http://service.test" + path)
		if assert.NoError(t, err) {
			assert.Equal(t, http.StatusOK, response.StatusCode, path)
			assert.NoError(t, response.Body.Close())
		}
	})
	synctest.Wait()
}

// requireNoLocks checks that the next instance does not have to wait for any row to expire.
func (f *fleet) requireNoLocks(t *testing.T) {
	for row, err := range f.store.List(t.Context(), "") {
		require.NoError(t, err)
		t.Errorf("%q is still locked", row.Name)
	}
}

func TestShutdownLetsAllWorkFinish(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.takes = time.Minute + 19*time.Second
		for _, run := range []string{"Jan 2 at 03:00: done", "Jan 3 at 03:00: done"} {
			began := time.Now()
			s := f.startWholeService(t)
			time.Sleep(11 * time.Minute)
			s.request(t, "/invoice")
			s.request(t, "/vendor")

			s.terminate()
			terminated := time.Now()
			assert.ErrorIs(t, <-s.exited, context.DeadlineExceeded, "the call outlasts the server's shutdown")
			assert.Equal(t, 59*time.Second, time.Since(terminated), "the process exits when the call has ended")

			f.requireNoLocks(t)
			assert.Equal(t, []string{run}, f.takeRuns())
			assert.NoError(t, s.lastBatch)
			s.requests.Wait()
			time.Sleep(day - time.Since(began))
		}
		assert.Empty(t, f.log())
	})
}

func TestShutdownLetsARequestFinishWhileNoJobRuns(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		s := f.startWholeService(t)
		s.request(t, "/invoice")

		s.terminate()
		require.NoError(t, <-s.exited)
		s.requests.Wait()
		f.requireNoLocks(t)
	})
}

func TestShutdownFollowsAFailureInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := mutextest.New(t, mutex.Config{}).Client
		invalid := errors.New("the schedule is invalid")
		runScheduler := func(context.Context) error { return invalid }
		runLeader := func(ctx context.Context) error { return leader.Run(ctx, locks, "outbox", workFor(day)) }

		require.ErrorIs(t, runService(t.Context(), locks, &http.Server{}, runScheduler, runLeader), invalid)
	})
}
