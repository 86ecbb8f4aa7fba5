package heartbeat

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// yes is a store that renews all leases.
type yes struct{ store.Store }

func (yes) Renew(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return make([]store.Result, len(claims)), nil
}

func add(r *Renewer, clk *clock.Clock) (stop func()) {
	return r.Add(Entry{Claim: store.Claim{TTL: 30 * time.Minute}, Sent: clock.Stamp(clk, clk.Now())}, func(guard.Timestamp, error) {})
}

// BenchmarkRound measures one round of n leases, from the timer to the last response, on a store that responds
// immediately.
func BenchmarkRound(b *testing.B) {
	for _, n := range []int{1, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			var now atomic.Int64
			r, clk := New(yes{}), clock.New(func() clock.Instant { return clock.Instant{}.Add(time.Duration(now.Load())) })
			for range n {
				add(r, clk)
			}
			for b.Loop() {
				now.Add(int64(12 * time.Minute))
				r.fire()
				r.running.Wait()
			}
			_ = r.Close(b.Context())
		})
	}
}

// BenchmarkAddStop measures the renewer's overhead for a short-lived lock while n other locks are held.
func BenchmarkAddStop(b *testing.B) {
	for _, n := range []int{0, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			r, clk := New(yes{}), clock.System()
			for range n {
				add(r, clk)
			}
			for b.Loop() {
				add(r, clk)()
			}
			_ = r.Close(b.Context())
		})
	}
}
