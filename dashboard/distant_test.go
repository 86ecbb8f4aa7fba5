package dashboard_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/store"
)

// distant is a store that needs a request for each Get and for each 100 rows. It adds up the time of its requests.
type distant struct {
	store.Inspector

	mu      sync.Mutex
	latency time.Duration
	fault   func(ctx context.Context, prefix string) error // strikes before each request, if it is set
	busy    time.Duration
}

func (s *distant) set(latency time.Duration, fault func(context.Context, string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latency = latency
	s.fault = fault
}

// share returns the fraction of the time since began for which the store was busy.
func (s *distant) share(began time.Time) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.busy.Seconds() / time.Since(began).Seconds()
}

func (s *distant) request(ctx context.Context, prefix string) (err error) {
	began := time.Now()
	s.mu.Lock()
	latency, fault := s.latency, s.fault
	s.mu.Unlock()

	if fault != nil {
		err = fault(ctx, prefix)
	}
	if err == nil {
		err = sleep(ctx, latency)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy += time.Since(began)
	return err
}

func (s *distant) Get(ctx context.Context, name string) (store.Lease, error) {
	if err := s.request(ctx, name); err != nil {
		return store.Lease{}, err
	}
	return s.Inspector.Get(ctx, name)
}

func (s *distant) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		err := s.request(ctx, prefix)
		rows := 0
		for row := range s.Inspector.List(context.WithoutCancel(ctx), prefix) {
			if err != nil {
				break
			}
			if !yield(row, nil) {
				return
			}
			rows++
			if rows%100 == 0 {
				err = s.request(ctx, prefix)
			}
		}
		if err != nil {
			yield(store.Lease{}, err)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func hang(ctx context.Context, _ string) error { return sleep(ctx, time.Hour) }

// outages are the ways in which a store can fail.
var outages = map[string]func(context.Context, string) error{
	"silence": hang,
	"refusal": func(context.Context, string) error { return errors.New("connection refused") },
	"slow refusal": func(ctx context.Context, _ string) error {
		return errors.Join(sleep(ctx, 3*time.Second), errors.New("no route to host"))
	},
	"blocked records": func(ctx context.Context, prefix string) error {
		if strings.HasPrefix(prefix, store.Records) {
			return hang(ctx, prefix)
		}
		return nil
	},
}

// poll asks for a page for some time as page.js does, and returns the last response.
func poll(h http.Handler, target string, d time.Duration) (last *httptest.ResponseRecorder) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
		last = get(h, target)
	}
	return last
}

// timeUntil polls the page until it has a text, and returns how long that took.
func timeUntil(t *testing.T, h http.Handler, target, text string) time.Duration {
	t.Helper()
	began := time.Now()
	for !strings.Contains(words(get(h, target)), text) {
		require.Less(t, time.Since(began), time.Hour)
		time.Sleep(time.Second)
	}
	return time.Since(began)
}

// abandon asks for a page, and cancels the request after some time.
func abandon(h http.Handler, target string, after time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), after)
	defer cancel()
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil))
}

func withDistant(t *testing.T, locks int, latency time.Duration, test func(*testing.T, *distant, http.Handler)) {
	synctest.Test(t, func(t *testing.T) {
		st := &distant{Inspector: scene{leases: crowd(locks)}, latency: latency}
		test(t, st, dashboard.Handler(st, dashboard.Config{}))
		time.Sleep(5 * time.Second) // a reading outlasts the request that has started it
	})
}
