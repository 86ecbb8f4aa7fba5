package sqlite

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sweep"
)

// names returns the names of all rows in the file.
func names(t *testing.T, s *Store) []string {
	t.Helper()
	var all []string
	for l, err := range s.List(t.Context(), "") {
		require.NoError(t, err)
		all = append(all, l.Name)
	}
	return all
}

// fill adds expired rows without calling Acquire.
func fill(t *testing.T, s *Store, from, to int, expires reading) {
	t.Helper()
	require.NoError(t, s.write(t.Context(), "fill", func(tx *tx) error {
		for i := from; i < to; i++ {
			if err := tx.save(&row{name: fmt.Sprintf("dead %04d", i), owner: "x", expires: expires}); err != nil {
				return err
			}
		}
		return nil
	}))
}

func TestSweep(t *testing.T) {
	for _, boot := range []string{"", "a"} {
		t.Run("boot id "+boot, func(t *testing.T) {
			clock := newFakeClock(boot)
			s := openStore(t, newPath(t), clock.read)
			fill(t, s, 0, 3, clock.read())
			fill(t, s, 3, 5, reading{wall: clock.read().wall - 1, bootID: "earlier", boot: 1 << 60})
			fill(t, s, 9000, 9001, clock.read().add(time.Hour))

			grant(t, s, claim("one", time.Hour))
			assert.Equal(t, []string{"dead 9000", "one"}, names(t, s), "the first acquire sweeps, and live rows stay")

			fill(t, s, 0, 2*sweep.Rows+1, clock.read())
			clock.pass(sweep.Every - 1)
			grant(t, s, claim("two", time.Hour))
			assert.Len(t, names(t, s), 2*sweep.Rows+4, "no sweep before the interval is over")
			clock.pass(1)
			grant(t, s, claim("three", time.Hour))
			assert.Len(t, names(t, s), sweep.Rows+5, "one call deletes only some rows")
			_, err := s.Acquire(t.Context(), claim("three", time.Hour))
			assert.Error(t, err, "a refused acquire sweeps too")
			assert.Len(t, names(t, s), 5, "the next call goes on at once")
		})
	}
}

// TestSweepLooksAgain moves the clock back between the sweep's two checks of a row. This has the same effect as a
// renewal between them.
func TestSweepLooksAgain(t *testing.T) {
	for name, test := range map[string]struct {
		bootID  string
		setBack func(*fakeClock) // sets back only the clock that decides
	}{
		"wall clock": {"", func(c *fakeClock) { c.step(-time.Hour) }},
		"boot clock": {"a", func(c *fakeClock) { c.reboot("a") }},
	} {
		t.Run(name, func(t *testing.T) {
			clock := newFakeClock(test.bootID)
			var moves []func(*fakeClock) // before each reading
			s := openStore(t, newPath(t), func() reading {
				if len(moves) > 0 {
					moves[0](clock)
					moves = moves[1:]
				}
				return clock.read()
			})
			fill(t, s, 0, 1, clock.read().add(time.Minute))
			moves = []func(*fakeClock){
				func(*fakeClock) {},                      // the acquire
				func(c *fakeClock) { c.pass(time.Hour) }, // the sweep's list
				test.setBack,                             // its transaction
			}
			grant(t, s, claim("job", time.Hour))
			require.Empty(t, moves)
			assert.Equal(t, []string{"dead 0000", "job"}, names(t, s))
		})
	}
}

// In this test, another process locks the file just before the sweep.
func TestSweepThatFails(t *testing.T) {
	clock := newFakeClock("a")
	path := newPath(t)
	var readings int
	var blocker *conn
	s := openStore(t, path, func() reading {
		if readings++; readings == 2 && blocker != nil {
			assert.NoError(t, run(blocker.begin))
		}
		return clock.read()
	})
	other := openStore(t, path, clock.read)
	fill(t, s, 0, 1, clock.read())
	readings, blocker = 0, other.conn

	grant(t, s, claim("job", time.Hour))
	require.NoError(t, run(blocker.rollback), "the other process has blocked the sweep")
	assert.False(t, s.conn.broken)
	all := names(t, s)
	slices.Sort(all)
	assert.Equal(t, []string{"dead 0000", "job"}, all)
}

func TestSweepOfALargeTableTakesSeveralCalls(t *testing.T) {
	clock := newFakeClock("a")
	s := openStore(t, newPath(t), clock.read)
	fill(t, s, 0, sweepReads+3, clock.read().add(time.Hour))
	fill(t, s, 100, 102, clock.read())

	grant(t, s, claim("dead 0100 and a half", time.Hour))
	_, err := s.Get(t.Context(), "dead 0101")
	assert.ErrorIs(t, err, store.ErrNotFound, "the sweep begins after the claimed name")
	_, err = s.Get(t.Context(), "dead 0100")
	assert.NoError(t, err, "one call does not read the whole table")

	grant(t, s, claim("job", time.Hour))
	_, err = s.Get(t.Context(), "dead 0100")
	assert.ErrorIs(t, err, store.ErrNotFound, "the next call goes on")
}
