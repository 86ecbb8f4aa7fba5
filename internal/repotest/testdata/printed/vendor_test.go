package printed

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// vendor is a service that finishes a call even if its caller has left.
type vendor struct {
	takes time.Duration

	mu   sync.Mutex
	ends []time.Time
	peak int // the most calls that have run at once
}

func (v *vendor) call(ctx context.Context) error {
	v.begin()
	select {
	case <-time.After(v.takes):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (v *vendor) begin() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ends = append(v.ends, time.Now().Add(v.takes))

	running := 0
	for _, end := range v.ends {
		if end.After(time.Now()) {
			running++
		}
	}
	v.peak = max(v.peak, running)
}

func TestVendorKeepsItsLimitWhenCallersHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := mutextest.New(t, mutex.Config{}).Client
		for range 2 {
			v := &vendor{takes: 50 * time.Second} // longer than Drain
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() {
					ctx, hangUp := context.WithCancel(t.Context())
					time.AfterFunc(300*time.Millisecond, hangUp)
					_ = limited(ctx, locks, v.call)
				})
				time.Sleep(time.Second)
			}
			callers.Wait()

			assert.Equal(t, 5, v.peak)
			assert.Len(t, v.ends, 10, "each slot is used twice, and a caller that has left starts no call")
		}
	})
}

func TestVendorThatHangsKeepsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := mutextest.New(t, mutex.Config{}).Client
		v := &vendor{takes: time.Hour}

		assert.Error(t, limited(t.Context(), locks, v.call))

		_, held, err := locks.Holder(t.Context(), "vendor")
		assert.NoError(t, err)
		assert.False(t, held)
	})
}
