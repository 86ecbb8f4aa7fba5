package scenario_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// fixedPool is a store that serves one acquisition on each of its connections, in 20 ms.
type fixedPool struct {
	store.Store
	connections chan struct{}
}

func (s fixedPool) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	s.connections <- struct{}{}
	time.Sleep(20 * time.Millisecond)
	<-s.connections
	return s.Store.Acquire(ctx, c)
}

func TestBurstOfTryLockIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		locks := r.on(fixedPool{r.mem, make(chan struct{}, 16)}, Config{})
		var callers sync.WaitGroup
		for i := range 2000 { // the store needs 2.5 s for them
			callers.Go(func() {
				g, err := locks.TryLock(t.Context(), fmt.Sprint("order/", i))
				if assert.NoError(t, err) {
					assert.NoError(t, g.Unlock())
				}
			})
		}
		callers.Wait()
	})
}
