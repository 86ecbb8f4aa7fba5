package scenario_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

func TestOnlyContentionThatLastsIsWarnedOf(t *testing.T) {
	dump := &UnavailableError{Busy: true, Err: errors.New("the table is blocked")}
	blockFor := func(r *rig, d time.Duration) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Fail: dump})
		time.AfterFunc(d, r.faults.Clear)
	}
	bubble(t, "renewals", func(t *testing.T) {
		r := newRig(t)
		log, lines := logged()
		g := mustLock(t, r.client(Config{Logger: log}), "job")
		for warnings, block := range []time.Duration{2 * time.Second, 10 * time.Second, 10 * time.Second} {
			for g.Remaining() > 18500*time.Millisecond { // a renewal is due within the next 2.5 s
				time.Sleep(100 * time.Millisecond)
			}
			blockFor(r, block)
			synctest.Sleep(block + 3*time.Second)
			require.Len(t, lines(), warnings)
		}
		require.Regexp(t, `WARN .*renewals are blocked.*the table is blocked`, lines()[0])
		require.NoError(t, g.Unlock())
	})
	bubble(t, "acquisitions", func(t *testing.T) {
		r := newRig(t)
		log, lines := logged()
		c := r.client(Config{Logger: log})
		for _, block := range []time.Duration{4 * time.Second, 4 * time.Second, 30 * time.Second} {
			require.Empty(t, lines())
			blockFor(r, block)
			require.NoError(t, mustLock(t, c, "job").Unlock())
			synctest.Wait()
		}
		require.Regexp(t, `WARN .*locks cannot be taken.*the table is blocked`, lines()[0])
		require.Regexp(t, `locks can be taken again`, lines()[1])
	})
}

func TestErrorNamesTheBlockerWhileTheNextRequestWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		dump := &UnavailableError{Busy: true, Err: errors.New("the table is blocked")}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 2, Before: func() { time.Sleep(3 * time.Second) }, Fail: dump})
		_, err := r.client(Config{}).Lock(t.Context(), "job", WithWait(4*time.Second))
		require.ErrorIs(t, err, dump)
		time.Sleep(3 * time.Second) // the request ends
	})
}
