package integration

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// dashboardText returns the text of a new dashboard's page, without its tags.
func dashboardText(st store.Inspector, target string) string {
	response := httptest.NewRecorder()
	dashboard.Handler(st, dashboard.Config{}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, target, nil))
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(response.Body.String(), " ")
	return strings.Join(strings.Fields(text), " ")
}

// populate adds held locks, and jobs that have each succeeded the given number of times.
func populate(tb testing.TB, client *mutex.Client, locks, jobs, runs int) {
	tb.Helper()
	var writers errgroup.Group
	writers.SetLimit(100)
	for i := range locks {
		writers.Go(func() error {
			claim := store.Claim{Name: fmt.Sprint("invoice/", i), Owner: store.NewOwner("web1"), TTL: time.Hour}
			_, err := client.Store().Acquire(tb.Context(), claim)
			return err
		})
	}
	for i := range jobs * runs {
		writers.Go(func() error {
			return client.Do(tb.Context(), fmt.Sprint("tenant/", i%jobs), succeedingJob, withHistory)
		})
	}
	require.NoError(tb, writers.Wait())
}

var withHistory = mutex.WithHistory(time.Hour)

func succeedingJob(context.Context) error { return nil }

// timeless passes the calls of a synctest bubble to a store outside of it. The bubble's clock stands still meanwhile, so a
// busy machine cannot make the dashboard cut its reading short.
type timeless struct {
	store.Inspector
	t     *testing.T
	calls chan func()
	done  chan struct{}
	wait  func() // puts a waiter in line, where it stays for less than a second
}

func newTimeless(t *testing.T, st store.Inspector, wait func()) timeless {
	s := timeless{Inspector: st, t: t, calls: make(chan func()), done: make(chan struct{}), wait: wait}
	var server sync.WaitGroup
	server.Go(func() {
		for call := range s.calls {
			call()
			s.done <- struct{}{}
		}
	})
	t.Cleanup(func() {
		close(s.calls)
		server.Wait()
	})
	return s
}

func (s timeless) do(call func()) {
	s.calls <- call
	<-s.done
}

func (s timeless) Get(_ context.Context, name string) (l store.Lease, err error) {
	s.do(func() { l, err = s.Inspector.Get(s.t.Context(), name) })
	return l, err
}

func (s timeless) NextInLine(_ context.Context, names []string) (next map[string]store.Lease, err error) {
	s.do(func() {
		// On a busy machine, the next-waiter row can expire before it is read, so the waiter keeps polling as a real
		// one does.
		for polledAt := (time.Time{}); time.Since(polledAt) > store.PlaceTTL/2; {
			polledAt = time.Now()
			s.wait()
			next, err = s.Inspector.(store.LineInspector).NextInLine(s.t.Context(), names)
		}
	})
	return next, err
}

func (s timeless) List(_ context.Context, prefix string) iter.Seq2[store.Lease, error] {
	var rows []store.Lease
	s.do(func() {
		for row, err := range s.Inspector.List(s.t.Context(), prefix) {
			assert.NoError(s.t, err)
			rows = append(rows, row)
		}
	})

	return func(yield func(store.Lease, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}
}

func TestDashboardCountsAreTrueOnEveryStore(t *testing.T) {
	t.Parallel()
	for product, address := range map[string]func(*testing.T) string{
		"SQLite":     func(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "locks.db") },
		"SQL Server": func(t *testing.T) string { return simtest.Run(t, mssqlsim.Options{}).DSN() },
		"PostgreSQL": func(t *testing.T) string { return pgtest.Start(t).DSN() },
		"MySQL": func(t *testing.T) string {
			pace.Long(t)
			server := mysqltest.Shared(t)
			return mysqltest.URL(server.Address(), server.Database(t))
		},
	} {
		t.Run(product, func(t *testing.T) {
			ctx := t.Context()
			client := open(t, address(t), leasehold.Config{Mutex: mutex.Config{Instance: "web1", TTL: time.Hour}})
			st, _ := store.As[store.Inspector](client.Store())
			populate(t, client, 600, 205, 1) // more rows than any store returns for one request

			failingJob := func(context.Context) error { return errors.New("disk full") }
			require.Error(t, client.Do(ctx, "weekly", failingJob, withHistory))
			require.Error(t, client.Do(ctx, "yearly", failingJob, withHistory))
			require.NoError(t, client.Pause(ctx, "yearly", time.Hour, ""))

			slots := client.Counted("ünicode sync", 2)
			first, err := client.Lock(ctx, "ünicode sync")
			require.NoError(t, err)
			require.Error(t, slots.Do(ctx, failingJob, withHistory))
			require.NoError(t, first.Unlock())
			require.NoError(t, client.Do(ctx, "ünicode sync", succeedingJob, withHistory))

			broken, err := client.Store().Acquire(ctx, store.Claim{Name: "zone", Owner: store.NewOwner("web1"), TTL: time.Hour})
			require.NoError(t, err)
			_, err = st.Break(ctx, broken.Name, broken.Owner)
			require.NoError(t, err)

			waiter := store.Claim{Name: "invoice/99", Owner: store.NewOwner("web2"), TTL: time.Hour, Waits: true}
			bridge := newTimeless(t, st, func() {
				_, err := client.Store().Acquire(ctx, waiter)
				assert.ErrorIs(t, err, store.ErrHeld)
			})
			synctest.Test(t, func(t *testing.T) {
				page := dashboardText(bridge, "/")
				assert.Contains(t, page, "Freeze 600 held 1 waited for 0 expiring 1 broken 208 jobs 1 paused 1 job needs attention")
				assert.Regexp(t, `Lease left zone broken [^/]* invoice/99 web1 [^/]* web2 waiting`, page)
				assert.Regexp(t, `Jobs 1 did not succeed 1 paused .* of 208 jobs.* newest last weekly failed disk full`, page)

				assert.Contains(t, dashboardText(bridge, "/?prefix=invoice/1"), "Freeze 111 held 0 waited for")
				assert.Regexp(t, `Jobs 0 did not succeed .* ünicode sync succeeded`, dashboardText(bridge, "/?prefix="+url.QueryEscape("ü")))
			})
		})
	}
}

// BenchmarkDashboard measures one reading on PostgreSQL, including the rendering of the page. The proxy that counts the
// requests is not part of the time.
func BenchmarkDashboard(b *testing.B) {
	for _, size := range []struct{ locks, jobs int }{{300, 200}, {10_000, 2_000}} {
		b.Run(fmt.Sprintf("locks=%d,jobs=%d", size.locks, size.jobs), func(b *testing.B) {
			server := pgtest.Start(b)
			wire, err := proxy.New(server.Address())
			require.NoError(b, err)
			defer wire.Close()

			connect := func(address string) *mutex.Client {
				client, err := leasehold.Open(b.Context(), strings.Replace(server.DSN(), server.Address(), address, 1), leasehold.Config{})
				require.NoError(b, err)
				return client
			}
			read := func(client *mutex.Client) {
				response := httptest.NewRecorder()
				dashboard.ForStore(client.Store(), dashboard.Config{}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/", nil))
				require.Contains(b, response.Body.String(), fmt.Sprintf("most urgent of %d locks", size.locks))
				require.NotContains(b, response.Body.String(), "an unknown number")
			}

			direct := connect(server.Address())
			defer direct.Close(context.Background())
			populate(b, direct, size.locks, size.jobs, 10)

			counted := connect(wire.Address())
			defer counted.Close(context.Background())
			read(counted) // this prepares the statements
			before := wire.RoundTrips()
			read(counted)
			requests := wire.RoundTrips() - before

			for b.Loop() {
				read(direct)
			}
			b.ReportMetric(float64(requests), "requests/op")
		})
	}
}
