package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

func TestLockAll(t *testing.T) {
	ctx := context.Background()
	bubble(t, "each name once, in an order that ignores case; the context ends before any release", func(t *testing.T) {
		r := newRig(t)
		all, err := r.client(three()).LockAll(ctx, []string{"c", "B", "a", "c"})
		require.NoError(t, err)
		require.Len(t, all, 3)
		for i, name := range []string{"a", "B", "c"} {
			g, _ := FromContext(all.Context(), name)
			require.Same(t, all[i], g)
		}
		require.NoError(t, all.Err())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: time.Millisecond, Before: func() { assert.Error(t, all.Context().Err()) }})
		require.NoError(t, all.Unlock())
		require.ErrorIs(t, all.Err(), ErrUnlocked)
		require.Equal(t, time.Millisecond, r.at(), "all are released at the same time")
		require.Empty(t, r.rowNames())
	})
	for _, lost := range []string{"a", "b", "c"} {
		bubble(t, "the context ends with the loss of "+lost, func(t *testing.T) {
			r := newRig(t)
			all, err := r.client(three()).LockAll(ctx, []string{"a", "b", "c"})
			require.NoError(t, err)
			_, err = r.mem.Break(ctx, lost, r.owner(lost))
			require.NoError(t, err)
			require.Less(t, r.doneAt(all.Context()), threeTrust)
			require.ErrorIs(t, all.Err(), ErrLost)
			require.ErrorIs(t, all.Unlock(), ErrLost)
			require.Empty(t, r.rowNames())
		})
	}
	bubble(t, "one limit for the whole wait; after it no name is held or stays locked", func(t *testing.T) {
		r := newRig(t)
		other := r.healthy(three())
		a := mustLock(t, other, "a")
		time.AfterFunc(time.Second, func() { assert.NoError(t, a.Unlock()) })
		defer mustLock(t, other, "b").Unlock()
		all, err := r.client(three()).LockAll(ctx, []string{"a", "b"}, WithWait(2*time.Second), WithMinHold(time.Hour))
		require.ErrorIs(t, err, ErrHeld)
		require.Equal(t, 2*time.Second, r.at())
		require.Equal(t, []string{"b"}, r.rowNames())
		require.NoError(t, all.Unlock())
	})
	bubble(t, "it begins again if an outage costs the first name", func(t *testing.T) {
		r := newRig(t)
		b := mustLock(t, r.healthy(three()), "b")
		time.AfterFunc(time.Second, func() { r.outage(errDown) })
		time.AfterFunc(10*time.Second, func() { r.faults.Clear(); assert.NoError(t, b.Unlock()) })
		all, err := r.client(three()).LockAll(ctx, []string{"a", "b"})
		require.NoError(t, err)
		require.NoError(t, all.Unlock())
	})
	bubble(t, "it does not begin again after the wait is over", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 3 * time.Second, NoBreaker: true})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 400 * time.Millisecond})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)})
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for _, wait := range []time.Duration{0, time.Second} {
			began := time.Now()
			_, err := c.LockAll(limited, slotNames("job", 10), WithWait(wait))
			took := time.Since(began)
			time.Sleep(time.Second) // lets the last Acquire return
			require.Equal(t, threeTrust, took)
			require.ErrorIs(t, err, ErrUnavailable)
			require.ErrorContains(t, err, errDown.Error())
			require.NotErrorIs(t, err, ErrLost)
			require.Empty(t, r.rowNames())
		}
	})
	bubble(t, "nested, and closed", func(t *testing.T) {
		r := newRig(t)
		c, b := r.client(three()), mustLock(t, r.healthy(three()), "b")
		defer b.Unlock()
		_, err := c.LockAll(b.Context(), []string{"a", "b"})
		require.ErrorIs(t, err, ErrNested)
		time.AfterFunc(time.Second, func() { assert.NoError(t, c.Close(ctx)) })
		_, err = c.LockAll(ctx, []string{"a", "b"})
		require.ErrorIs(t, err, ErrClosed)
		require.Equal(t, []string{"b"}, r.rowNames())
	})
	bubble(t, "wrong arguments are refused without a request", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for _, names := range [][]string{nil, {"a", "b "}, slotNames("job", 1001)} {
			_, err := c.LockAll(ctx, names)
			require.ErrorIs(t, err, ErrInvalid)
		}
		require.Zero(t, r.faults.Calls(faultstore.All))
	})
}
