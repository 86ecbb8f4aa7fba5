package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var withPrometheus = flag.Bool("prometheus", false, "see the alerts fire in the prometheus on the PATH; takes three minutes")

const rulesFile = "../alerts.yml"

func TestAlertsUseNamesThatAreExported(t *testing.T) {
	s, err := newService(memory.New(), noop.NewTracerProvider(), 0)
	require.NoError(t, err)
	request(t.Context(), s, http.MethodPost, "/settle/42")
	require.NoError(t, s.locks.Do(t.Context(), "leader", func(context.Context) error { return nil }, mutex.WithStandby()))
	require.NoError(t, s.locks.Close(t.Context()))
	rules, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	names := regexp.MustCompile(`leasehold_\w+`)
	assert.Subset(t, names.FindAllString(request(t.Context(), s, http.MethodGet, "/metrics"), -1), names.FindAllString(string(rules), -1))
}

func TestAlertsFireOnlyWhenSomethingIsWrong(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not on the PATH")
	}
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "testdata/alerts.yml").CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// TestAlertsFire runs the rules unchanged. The store fails while one request works and others wait for it.
func TestAlertsFire(t *testing.T) {
	if !*withPrometheus {
		t.Skip("only with -prometheus")
	}
	t.Parallel()
	st := faultstore.Wrap(memory.New())
	s, err := newService(st, noop.NewTracerProvider(), time.Hour)
	require.NoError(t, err)
	server := httptest.NewServer(s)
	var callers sync.WaitGroup
	t.Cleanup(func() {
		st.Clear()
		callers.Wait()
		server.Close()
		s.locks.Close(context.Background())
	})
	api := startPrometheus(t, server.Listener.Addr().String())

	callers.Go(func() { request(t.Context(), s, http.MethodPost, "/settle/42") })
	await(t, api, `sum_over_time(leasehold_locks{leasehold_state="held"}[1m]) > 3`)
	await(t, api, `absent(last_over_time(ALERTS[1h]))`)

	st.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.UnavailableError{}})
	for range 11 { // the handler's own callers cannot pile up, because they wait for only 10 s
		callers.Go(func() { _ = s.locks.Do(t.Context(), "settle/42", s.charge) })
	}
	for _, alert := range []string{"LeaseholdLockLost", "LeaseholdCallersPileUp", "LeaseholdStoreFailing"} {
		await(t, api, fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing"}`, alert))
	}
}

// With a short wait, no request reaches its timeout. The circuit breaker stays closed, and no lock is at risk, so only
// leasehold.failures can fire the alert.
func TestHungStoreFiresItsAlertDespiteAShortWait(t *testing.T) {
	if !*withPrometheus {
		t.Skip("only with -prometheus")
	}
	t.Parallel()
	s, err := newService(hungStore{memory.New()}, noop.NewTracerProvider(), 0)
	require.NoError(t, err)
	server := httptest.NewServer(s)
	var caller sync.WaitGroup
	t.Cleanup(func() {
		caller.Wait()
		server.Close()
		s.locks.Close(context.Background())
	})
	api := startPrometheus(t, server.Listener.Addr().String())

	caller.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			_, err := s.locks.Lock(context.Background(), fmt.Sprint("settle/", i), mutex.WithWait(2*time.Second))
			assert.ErrorIs(t, err, mutex.ErrUnavailable)
		}
	})

	await(t, api, `ALERTS{alertname="LeaseholdStoreFailing", alertstate="firing"}`)
	await(t, api, `sum(leasehold_breaker_changes_total) == 0`)
}

// hungStore never responds to an Acquire.
type hungStore struct{ store.Store }

func (hungStore) Acquire(ctx context.Context, _ store.Claim) (store.Lease, error) {
	<-ctx.Done()
	return store.Lease{}, &store.UnavailableError{Op: "acquire", Err: ctx.Err()}
}

// await waits until a query of Prometheus has a result.
func await(t *testing.T, api, query string) {
	t.Helper()
	require.Eventually(t, func() bool { return hasResult(api, query) }, 4*time.Minute, time.Second, query)
	t.Log("seen:", query)
}

// startPrometheus starts a server on a free port of this machine, and returns the URL of its API.
func startPrometheus(t *testing.T, target string) string {
	rules, err := filepath.Abs(rulesFile)
	require.NoError(t, err)
	dir := t.TempDir()
	config := filepath.Join(dir, "prometheus.yml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
global: {scrape_interval: 3s, evaluation_interval: 3s}
rule_files: [%q]
scrape_configs: [{job_name: example, static_configs: [{targets: [%q]}]}]
`, rules, target), 0o600))
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file="+config, "--storage.tsdb.path="+dir, "--web.listen-address=127.0.0.1:0")
	messages, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	listening := regexp.MustCompile(`"Listening on".* address=(\S+)`)
	last := ""
	for lines := bufio.NewScanner(messages); lines.Scan(); last = lines.Text() {
		if found := listening.FindStringSubmatch(lines.Text()); found != nil {
			go io.Copy(io.Discard, messages) // ends with the server
			return "http://" + found[1] + "/api/v1"
		}
	}
	t.Fatal("Prometheus has ended:", last)
	return ""
}

func hasResult(api, query string) bool {
	response, err := http.Get(api + "/query?query=" + url.QueryEscape(query))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var body struct {
		Data struct{ Result []json.RawMessage }
	}
	return json.NewDecoder(response.Body).Decode(&body) == nil && len(body.Data.Result) > 0
}
