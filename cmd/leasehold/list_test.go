package main

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/store"
)

// slowingList takes a second for its first row, and twice as long as before for each further row. It has no jobs.
type slowingList struct{ store.Inspector }

func (slowingList) List(ctx context.Context, prefix string) leases {
	return func(yield func(store.Lease, error) bool) {
		if strings.HasPrefix(prefix, store.Records) {
			return
		}
		for pause := time.Second; ; pause *= 2 {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
			if !yield(store.Lease{Name: "job"}, ctx.Err()) {
				return
			}
		}
	}
}

func TestListLimitsEachWaitForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &app{stdout: tempFile(t)}
		slowReader := func(store.Lease) { time.Sleep(time.Hour) }
		err := a.printList(t.Context(), slowingList{}, "", display.Short, slowReader)
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorContains(t, err, "no response within 10s")
		assert.Equal(t, 4, strings.Count(contents(t, a.stdout), "job"), "the rows after 1, 2, 4 and 8 s")
	})
}

func TestListJSONHasUnchangedTextsAndTimesInUTC(t *testing.T) {
	t.Parallel()
	_, env := storeWithOddLock(t)
	_, out, _ := inProcess(t, env, "list", "--json")
	var got display.Row
	require.NoError(t, json.Unmarshal([]byte(out), &got))
	assert.Equal(t, "\x1b[31mred", got.Metadata)
	assert.Equal(t, time.UTC, got.Expires.Location())
	assert.Greater(t, got.LeftSeconds, 3500.0)
	assert.NotContains(t, strings.ToLower(out), "token")
}

func TestWatchJSONRepeatsTheList(t *testing.T) {
	t.Parallel()
	_, env := storeWithOddLock(t)
	read, write, err := os.Pipe()
	require.NoError(t, err)
	defer read.Close()
	ended := make(chan int, 1)
	go func() {
		ended <- run(t.Context(), []string{"list", "--watch", "--json"}, env, os.Stdin, write, os.Stderr)
	}()
	lines := json.NewDecoder(read)
	var first, second display.Row
	require.NoError(t, lines.Decode(&first))
	require.NoError(t, lines.Decode(&second))
	assert.Less(t, second.LeftSeconds, first.LeftSeconds)
	read.Close()
	assert.Equal(t, codeSystem, <-ended, "the CLI ends when the pipe is closed")
	write.Close()
}

func TestWatchPrintsTheListAndThenEachChange(t *testing.T) {
	t.Parallel()
	st, env := storeWithOddLock(t)
	other := store.Claim{Name: "watched", Owner: "web1/1", TTL: time.Hour}
	_, err := st.Acquire(t.Context(), other)
	require.NoError(t, err)
	read, write, err := os.Pipe()
	require.NoError(t, err)
	defer read.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"list", "--watch", "watched"}, env, os.Stdin, write, os.Stderr)
		write.Close()
	}()
	lines := bufio.NewScanner(read)
	require.True(t, lines.Scan())
	assert.Contains(t, lines.Text(), "NAME")
	require.True(t, lines.Scan())
	assert.Contains(t, lines.Text(), "web1/1")
	_, err = st.Release(t.Context(), []store.Claim{other})
	require.NoError(t, err)
	require.True(t, lines.Scan())
	assert.Regexp(t, `^\d\d:\d\d:\d\d  watched  released by web1/1$`, lines.Text())
	interrupt()
	assert.Zero(t, <-ended)
	assert.False(t, lines.Scan())
}
