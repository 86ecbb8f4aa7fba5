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

// keeperWithReplica returns a process that holds nothing yet, on a store with a replica and the latency setLatency.
func keeperWithReplica(t *testing.T, slots int) (*keeperRig, *pair) {
	p := newPairRig(t)
	p.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: setLatency})
	return &keeperRig{rig: p.rig, slots: p.client(Config{}).Counted("job", slots)}, p.pair
}

// keepSlot acquires a slot for the rest of the test.
func (r *keeperRig) keepSlot() {
	kept, err := r.slots.Lock(context.Background())
	require.NoError(r.t, err)
	r.t.Cleanup(func() { assert.NoError(r.t, kept.Unlock()) })
	time.Sleep(time.Minute)
}

func TestSetWithReplicasTellsAConfirmationFromAFault(t *testing.T) {
	bubble(t, "a surplus call does not wait for a pending confirmation", func(t *testing.T) {
		r, replica := keeperWithReplica(t, 2)
		r.keepSlot()
		replica.set(func() { replica.lag = 2 * time.Second })
		front := r.callAside()
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		require.ErrorIs(t, r.callAside(WithWait(0))(), ErrNotConfirmed)
		assert.Zero(t, time.Since(began))
		require.NoError(t, front())
	})

	bubble(t, "the first grant is confirmed while the second is pending", func(t *testing.T) {
		r, replica := keeperWithReplica(t, 2)
		replica.set(func() { replica.lag = 300 * time.Millisecond })
		first := r.callAside()
		r.sleepUntil(200 * time.Millisecond)
		require.ErrorIs(t, r.giveUpAfter(50*time.Millisecond), ErrNotConfirmed)
		r.sleepUntil(450 * time.Millisecond)

		call := r.callTwice()
		require.NoError(t, first())
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrNotConfirmed)
		assert.Zero(t, call.took)
	})

	// The waits end before and after the replica shows the first grant, which no caller can use.
	for wait := 100 * time.Millisecond; wait < 300*time.Millisecond; wait += 10 * time.Millisecond {
		bubble(t, "an unused grant does not hide a pending one from a wait of "+wait.String(), func(t *testing.T) {
			r, replica := keeperWithReplica(t, 3)
			r.keepSlot()
			replica.set(func() { replica.lag = 300 * time.Millisecond })
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			first := make(chan error, 1)
			go func() { first <- r.slots.Do(ctx, workFor(0), WithTTL(40*time.Second)) }()
			time.Sleep(130 * time.Millisecond)

			require.ErrorIs(t, r.giveUpAfter(wait), ErrNotConfirmed)
			require.ErrorIs(t, <-first, ErrNotConfirmed)
		})
	}

	bubble(t, "a confirmation was canceled", func(t *testing.T) {
		r, replica := keeperWithReplica(t, 2)
		r.keepSlot()
		replica.set(func() { replica.lag = 2 * time.Second })
		require.ErrorIs(t, r.giveUpAfter(200*time.Millisecond), ErrNotConfirmed)
		time.Sleep(10 * time.Minute)

		call := r.callTwice()
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrHeld)
		assert.Zero(t, call.took)
	})

	bubble(t, "a confirmation has only just been canceled", func(t *testing.T) {
		r, replica := keeperWithReplica(t, 2)
		r.keepSlot()
		replica.set(func() { replica.lag = 2 * time.Second })
		cleanup := make(chan struct{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Before: func() { close(cleanup) }})
		require.ErrorIs(t, r.giveUpAfter(200*time.Millisecond), ErrNotConfirmed)
		<-cleanup

		call := r.callTwice()
		require.ErrorIs(t, call.err, ErrNotConfirmed)
		assert.Zero(t, call.took)
	})

	bubble(t, "a confirmation has failed", func(t *testing.T) {
		r, replica := keeperWithReplica(t, 2)
		r.keepSlot()
		replica.set(replica.freeze)
		require.ErrorIs(t, r.callAside(WithWait(0))(), ErrNotConfirmed)
		replica.set(replica.follow)
		replica.set(func() { replica.lag = 50 * time.Millisecond })
		time.Sleep(10 * time.Minute)

		call := r.callTwice()
		require.NoError(t, call.front)
		require.ErrorIs(t, call.err, ErrHeld)
		assert.Positive(t, call.took, "only a response shows that the replica has caught up")
	})
}

func TestSurplusCallsDoNotPileUpBehindAConfirmation(t *testing.T) {
	for earlier, fail := range map[string]func(*keeperRig, *pair){
		"an Acquire has failed": func(r *keeperRig, _ *pair) {
			r.faults.Clear()
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Fail: downError(errDown)})
		},
		"a confirmation has failed": func(_ *keeperRig, replica *pair) { replica.set(replica.freeze) },
	} {
		bubble(t, earlier, func(t *testing.T) {
			r, replica := keeperWithReplica(t, 2)
			r.keepSlot()
			fail(r, replica)
			require.ErrorIs(t, r.callAside(WithWait(0))(), ErrUnavailable)
			replica.set(replica.follow)
			time.Sleep(time.Minute)

			replica.set(func() { replica.lag = 5 * time.Second })
			front := r.callAside(WithWait(0))
			early := r.callAside(WithWait(0))
			time.Sleep(time.Second + setLatency)

			began := time.Now()
			require.ErrorIs(t, r.callAside(WithWait(0))(), ErrNotConfirmed)
			require.ErrorIs(t, early(), ErrNotConfirmed)
			assert.Zero(t, time.Since(began))
			require.NoError(t, front())
		})
	}
}
