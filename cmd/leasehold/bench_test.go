package main

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex/tune"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func benchStore(t *testing.T) (st *sqlite.Store, env []string) {
	file := filepath.Join(t.TempDir(), "leases.db")
	st, err := sqlite.Open(file)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	return st, []string{storeVar + "=sqlite:" + file}
}

// rows counts the leases of a store.
func rows(t *testing.T, st *sqlite.Store) (n int) {
	for _, err := range st.List(context.Background(), "") {
		require.NoError(t, err)
		n++
	}
	return n
}

func TestBench(t *testing.T) {
	st, env := benchStore(t)
	picture := filepath.Join(t.TempDir(), "times.svg")
	code, stdout, stderr := inProcess(t, env, "bench", "--duration", "1s", "--json", "--svg", picture)
	require.Zero(t, code, stderr)
	var out struct {
		Store    string
		Measured []struct {
			Name  string
			Count int
			Max   float64 `json:"max_seconds"`
		}
		Recommended struct {
			TTL    float64 `json:"ttl_seconds"`
			RunTTL float64 `json:"run_ttl_seconds"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &out), stdout)
	var names []string
	for _, m := range out.Measured {
		names = append(names, m.Name)
		assert.Positive(t, m.Count, m.Name)
	}
	assert.Subset(t, names, []string{"round trip", "acquire", "renew", "release", "under load", "timer"})
	assert.Subset(t, []string{"round trip", "acquire", "renew", "release", "under load", "hand-over", "contention", "timer"}, names,
		"on a busy machine a lock may change hands too late to be measured")
	assert.Greater(t, out.Recommended.TTL, 28.0, "locks survive an outage of 10 s")
	assert.Greater(t, out.Recommended.RunTTL, out.Recommended.TTL)
	svg, err := os.ReadFile(picture)
	require.NoError(t, err)
	assert.NoError(t, xml.Unmarshal(svg, new(struct{})))
	assert.Zero(t, rows(t, st))
}

func TestRunTTL(t *testing.T) {
	for goals, want := range map[tune.Goals]time.Duration{
		{}:                           58 * time.Second,
		{Takeover: time.Minute}:      58 * time.Second,
		{Takeover: 40 * time.Second}: 0,
		{Skew: 20 * time.Second}:     0,
		{Outage: 10 * time.Hour}:     0,
	} {
		advice, err := tune.Recommend(tune.Measured{}, goals)
		require.NoError(t, err)
		assert.Equal(t, want, runTTL(advice, goals), "%+v", goals)
	}

	t.Run("the takeover includes the time to notice the expiry", func(t *testing.T) {
		goals := tune.Goals{Takeover: 81 * time.Second}
		advice, err := tune.Recommend(tune.Measured{Answer: time.Second}, goals)
		require.NoError(t, err)
		require.Equal(t, 40*time.Second, advice.Config.TTL, "run needs twice as much")
		assert.Zero(t, runTTL(advice, goals))
	})
}

func TestBenchText(t *testing.T) {
	_, env := benchStore(t)
	code, stdout, stderr := inProcess(t, env, "bench", "--duration", "1s", "--outage", "40s")
	require.Zero(t, code, stderr)
	assert.Regexp(t, `(?s)acquire +\d.*a free lock.*\nTTL +\d.*\nleasehold run --ttl .*\nmutex.Config\{TTL: `, stdout)
	assert.Contains(t, stderr, "measuring")
	assert.Regexp(t, "(?s)too few samples.*hand-over", stderr)
	assert.NotContains(t, stdout, "onnections", "an SQLite file has no pool")
	assert.NotContains(t, stdout, "SetMaxOpenConns")

	code, _, stderr = inProcess(t, env, "bench", "--outage", "1m", "--takeover", "10s")
	assert.Equal(t, codeUsage, code)
	assert.Contains(t, stderr, "an outage of")

	code, _, stderr = inProcess(t, env, "bench", "--svg", filepath.Join(t.TempDir(), "missing", "times.svg"))
	assert.Equal(t, codeSystem, code)
	assert.NotContains(t, stderr, "measuring")

	code, _, stderr = inProcess(t, []string{storeVar + "=postgres://127.0.0.1:1/none"}, "bench")
	assert.Equal(t, codeUnavailable, code)
	assert.NotContains(t, stderr, "may be left")
}

func TestInterruptedBenchLeavesNothing(t *testing.T) {
	st, env := benchStore(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result, stdout, stderr := make(chan int), tempFile(t), tempFile(t)
	go func() {
		result <- run(ctx, []string{"bench", "--duration", "1h"}, env, os.Stdin, stdout, stderr)
	}()
	for rows(t, st) == 0 {
		time.Sleep(time.Millisecond) // poll the CLI
	}
	interrupt()
	assert.Equal(t, 130, <-result)
	assert.Zero(t, rows(t, st))
}
