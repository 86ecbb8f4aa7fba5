package main

import (
	"database/sql"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func TestWhatShowPrintsIsSafeAndCanBePasted(t *testing.T) {
	t.Parallel()
	st, env := benchStore(t)
	c := store.Claim{Name: "a\u202eb", Owner: "CORP\\web1\u2066/1", TTL: time.Hour, Metadata: "👩\u200d💻\u009b\x7f\U000e0001"}
	_, err := st.Acquire(t.Context(), c)
	require.NoError(t, err)
	const name, owner = `a\u202eb`, `CORP\web1\u2066/1`
	for _, args := range [][]string{{"show", c.Name}, {"show", name}, {"show", name, "--json"}, {"list"}, {"list", "--json"}, {"break", name}} {
		_, out, errs := inProcess(t, env, args...)
		assert.False(t, strings.ContainsAny(out+errs, "\u202e\u2066\u009b\x7f\U000e0001"), "%q", out+errs)
		assert.Contains(t, out+errs, "👩\u200d💻", args)
		if !slices.Contains(args, "--json") {
			assert.Contains(t, out+errs, owner, args)
			continue
		}
		var row display.Row
		require.NoError(t, json.Unmarshal([]byte(out), &row))
		assert.Equal(t, []string{c.Name, c.Owner, c.Metadata}, []string{row.Name, row.Owner, row.Metadata})
	}
	code, _, errs := inProcess(t, env, "break", name, "--owner", owner, "--now")
	assert.Zero(t, code, errs)
	assert.Zero(t, rows(t, st))
}

func TestShowNamesWhoIsNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, a := memory.New(), &app{stdout: tempFile(t)}
		a.newRoot()
		l, err := st.Acquire(t.Context(), store.Claim{Name: "job", Owner: "web1/1", TTL: time.Hour})
		require.NoError(t, err)
		_, err = st.Acquire(t.Context(), store.Claim{Name: "job", Owner: store.NewOwner("web2"), TTL: time.Hour, Waits: true, Waited: time.Minute})
		require.ErrorIs(t, err, store.ErrHeld)
		require.NoError(t, a.showAsText(l, a.nextInLine(t.Context(), st, t.Errorf, l)["job"], nil, nil))
		assert.Regexp(t, `\nNext +web2 \(waiting for 1m\)\n`, contents(t, a.stdout))

		time.Sleep(store.PlaceTTL)
		assert.Zero(t, a.nextInLine(t.Context(), st, t.Errorf, l)["job"], "web2 has given up")
	})
}

// inMemory lets show and break use a memory store. They call none of the methods that it lacks.
type inMemory struct {
	*memory.Store
	lacking
}

type lacking struct{ address.Store }

// mortal is a store whose faults also stop the history, which a client writes to the outermost store that it can read.
type mortal struct {
	*faultstore.Store
	reads
}

type reads struct{ store.Inspector }

func TestFirstShowPrintsTheCommandThatFreesACrashedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := inMemory{Store: memory.New()}
		said := func(subcommand func(a *app) error) string {
			out := tempFile(t)
			a := &app{stdout: out, notices: display.NewNotices(out)}
			a.newRoot()
			_ = subcommand(a)
			a.notices.Flush()
			return contents(t, out)
		}
		show := func(a *app) error { return a.show(t.Context(), st, "job", false) }

		link := faultstore.Wrap(st.Store)
		locks := must(mutex.New(mortal{link, reads{st.Store}}, mutex.Config{Instance: "web1"}))
		defer locks.Close(t.Context())
		guard := must(locks.Lock(t.Context(), "job", mutex.WithMinHold(4*time.Hour)))
		defer guard.Unlock()
		command := "leasehold break job --owner " + display.ShellQuote(guard.Owner())

		time.Sleep(time.Minute)
		assert.Contains(t, said(show), "To break it    "+command+"\nIf it is dead  "+command+" --now\n")

		link.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.UnavailableError{Err: errors.New("the holder is dead")}})
		time.Sleep(time.Minute)
		assert.Contains(t, said(show), "To free it now  "+command+" --now\n")
		assert.Equal(t, 1, strings.Count(said(show), "leasehold break"))
		assert.Contains(t, said(func(a *app) error { return a.askOwner(t.Context(), st, "job") }), command+" --now\n")

		freed := said(func(a *app) error { return a.free(t.Context(), st, store.Claim{Name: "job", Owner: guard.Owner()}) })
		assert.Contains(t, freed, "free now")

		must(st.Acquire(t.Context(), store.Claim{Name: "job", Owner: "web2/1", TTL: time.Hour}))
		assert.NotContains(t, said(show), "--now", "the crash says nothing about the next holder")
	})
}

// storeWithOddLock returns a store, and the environment that selects it. Its one lock has a name and an owner that need
// quoting, and a note with an escape sequence.
func storeWithOddLock(t *testing.T) (*sqlite.Store, []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "leases.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	_, err = st.Acquire(t.Context(), store.Claim{Name: "a b", Owner: "o'hara/1", TTL: time.Hour, Metadata: "\x1b[31mred"})
	require.NoError(t, err)
	return st, []string{storeVar + "=sqlite:" + path}
}

func TestNoteCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	_, env := storeWithOddLock(t)
	code, out, errs := inProcess(t, env, "show", "a b")
	assert.Zero(t, code)
	assert.Empty(t, errs)
	assert.Contains(t, out, `\x1b[31mred`)
	assert.Contains(t, out, "leasehold break "+display.ShellQuote("a b")+" --owner "+display.ShellQuote("o'hara/1"))
	assert.NotContains(t, out, "\x1b")
	_, out, _ = inProcess(t, env, "list")
	assert.NotContains(t, out, "\x1b")
}

func TestOwnerFromAnotherProgramIsEscapedAndGetsNoBreakCommand(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "leases.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	_, err = st.Acquire(t.Context(), store.Claim{Name: "x", Owner: "evil/1", TTL: time.Hour})
	require.NoError(t, err)
	require.NoError(t, st.Close())
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "UPDATE leases SET owner = 'ev' || char(27) || ']0;x' || char(7) || 'il/1'")
	require.NoError(t, err)
	require.NoError(t, db.Close())
	env := []string{storeVar + "=sqlite:" + path}
	for _, args := range [][]string{{"show", "x"}, {"break", "x", "--owner", "evil/1"}, {"run", "x", "-n", "--", "true"}} {
		_, out, errs := inProcess(t, env, args...)
		assert.Contains(t, out+errs, `ev\x1b]0;x\ail/1`, args)
		assert.NotContains(t, out+errs, "\x1b", args)
		assert.NotContains(t, out+errs, "--owner", args)
	}
	assert.Equal(t, "a\tb\\x1b[31m é\n", display.Printable("a\tb\x1b[31m é\n"))
}
