package display

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// at returns a lease of 30 s, read at now. It was acquired and renewed this many seconds after the start.
func at(now time.Time, owner string, acquired, renewed float64) store.Lease {
	l := store.Lease{
		Name: "job", Owner: owner,
		Acquired: start.Add(time.Duration(acquired * float64(time.Second))),
		Renewed:  start.Add(time.Duration(renewed * float64(time.Second))),
	}
	l.Expires = l.Renewed.Add(30 * time.Second)
	l.Left = max(0, l.Expires.Sub(now))
	return l
}

var start = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func TestChanges(t *testing.T) {
	t.Parallel()
	now := start.Add(40 * time.Second)
	one := func(l store.Lease) []store.Lease { return []store.Lease{l} }
	held, dead := at(now, "a/1", 0, 20), at(now, "a/1", 0, 5)
	for name, test := range map[string]struct {
		before, after []store.Lease
		want          string
	}{
		"nothing":                         {one(held), one(held), ""},
		"a renewal":                       {one(held), one(at(now, "a/1", 0, 30)), ""},
		"a grant":                         {nil, one(held), "taken by a/1"},
		"an expired row appears":          {nil, one(dead), ""},
		"a release":                       {one(held), nil, "released by a/1"},
		"a clean-up":                      {one(dead), nil, ""},
		"a release and a grant":           {one(held), one(at(now, "b/1", 39, 39)), "released by a/1, taken by b/1"},
		"an expiry":                       {one(held), one(dead), "a/1 did not renew, the lease has expired"},
		"a takeover":                      {one(dead), one(at(now, "b/1", 39, 39)), "a/1 did not renew, b/1 took over"},
		"a takeover between two readings": {one(at(start.Add(34*time.Second), "a/1", 0, 5)), one(at(now, "b/1", 35, 35)), "a/1 did not renew, b/1 took over"},
		"a finish":                        {one(held), one(at(now, "done/a/1", 0, 39)), "finished by a/1"},
		"a break":                         {one(held), one(at(now, "broken/a/1", 0, 20)), "taken from a/1 by an operator"},
	} {
		t.Run(name, func(t *testing.T) {
			var w watch
			w.look(reading{leases: test.before}, now)
			w.look(reading{leases: test.after}, now)
			got := w.changes
			if test.want == "" {
				assert.Empty(t, got)
				return
			}
			require.Len(t, got, 1)
			assert.Equal(t, test.want, got[0].text)
			assert.Equal(t, strings.Contains(name, "takeover"), got[0].takeover)
		})
	}
}

func TestWatchFrame(t *testing.T) {
	t.Parallel()
	now := start.Add(40 * time.Second)
	w := &watch{store: "sqlite:leases.db", explain: error.Error, plain: true}
	w.look(reading{err: errors.New("no response yet")}, now)
	w.look(reading{leases: []store.Lease{at(now, "web1/1", 0, 25)}}, now)
	w.look(reading{leases: []store.Lease{at(now, "web2/1", 39, 39)}}, now)
	assert.Equal(t, []string{
		"sqlite:leases.db                   q quits  1 lock  12:00:40",
		"",
		"NAME  HOLDER  HELD FOR  LEASE           NOTE",
		"job   web2/1  1s        ━━━━━━━━━━ 29s",
		"",
		"12:00:40  job  released by web1/1, taken by web2/1",
	}, w.frame(60, 20, now))

	t.Run("an outage keeps the list and says why it is old", func(t *testing.T) {
		w := *w
		w.look(reading{err: errors.New("store unavailable:\nno\x1b response")}, now)
		assert.Equal(t, `store unavailable: no\x1b response`, w.frame(60, 20, now)[1])
		assert.Len(t, w.frame(60, 20, now), 7)
	})
	t.Run("more locks than lines", func(t *testing.T) {
		w := *w
		for range 50 {
			w.leases = append(w.leases, w.leases[0])
		}
		frame := w.frame(60, 20, now)
		assert.Len(t, frame, 20)
		assert.Equal(t, "and 37 more", frame[17])
		for height := range 8 {
			assert.NotEmpty(t, w.frame(60, height, now))
		}
	})
}

func TestScreenFollowsTheBeginningOfAnEndlessList(t *testing.T) {
	from := func(first int) reading {
		return read(func(yield func(store.Lease, error) bool) {
			for i := first; yield(store.Lease{Name: fmt.Sprintf("%06d", i), Owner: "a", Left: time.Second}, nil); {
				i++
			}
		})
	}
	w := watch{plain: true}
	for _, first := range []int{0, 1, 0} {
		w.look(from(first), start)
	}
	assert.Contains(t, w.frame(80, 24, start)[0], "over 10000 locks")
	assert.Equal(t, "[12:00:00  000000  released by a 12:00:00  000000  taken by a]", fmt.Sprint(w.changes))
}

func TestDetachedLockDoesNotLookOverdue(t *testing.T) {
	now := start.Add(29 * time.Second)
	assert.Equal(t, red, gaugeStyle(at(now, "web1/1", 0, 0)))
	assert.Equal(t, green, gaugeStyle(at(now, "detached/aaaaaaaaaaaaaaaa/web1/1", 0, 0)))
}
