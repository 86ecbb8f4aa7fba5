package sqlite

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/store"
)

// pagesRead returns how many pages the store's connection reads while f runs.
func pagesRead(t *testing.T, s *Store, f func()) int {
	t.Helper()
	total := func() (pages int) {
		require.NoError(t, s.use(t.Context(), "count pages", func(c *conn) error {
			return c.c.Raw(func(driverConn any) error {
				for _, counter := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
					n, _, err := driverConn.(sqlite.DBStatus).Status(counter, false)
					if err != nil {
						return err
					}
					pages += n
				}
				return nil
			})
		}))
		return pages
	}

	before := total()
	f()
	return total() - before
}

func TestNextWaitersAreFoundWithoutReadingTheJobHistory(t *testing.T) {
	clock := newFakeClock("boot")
	s := openStore(t, newPath(t), clock.read)
	require.NoError(t, s.write(t.Context(), "fill", func(tx *tx) error {
		for i := range 10_000 {
			record := row{name: fmt.Sprint(store.Records, "job ", i), owner: "x", expires: clock.read().add(time.Hour)}
			if err := tx.save(&record); err != nil {
				return err
			}
		}
		return nil
	}))

	// The next-waiter row of the first name sorts before the records, and those of the others after them.
	awaited := []string{"job", "été", "\U0010FFFF last"}
	for _, name := range awaited {
		holder := claim(name, time.Hour)
		grant(t, s, holder)
		waiter := claim(name, time.Hour)
		waiter.Waits = true
		_, err := s.Acquire(t.Context(), waiter)
		require.ErrorIs(t, err, store.ErrHeld)
		_, err = s.Release(t.Context(), []store.Claim{holder})
		require.NoError(t, err)
	}

	const few = 30 // the records fill more than 100 pages
	assert.Less(t, pagesRead(t, s, func() {
		found, err := s.Survey(t.Context(), append(awaited, "free"))
		require.NoError(t, err)
		assert.Equal(t, []string{"free"}, found.Free, "the other names are reserved")
	}), few)

	assert.Less(t, pagesRead(t, s, func() {
		require.NoError(t, s.use(t.Context(), "listen", func(c *conn) error {
			freed, err := texts(t.Context(), c.c, freedNames, nextWaiterRanges()...)
			assert.ElementsMatch(t, awaited, freed)
			return err
		}))
	}), few)
}
