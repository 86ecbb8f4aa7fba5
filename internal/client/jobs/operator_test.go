package jobs

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// operatorRig has an operator whose writes can fail, and a healthy one on the same rows.
type operatorRig struct {
	*faultstore.Store
	store.Inspector

	rows              *memory.Store
	operator, healthy *Operator
}

func withOperator(t *testing.T, name string, test func(*testing.T, *operatorRig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			rows := memory.New()
			r := &operatorRig{Store: faultstore.Wrap(rows), Inspector: rows, rows: rows}
			r.operator = NewOperator(r, time.Second)
			r.healthy = NewOperator(rows, time.Second)
			test(t, r)
		})
	})
}

func pauseFor(t *testing.T, o *Operator, d time.Duration, note string) (store.Lease, error) {
	p := Pause{Name: "job", Instance: "ada", Note: note, For: d}
	return o.Pause(t.Context(), p, func(*store.HeldError) error { return nil })
}

func (r *operatorRig) mustPause(t *testing.T, d time.Duration, note string) store.Lease {
	row, err := pauseFor(t, r.healthy, d, note)
	assert.NoError(t, err)
	return row
}

var (
	errRefused  = &store.UnavailableError{Op: "test", Err: errors.New("connection refused")}
	errResponse = &store.UnavailableError{Op: "test", Unclear: true, Err: errors.New("connection reset")}
)

func TestPauseSucceedsOnlyWithTheRequestedEnd(t *testing.T) {
	withOperator(t, "a new pause needs one write", func(t *testing.T, r *operatorRig) {
		_, err := pauseFor(t, r.operator, time.Hour, "")
		require.NoError(t, err)
		assert.Equal(t, 1, r.Claims(faultstore.Acquire, "job"))
		assert.Zero(t, r.Claims(faultstore.Renew, "job"))
	})

	withOperator(t, "a lost response is made up for by a read", func(t *testing.T, r *operatorRig) {
		r.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "job", Lose: errResponse})
		row, err := pauseFor(t, r.operator, time.Hour, "")
		require.NoError(t, err)
		assert.True(t, IsPause(row))
		assert.Equal(t, 1, r.Hits())
	})

	withOperator(t, "the first step of shortening fails", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, 36*time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "job", Times: 2})
		r.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "job", Fail: errRefused})
		_, err := pauseFor(t, r.operator, 23*time.Hour, "")
		assert.ErrorIs(t, err, store.ErrUnclear)
		assert.Zero(t, r.Claims(faultstore.Renew, "job"))
	})

	withOperator(t, "another call changes the end before the last step", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, 36*time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Renew, Name: "job", Times: 1, Before: func() { r.mustPause(t, 30*time.Hour, "") }})
		_, err := pauseFor(t, r.operator, 23*time.Hour, "")
		assert.ErrorIs(t, err, store.ErrUnclear)
		assert.ErrorContains(t, err, "changed by another call")
	})

	withOperator(t, "a wrong setup keeps its class", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, 36*time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Renew, Name: "job", Fail: &store.MisconfiguredError{Remedy: "grant UPDATE"}})
		_, err := pauseFor(t, r.operator, 23*time.Hour, "")
		assert.ErrorIs(t, err, store.ErrMisconfigured)
		assert.NotErrorIs(t, err, store.ErrUnavailable)
	})
}

func TestResumeSucceedsOnlyIfItHasEndedAPause(t *testing.T) {
	withOperator(t, "there is none", func(t *testing.T, r *operatorRig) {
		_, err := r.operator.Resume(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})

	withOperator(t, "another call is faster", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Release, Name: "job", Before: func() {
			_, err := r.healthy.Resume(t.Context(), "job")
			assert.NoError(t, err)
		}})
		_, err := r.operator.Resume(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})

	withOperator(t, "a lost response is made up for by a read", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Release, Name: "job", Lose: errResponse})
		_, err := r.operator.Resume(t.Context(), "job")
		assert.NoError(t, err)
	})

	withOperator(t, "a read that fails does not show that the pause is gone", func(t *testing.T, r *operatorRig) {
		r.mustPause(t, time.Hour, "")
		r.Add(faultstore.Fault{Ops: faultstore.Release, Name: "job", Fail: errResponse, Before: func() {
			r.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: errRefused})
		}})
		_, err := r.operator.Resume(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrUnclear)
	})
}

// replicated is a store whose replica shows every row at once. beforeWitness runs before each write of a witness.
type replicated struct {
	*memory.Store
	beforeWitness func() error
}

func (s replicated) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if strings.Contains(c.Name, "witness") {
		if err := s.beforeWitness(); err != nil {
			return store.Lease{}, err
		}
	}
	return s.Store.Acquire(ctx, c)
}

func (replicated) Confirm(_ context.Context, leases []store.Lease) (shown []time.Time, _ error) {
	for _, l := range leases {
		shown = append(shown, l.Expires)
	}
	return shown, nil
}

func TestPauseNoticesAFailoverThatBringsBackAnOlderPause(t *testing.T) {
	for name, c := range map[string]struct {
		length  time.Duration
		note    string
		noticed bool
	}{
		"nothing is lost":         {time.Hour, "new", false},
		"it ends a little sooner": {time.Hour - 100*time.Millisecond, "new", true},
		"it ends much later":      {2 * time.Hour, "new", true},
		"it has another note":     {time.Hour, "old", true},
	} {
		withOperator(t, name, func(t *testing.T, r *operatorRig) {
			failOver := func() error {
				r.mustPause(t, c.length, c.note)
				return nil
			}
			_, err := pauseFor(t, NewOperator(replicated{r.rows, failOver}, time.Second), time.Hour, "new")
			if c.noticed {
				assert.ErrorIs(t, err, store.ErrUnclear)
			} else {
				assert.NoError(t, err)
			}
		})
	}

	withOperator(t, "the witness cannot be written", func(t *testing.T, r *operatorRig) {
		_, err := pauseFor(t, NewOperator(replicated{r.rows, func() error { return errRefused }}, time.Second), time.Hour, "")
		assert.ErrorIs(t, err, store.ErrUnclear)
	})
}

func TestShowsWrite(t *testing.T) {
	claim := store.Claim{Name: "job", Owner: "ada/1", Metadata: "note", TTL: time.Hour}
	written := store.Lease{Owner: "ada/1", Metadata: "note", Renewed: noon, Expires: noon.Add(time.Hour), Left: time.Hour}
	with := func(change func(*store.Lease)) store.Lease {
		row := written
		change(&row)
		return row
	}
	otherOwner := with(func(l *store.Lease) { l.Owner = "bob/1" })
	otherNote := with(func(l *store.Lease) { l.Metadata = "" })
	otherEnd := with(func(l *store.Lease) { l.Expires = noon.Add(2 * time.Hour) })
	renewedEarlier := with(func(l *store.Lease) { l.Renewed = noon.Add(-time.Millisecond) })
	expired := with(func(l *store.Lease) { l.Left = 0 })

	for _, before := range []store.Lease{{}, otherOwner, otherNote, otherEnd, renewedEarlier} {
		assert.True(t, showsWrite(written, before, claim), "%+v", before)
	}
	for _, now := range []store.Lease{otherOwner, otherNote, expired} {
		assert.False(t, showsWrite(now, store.Lease{}, claim), "%+v", now)
	}
	assert.False(t, showsWrite(written, written, claim), "the write is still on its way")

	claim.TTL = 0
	assert.True(t, showsWrite(store.Lease{}, written, claim))
	assert.False(t, showsWrite(written, written, claim))
}

func TestPauseOfSlots(t *testing.T) {
	request := Pause{Name: "job", Instance: "ada", For: time.Hour}
	errOwnRun := errors.New("the holder waits for the caller")
	var paused []string
	hooks := PauseHooks{
		CheckHolder: func(store.Lease) error { return errOwnRun },
		Refused:     func(*store.HeldError) {},
		Paused:      func(row store.Lease, _ int) { paused = append(paused, row.Name) },
	}

	withOperator(t, "rows that are expired or beyond the last slot do not count", func(t *testing.T, r *operatorRig) {
		found := Slots{Rows: []store.Lease{{Name: "job (2)"}, {Name: "job (3)", Left: time.Minute}}}
		require.NoError(t, r.operator.PauseSlots(t.Context(), request, 2, found, hooks))
		assert.Equal(t, []string{"job", "job (2)"}, paused)
	})

	withOperator(t, "a resume finds the slots that no run has shown", func(t *testing.T, r *operatorRig) {
		require.NoError(t, r.operator.PauseSlots(t.Context(), request, 3, Slots{}, hooks))
		var resumed []string
		require.NoError(t, r.operator.ResumeJob(t.Context(), "job", 0, func(slot string, _ time.Duration) {
			resumed = append(resumed, slot)
		}))
		assert.Equal(t, []string{"job", "job (2)", "job (3)"}, resumed)
	})

	withOperator(t, "nothing is paused if a slot cannot be", func(t *testing.T, r *operatorRig) {
		found := Slots{Rows: []store.Lease{{Name: "job (2)", Left: time.Minute}}}
		assert.ErrorIs(t, r.operator.PauseSlots(t.Context(), request, 2, found, hooks), errOwnRun)

		long := request
		long.Name = strings.Repeat("n", 200)
		require.NoError(t, long.Validate())
		assert.ErrorIs(t, r.operator.PauseSlots(t.Context(), long, 2, Slots{}, hooks), store.ErrInvalid)
		assert.Zero(t, r.Calls(faultstore.All))
	})
}
