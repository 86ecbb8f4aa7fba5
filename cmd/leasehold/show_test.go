package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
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
		require.NoError(t, a.showForPeople(l, a.nextInLine(t.Context(), st, t.Errorf, l)["job"], nil))
		assert.Regexp(t, `\nNext +web2 \(waiting for 1m\)\n`, contents(t, a.stdout))

		time.Sleep(store.PlaceTTL)
		assert.Zero(t, a.nextInLine(t.Context(), st, t.Errorf, l)["job"], "web2 has given up")
	})
}
