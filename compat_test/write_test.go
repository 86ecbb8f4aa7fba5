package compat

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

var release = flag.String("release", "", "write the data of today's code into this directory of testdata; needs pg_dump and mariadb-dump")

func TestWriteTheDataOfARelease(t *testing.T) {
	if *release == "" {
		t.Skip("only with -release")
	}
	require.NoError(t, os.MkdirAll(releaseFile(""), 0o750))

	synctest.Test(t, func(t *testing.T) { write(t, "jobs.json", asJSON(t, runJobs(t))) })
	synctest.Test(t, func(t *testing.T) { write(t, "handles.json", asJSON(t, detachLocks(t))) })

	file, err := sqlite.Open(releaseFile("sqlite.db"))
	require.NoError(t, err)
	write(t, "sqlite.json", fill(t, file))
	require.NoError(t, file.Close())

	dsn := pgtest.Shared(t)
	pg, err := postgres.Open(dsn, postgres.Config{Schema: "released"})
	require.NoError(t, err)
	defer pg.Close()
	require.NoError(t, pg.EnsureSchema(t.Context()))
	write(t, "postgres.json", fill(t, pg))
	dump, err := exec.CommandContext(t.Context(), "pg_dump", "--schema=released", "--inserts", "--no-owner", dsn).Output()
	require.NoError(t, err)
	write(t, "postgres.sql", regexp.MustCompile(`(?m)^(--.*|\\.*)?\n`).ReplaceAll(dump, nil)) // without comments, and commands for psql

	server := mysqltest.Shared(t)
	database := server.Database(t)
	my, err := mysql.Open(mysqltest.URL(server.Address(), database), mysql.Config{})
	require.NoError(t, err)
	defer my.Close()
	require.NoError(t, my.EnsureSchema(t.Context()))
	write(t, "mysql.json", fill(t, my))
	dump, err = exec.CommandContext(t.Context(), "mariadb-dump", "--no-defaults", "--socket="+server.Socket(), "--user=root", "--compact", "--hex-blob", database).Output()
	require.NoError(t, err)
	write(t, "mysql.sql", regexp.MustCompile(`(?m)^/\*.*\n`).ReplaceAll(dump, nil)) // without commands for the client

	ms, err := mssql.Open(simtest.Run(t, mssqlsim.Options{}).DSN(), mssql.Config{})
	require.NoError(t, err)
	defer ms.Close()
	require.NoError(t, ms.EnsureSchema(t.Context()))
	write(t, "sqlserver.json", fill(t, ms))
	script, err := mssql.Schema(mssql.Config{})
	require.NoError(t, err)
	write(t, "sqlserver.sql", []byte(script))
}

func releaseFile(name string) string { return filepath.Join("testdata", *release, name) }

func write(t *testing.T, name string, data []byte) {
	require.NoError(t, os.WriteFile(releaseFile(name), data, 0o600))
}

// fill writes a row of each kind, and returns the listing as JSON.
func fill(t *testing.T, st store.Store) []byte {
	var l listing
	acquire := func(name, note string) store.Claim {
		c := store.Claim{Name: name, Owner: store.NewOwner("web1:4711"), TTL: 20 * time.Second, Metadata: note}
		granted, err := st.Acquire(t.Context(), c)
		require.NoError(t, err)
		l.LastToken = granted.Token
		_, err = st.Renew(t.Context(), []store.Claim{c})
		require.NoError(t, err)
		return c
	}
	for _, name := range []string{"nightly", "settle/42", `it's "quoted" 100%_`} {
		acquire(name, "a note: é, 🙂")
	}
	for _, name := range []string{"Größe/日本語/🔒", strings.Repeat("n", 200), "exports", "exports (2)"} {
		acquire(name, "")
	}
	broken := acquire("broken job", "")
	_, err := st.(store.Inspector).Break(t.Context(), broken.Name, broken.Owner)
	require.NoError(t, err)
	_, err = st.(store.Finisher).Finish(t.Context(), acquire("finished job", ""), 30*time.Second)
	require.NoError(t, err)
	_, err = st.Acquire(t.Context(), store.Claim{Name: "settle/42", Owner: store.NewOwner("web2:4712"), TTL: time.Minute, Waits: true})
	require.ErrorIs(t, err, store.ErrHeld) // it leaves a next-waiter row

	l.Leases = rowsOf(t, st)
	type row struct {
		Name, Owner, Metadata      string
		Acquired, Renewed, Expires time.Time
	}
	rows := make([]row, len(l.Leases))
	for i, l := range l.Leases {
		rows[i] = row{l.Name, l.Owner, l.Metadata, l.Acquired, l.Renewed, l.Expires}
	}
	return asJSON(t, map[string]any{"LastToken": l.LastToken, "Leases": rows})
}

func asJSON(t *testing.T, value any) []byte {
	text, err := json.MarshalIndent(value, "", "\t")
	require.NoError(t, err)
	return append(text, '\n')
}

// lossy is a store that can lose the response to the next write of a job record.
type lossy struct {
	*memory.Store
	loseNext atomic.Bool
}

func (s *lossy) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	l, err := s.Store.Acquire(ctx, c)
	if c.Record && s.loseNext.Swap(false) {
		return store.Lease{}, &store.UnavailableError{Op: "acquire", Unclear: true, Err: errors.New("no response")}
	}
	return l, err
}

// runJobs records a success, a failure, a run whose end has a row of its own, runs in slots, and a pause.
func runJobs(t *testing.T) jobSample {
	ctx, table := t.Context(), memory.New()
	st := &lossy{Store: table}
	locks := newClient(t, st)
	for i, result := range []error{nil, errors.New("no such bucket"), nil} {
		time.Sleep(time.Hour)
		st.loseNext.Store(i == 2)
		ran, err := locks.Once(ctx, "nightly", time.Hour, func(context.Context) error {
			time.Sleep(3 * time.Second)
			return result
		})
		require.True(t, ran)
		require.ErrorIs(t, err, result)
	}
	for range 2 {
		require.NoError(t, locks.Counted("export", 2).Do(ctx, context.Cause, mutex.WithMinHold(time.Minute)))
	}
	time.Sleep(2 * time.Minute)
	require.NoError(t, locks.Pause(ctx, "nightly", 72*time.Hour, "maintenance"))
	time.Sleep(time.Minute)

	sample := jobSample{Now: time.Now().UTC(), History: map[string][]mutex.Run{}}
	for _, prefix := range []string{store.Records, "nightly"} {
		for l, err := range table.List(ctx, prefix) {
			require.NoError(t, err)
			sample.Rows = append(sample.Rows, jobRow{l.Name, l.Owner, l.Metadata})
		}
	}
	for _, name := range []string{"nightly", "export", "export (2)"} {
		runs, err := locks.History(ctx, name)
		require.NoError(t, err)
		sample.History[name] = runs
	}
	return sample
}

// detachLocks brings a handle into each of its states.
func detachLocks(t *testing.T) map[string]handleSample {
	ctx, st := t.Context(), memory.New()
	locks := newClient(t, st)
	samples := map[string]handleSample{}
	for _, state := range []string{"detached", "borrowed", "returned", "broken"} {
		g, err := locks.Lock(ctx, "Größe/🔒/"+state, mutex.WithMetadata("by ann"))
		require.NoError(t, err)
		h, err := locks.Detach(g, time.Hour)
		require.NoError(t, err)
		if state != "detached" {
			g, err = locks.Borrow(ctx, h)
			require.NoError(t, err)
		}
		switch state {
		case "returned":
			err = g.Unlock()
		case "broken":
			_, err = st.Break(ctx, g.Name(), g.Owner())
		}
		require.NoError(t, err)
		row, err := st.Get(ctx, g.Name())
		require.NoError(t, err)
		samples[state] = handleSample{h, row.Name, row.Owner, row.Metadata, row.Left}
		_ = g.Unlock() // It reports the loss of the broken lock.
	}
	return samples
}
