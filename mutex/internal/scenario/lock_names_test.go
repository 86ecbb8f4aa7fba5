package scenario_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

func TestReservedNameIsAnInvalidName(t *testing.T) {
	for _, name := range []string{"leasehold/next/a", "Leasehold/Next/a", store.Records + "a"} {
		bubble(t, name, func(t *testing.T) {
			c := newRig(t).healthy(three())
			_, err := c.Lock(t.Context(), name)
			assert.ErrorIs(t, err, ErrInvalidName)
			_, err = c.LockAll(t.Context(), []string{"a", name})
			assert.ErrorIs(t, err, ErrInvalidName)
			_, err = c.Counted(name, 2).Lock(t.Context())
			assert.ErrorIs(t, err, ErrInvalidName)
			_, err = c.Any("set", "a", name).Lock(t.Context())
			assert.ErrorIs(t, err, ErrInvalidName)
			assert.ErrorIs(t, c.RWLock(name, 2).Read(t.Context(), works(0, nil)), ErrInvalidName)
			assert.ErrorIs(t, c.Pause(t.Context(), name, time.Hour, ""), ErrInvalidName)

			assert.NoError(t, c.Do(t.Context(), "leasehold/nextdoor", works(0, nil)))
		})
	}
}

func TestHugeListOfNamesIsRefusedWithoutBeingSorted(t *testing.T) {
	names := make([]string, 100_000)
	for i := range names {
		names[i] = "Upper " + nth(i) // each comparison of two such names allocates
	}

	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).healthy(three())
		var err error
		allocations := testing.AllocsPerRun(1, func() { _, err = c.LockAll(t.Context(), names) })
		require.ErrorIs(t, err, ErrInvalid)
		assert.Less(t, int(allocations), len(names))

		_, err = c.Any("set", names...).Lock(t.Context())
		require.ErrorIs(t, err, ErrInvalid)
	})
}

func TestDuplicatesDoNotCountTowardTheLimitOfNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).healthy(three())
		names := slices.Repeat([]string{"b", "a"}, 10_000)

		all, err := c.LockAll(t.Context(), names)
		require.NoError(t, err)
		assert.Len(t, all, 2)
		require.NoError(t, all.Unlock())
		require.NoError(t, c.Any("set", names...).Do(t.Context(), works(0, nil)))
		assert.Equal(t, "b", names[0], "the caller's slice is not sorted")
	})
}
