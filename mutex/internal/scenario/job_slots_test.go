package scenario_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var recorded = WithHistory(24 * time.Hour)

// occupy starts a recorded run in each slot of "job", and returns their guards by name.
func occupy(t *testing.T, c *Client, slots int) map[string]*Guard {
	t.Helper()
	guards := map[string]*Guard{}
	for range slots {
		g, err := c.Counted("job", slots).Lock(t.Context(), recorded)
		require.NoError(t, err)
		guards[g.Name()] = g
	}
	return guards
}

func runInEachSlot(t *testing.T, c *Client, slots int) {
	t.Helper()
	for _, g := range occupy(t, c, slots) {
		require.NoError(t, g.Unlock())
	}
	time.Sleep(time.Second)
}

func (r *rig) pausedNames(t *testing.T) (names []string) {
	t.Helper()
	for row, err := range r.mem.List(t.Context(), "") {
		require.NoError(t, err)
		if jobs.IsPause(row) {
			names = append(names, row.Name)
		}
	}
	return names
}

func TestJobWithSlots(t *testing.T) {
	bubble(t, "Pause, Resume and History cover all slots", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		guards := occupy(t, c, 3)
		assert.Len(t, history(t, c, "job"), 3, "also before their records are written")
		for _, g := range guards {
			require.NoError(t, g.Unlock())
		}
		assert.Len(t, history(t, r.client(three()), "job"), 3)
		assert.Len(t, history(t, c, "job (2)"), 1)

		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		assert.Equal(t, []string{"job", "job (2)", "job (3)"}, r.pausedNames(t))
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.Empty(t, r.pausedNames(t))
	})

	bubble(t, "the name of a later slot means only that slot", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		runInEachSlot(t, c, 3)
		require.NoError(t, c.Pause(t.Context(), "job (2)", time.Hour, ""))
		assert.Equal(t, []string{"job (2)"}, r.pausedNames(t))
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.Empty(t, r.pausedNames(t))
	})

	bubble(t, "a job with a similar name is left alone", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		runInEachSlot(t, c, 1)
		separate := mustLock(t, c, "job (2025)", recorded)
		mustLock(t, c, "job (old)")
		time.Sleep(time.Second)
		assert.Len(t, history(t, c, "job"), 1)
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))

		require.NoError(t, separate.Unlock())
		require.NoError(t, c.Pause(t.Context(), "job (2025)", time.Hour, ""))
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.Equal(t, []string{"job (2025)"}, r.pausedNames(t))
	})

	bubble(t, "a slot that the history does not show must be paused first", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		runInEachSlot(t, c, 1)
		unknown := mustLock(t, c, "job (2)")
		err := c.Pause(t.Context(), "job", time.Hour, "")
		assert.ErrorIs(t, err, ErrInvalid)
		assert.ErrorContains(t, err, `"job (2)" looks like a slot`)
		assert.Empty(t, r.pausedNames(t))

		require.NoError(t, unknown.Unlock())
		require.NoError(t, c.Pause(t.Context(), "job (2)", time.Hour, ""))
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
	})

	bubble(t, "a name without a history is a plain lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		mustLock(t, c, "job (2)")
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		assert.Equal(t, []string{"job"}, r.pausedNames(t))
	})

	bubble(t, "a name can be too long to have slots", func(t *testing.T) {
		c, name := newRig(t).client(three()), strings.Repeat("n", 200)
		require.NoError(t, c.Do(t.Context(), name, works(0, nil), recorded))
		require.NoError(t, c.Pause(t.Context(), name, time.Hour, ""))
		require.NoError(t, c.Resume(t.Context(), name))
	})

	bubble(t, "a job that has shrunk keeps only the slots that are in use", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		runInEachSlot(t, c, 4)
		for range jobs.Kept {
			runInEachSlot(t, c, 1)
		}
		g := mustLock(t, c, "job (2)")
		time.AfterFunc(time.Second, func() { assert.NoError(t, g.Unlock()) })
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		assert.Equal(t, []string{"job", "job (2)"}, r.pausedNames(t))
	})

	bubble(t, "a run in a later slot cannot pause its own job", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		guards := occupy(t, c, 2)
		require.NoError(t, guards["job"].Unlock())
		own := guards["job (2)"].Context()
		assert.ErrorIs(t, c.Pause(own, "job", time.Hour, ""), ErrNested)
		assert.Empty(t, r.pausedNames(t))
		assert.NoError(t, c.Pause(own, "another job", time.Hour, ""))
	})
}

func TestPauseOfOnlySomeSlotsIsAnError(t *testing.T) {
	bubble(t, "the wait for a slot is canceled", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, occupy(t, c, 2)["job"].Unlock())
		ctx, cancel := context.WithTimeout(t.Context(), 1100*time.Millisecond) // between two requests
		defer cancel()
		err := c.Pause(ctx, "job", time.Hour, "")
		assert.ErrorIs(t, err, ErrHeld)
		assert.ErrorContains(t, err, `stopped at slot "job (2)"`)
		assert.Equal(t, []string{"job"}, r.pausedNames(t))
	})

	bubble(t, "the store refuses a later slot", func(t *testing.T) {
		r := newRig(t)
		runInEachSlot(t, r.healthy(three()), 2)
		c := r.on(r.failing(1, func(c store.Claim) bool { return c.Name == "job (2)" }, mishaps["refused"]), three())
		assert.ErrorIs(t, c.Pause(t.Context(), "job", time.Hour, ""), ErrUnclear)
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		assert.Len(t, r.pausedNames(t), 2)

		c = r.on(r.failing(1, func(c store.Claim) bool { return c.Name == "job (2)" }, mishaps["refused"]), three())
		assert.ErrorIs(t, c.Resume(t.Context(), "job"), ErrUnavailable)
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.Empty(t, r.pausedNames(t))
	})

	bubble(t, "the pause of a middle slot ends during the wait", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		runInEachSlot(t, c, 3)
		require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithMinHold(time.Hour)))
		g := mustLock(t, c, "job (3)")
		time.AfterFunc(5*time.Second, func() { assert.NoError(t, g.Unlock()) })
		err := c.Pause(t.Context(), "job", time.Second, "")
		assert.ErrorIs(t, err, ErrUnclear)
		assert.ErrorContains(t, err, "pause the job for longer")
	})

	bubble(t, "the first run shows further slots during the wait", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		time.AfterFunc(time.Second, func() {
			assert.NoError(t, c.Counted("job", 2).Do(t.Context(), works(0, nil), recorded))
			assert.NoError(t, g.Unlock())
		})
		assert.ErrorIs(t, c.Pause(t.Context(), "job", time.Hour, ""), ErrUnclear)
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		assert.Len(t, r.pausedNames(t), 2)
	})
}

// failingList is a store whose List fails if fail returns an error for the prefix.
type failingList struct {
	*memory.Store
	fail func(prefix string) error
}

func (s failingList) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	if err := s.fail(prefix); err != nil {
		return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, err) }
	}
	return s.Store.List(ctx, prefix)
}

func TestFailedListIsNotMistakenForAJobWithoutSlots(t *testing.T) {
	// failingAt returns a client whose nth List with the prefix fails.
	failingAt := func(r *rig, nth int32, wanted string) *Client {
		var n atomic.Int32
		return r.on(failingList{r.mem, func(prefix string) error {
			if prefix == wanted && n.Add(1) == nth {
				return errors.New("reset")
			}
			return nil
		}}, three())
	}

	for _, prefix := range []string{"job (", store.Records + "job ("} {
		bubble(t, prefix, func(t *testing.T) {
			r := newRig(t)
			runInEachSlot(t, r.healthy(three()), 2)
			err := failingAt(r, 1, prefix).Pause(t.Context(), "job", time.Hour, "")
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.NotErrorIs(t, err, ErrUnclear)
			assert.Empty(t, r.pausedNames(t))

			assert.ErrorIs(t, failingAt(r, 2, prefix).Pause(t.Context(), "job", time.Hour, ""), ErrUnclear)
			assert.ErrorIs(t, failingAt(r, 1, prefix).Resume(t.Context(), "job"), ErrUnavailable)
		})
	}

	bubble(t, "a store that rejects the names of records has no history", func(t *testing.T) {
		r := newRig(t)
		c := r.on(failingList{r.mem, func(prefix string) error {
			if strings.HasPrefix(prefix, store.Records) {
				return store.ErrInvalid
			}
			return nil
		}}, three())
		require.NoError(t, c.Pause(t.Context(), "job", time.Hour, ""))
		require.NoError(t, c.Resume(t.Context(), "job"))
	})
}
