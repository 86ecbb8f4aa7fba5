package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	. "github.com/aaravsoft/leasehold/mutex"
)

func TestWorkThatHoldersLeaveInTheBackgroundGetsASlot(t *testing.T) {
	for name, detach := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"detached": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithoutCancel(ctx), func() {}
		},
		"with a cancel of its own": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithCancel(context.WithoutCancel(ctx))
		},
		"with a deadline of its own": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slots := newRig(t).healthy(Config{}).Counted("crawl", 2)
				var all sync.WaitGroup
				holder := func(ctx context.Context) error {
					time.Sleep(time.Second) // all slots are taken
					all.Go(func() {
						ctx, cancel := detach(ctx)
						defer cancel()
						assert.NoError(t, slots.Do(ctx, context.Cause))
					})
					time.Sleep(time.Minute)
					return nil
				}
				for range 2 {
					all.Go(func() { assert.NoError(t, slots.Do(t.Context(), holder)) })
				}
				all.Wait()
			})
		})
	}
}
