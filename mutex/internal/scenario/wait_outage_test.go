package scenario_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

// TestOutagesThatALockSurvives checks the outages in the table of "Choosing a TTL" in docs/settings.md.
func TestOutagesThatALockSurvives(t *testing.T) {
	for ttl, column := range map[time.Duration]time.Duration{
		2 * time.Second:  time.Second,
		5 * time.Second:  2600 * time.Millisecond,
		10 * time.Second: 5300 * time.Millisecond,
		20 * time.Second: 10600 * time.Millisecond,
		30 * time.Second: 16 * time.Second,
		time.Minute:      32 * time.Second,
		5 * time.Minute:  204 * time.Second,
	} {
		for name, tc := range map[string]struct {
			fault  faultstore.Fault
			length time.Duration
			late   bool // the requests of the outage get their responses when it ends
		}{
			"fail":   {faultstore.Fault{Ops: faultstore.Renew, Fail: errDown}, column, false},
			"wait":   {faultstore.Fault{Ops: faultstore.Renew, HangBefore: true}, column, true},
			"vanish": {faultstore.Fault{Ops: faultstore.Renew, HangBefore: true}, column * 2 / 3, false},
		} {
			bubble(t, fmt.Sprintf("TTL %v, requests %s", ttl, name), func(t *testing.T) {
				r := newRig(t)
				g := mustLock(t, r.client(Config{TTL: ttl}), "job")
				begun := make(chan struct{})
				tc.fault.Before = sync.OnceFunc(func() { close(begun) }) // the worst moment: at a renewal
				r.faults.Add(tc.fault)
				<-begun
				time.Sleep(tc.length - 10*time.Millisecond) // with less of the trust window left than that, no attempt starts
				r.faults.Clear()
				if tc.late {
					r.faults.Free()
				}
				time.Sleep(2 * ttl)
				require.NoError(t, g.Err())
				require.NoError(t, g.Unlock())
			})
		}
	}
}
