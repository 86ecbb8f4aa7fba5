package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// lockedCall has the arguments of a call that runs work under the name "a".
type lockedCall struct {
	*mutex.Client
	work func(context.Context) error
	opts []mutex.Option
}

func (c lockedCall) under(g *mutex.Guard, err error) error {
	if err != nil {
		return err
	}
	return g.Do(c.work)
}

func (c lockedCall) withHandle(ctx context.Context, take func(context.Context, mutex.Handle, ...mutex.Option) (*mutex.Guard, error)) error {
	g, err := c.Lock(ctx, "a")
	if err != nil {
		return err
	}
	h, err := c.Detach(g, time.Hour)
	if err != nil {
		return err
	}
	return c.under(take(ctx, h, c.opts...))
}

var waysToWork = map[string]func(context.Context, lockedCall) error{
	"Do":      func(ctx context.Context, c lockedCall) error { return c.Do(ctx, "a", c.work, c.opts...) },
	"TryLock": func(ctx context.Context, c lockedCall) error { return c.under(c.TryLock(ctx, "a", c.opts...)) },
	"Counted": func(ctx context.Context, c lockedCall) error { return c.Counted("a", 1).Do(ctx, c.work, c.opts...) },
	"Read":    func(ctx context.Context, c lockedCall) error { return c.RWLock("a", 1).Read(ctx, c.work, c.opts...) },
	"Write":   func(ctx context.Context, c lockedCall) error { return c.RWLock("a", 1).Write(ctx, c.work, c.opts...) },
	"Adopt":   func(ctx context.Context, c lockedCall) error { return c.withHandle(ctx, c.Adopt) },
	"Borrow":  func(ctx context.Context, c lockedCall) error { return c.withHandle(ctx, c.Borrow) },
	"Once": func(ctx context.Context, c lockedCall) error {
		_, err := c.Once(ctx, "a", time.Minute, c.work, c.opts...)
		return err
	},
	"LockAll": func(ctx context.Context, c lockedCall) error {
		all, err := c.LockAll(ctx, []string{"a", "b"}, c.opts...)
		if err != nil {
			return err
		}
		defer all.Unlock()
		return c.work(all.Context())
	},
}

func TestWithoutCancelOutlivesOnlyTheCaller(t *testing.T) {
	const maxHold = 5 * time.Minute
	type userKey struct{}
	ends := map[string]func(kit *mutextest.Kit, name string){
		"loss":         (*mutextest.Kit).Lose,
		"maximum hold": func(*mutextest.Kit, string) { time.Sleep(maxHold) },
		"Close":        func(kit *mutextest.Kit, _ string) { go kit.Client.Close(context.Background()) },
	}
	for way, call := range waysToWork {
		name := "a"
		if way == "Read" {
			name = "a/reader 1"
		}
		for reason, end := range ends {
			t.Run(way+"/"+reason, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					kit := mutextest.New(t, mutex.Config{})
					caller, cancel := context.WithTimeout(context.WithValue(t.Context(), userKey{}, "customer"), time.Second)
					defer cancel()

					var stopped error
					work := func(ctx context.Context) error {
						time.Sleep(2 * time.Minute) // longer than Drain and the TTL together
						require.NoError(t, ctx.Err())
						require.Equal(t, "customer", ctx.Value(userKey{}))
						_, carried := mutex.FromContext(ctx, name)
						require.True(t, carried)

						end(kit, name)
						synctest.Wait()
						stopped = ctx.Err()
						return stopped
					}
					opts := []mutex.Option{mutex.WithoutCancel(), mutex.WithMaxHold(maxHold)}

					require.Error(t, call(caller, lockedCall{kit.Client, work, opts}))
					require.Error(t, stopped)
				})
			})
		}
	}
}

func TestWithoutCancelStillLimitsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		kit.Hold("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := kit.Client.Lock(ctx, "a", mutex.WithoutCancel())
		require.ErrorIs(t, err, mutex.ErrHeld)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestWithoutCancelAmongOtherOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		canceled, cancel := context.WithCancel(t.Context())
		cancel()

		_, err := kit.Client.Lock(t.Context(), "a", mutex.WithoutCancel(), mutex.WithParent(canceled))
		require.ErrorIs(t, err, context.Canceled, "the later option applies")

		outer, err := kit.Client.Lock(t.Context(), "a", mutex.WithParent(canceled), mutex.WithoutCancel())
		require.NoError(t, err)
		defer outer.Unlock()

		caller, leave := context.WithCancel(outer.Context())
		joined, err := kit.Client.Lock(caller, "a", mutex.WithJoin(), mutex.WithoutCancel())
		leave()
		require.NoError(t, err)
		defer joined.Unlock()
		require.NoError(t, joined.Err())

		kit.Lose("a")
		require.ErrorIs(t, context.Cause(joined.Context()), mutex.ErrLost)
	})
}
