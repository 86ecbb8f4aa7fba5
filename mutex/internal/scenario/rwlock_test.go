package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

func workFor(d time.Duration) func(context.Context) error {
	return func(context.Context) error { time.Sleep(d); return nil }
}

// catalog is an RWLock with its client.
type catalog struct {
	*RWLock
	client *Client
}

// rwCases are tests of an RWLock, by name. open returns the lock "catalog" of a new client.
type rwCases map[string]func(t *testing.T, r *rig, open func() catalog)

// run runs each case with a small and a large number of readers, because the client waits differently for large sets.
func (cases rwCases) run(t *testing.T) {
	for name, run := range cases {
		for _, n := range []int{3, 20} {
			bubble(t, fmt.Sprintf("%s, %d readers", name, n), func(t *testing.T) {
				r := newRig(t)
				run(t, r, func() catalog {
					c := r.client(three())
					return catalog{c.RWLock("catalog", n), c}
				})
			})
		}
	}
}

func TestRWLockExclusion(t *testing.T) {
	ctx := context.Background()
	rwCases{
		"readers share, and a writer waits for the slowest": func(t *testing.T, r *rig, open func() catalog) {
			for _, d := range []time.Duration{time.Second, 2 * time.Second} {
				go open().Read(ctx, workFor(d))
			}
			time.AfterFunc(1500*time.Millisecond, func() {
				assert.ErrorIs(t, open().Read(ctx, workFor(0), WithWait(0)), ErrHeld, "a waiting writer keeps new readers out")
			})
			synctest.Wait()
			require.NoError(t, open().Write(ctx, func(ctx context.Context) error {
				assert.InDelta(t, 2*time.Second, r.at(), float64(150*time.Millisecond))
				g, _ := FromContext(ctx, "catalog")
				assert.Positive(t, g.Token())
				return nil
			}))
			require.Empty(t, r.rowNames())
		},
		"WithWait limits the whole wait, and a writer that fails leaves nothing": func(t *testing.T, r *rig, open func() catalog) {
			go open().Read(ctx, workFor(time.Minute))
			name := mustLock(t, r.client(three()), "catalog")
			time.AfterFunc(time.Second, func() { _ = name.Unlock() })
			require.ErrorIs(t, open().Write(ctx, workFor(0), WithWait(3*time.Second), WithMinHold(time.Hour)), ErrHeld)
			require.Equal(t, 3*time.Second, r.at())
			require.Len(t, r.rowNames(), 1)
			time.Sleep(time.Minute)
		},
		"a minimum hold keeps out only writers": func(t *testing.T, _ *rig, open func() catalog) {
			require.NoError(t, open().Write(ctx, workFor(0), WithMinHold(time.Hour)))
			require.NoError(t, open().Read(ctx, workFor(0), WithWait(0)))
			held, _ := errors.AsType[*HeldError](open().Write(ctx, workFor(0), WithMinHold(time.Hour)))
			require.True(t, held.Done())
		},
		"a scheduled writer waits for readers, but not for another writer": func(t *testing.T, r *rig, open func() catalog) {
			go open().Read(ctx, workFor(2*time.Second))
			time.AfterFunc(time.Second, func() {
				assert.ErrorIs(t, open().Write(ctx, workFor(0), WithMinHold(time.Hour)), ErrHeld)
			})
			synctest.Wait()
			assert.NoError(t, open().Write(ctx, workFor(0), WithMinHold(time.Hour)))
			assert.GreaterOrEqual(t, r.at(), 2*time.Second)
			time.Sleep(2 * time.Second)
		},
	}.run(t)
}

func TestRWLockLosses(t *testing.T) {
	ctx := context.Background()
	rwCases{
		"a writer stops when it loses a slot": func(t *testing.T, r *rig, open func() catalog) {
			err := open().Write(ctx, func(work context.Context) error {
				_, err := r.mem.Break(ctx, "catalog/reader 2", r.owner("catalog/reader 2"))
				require.NoError(t, err)
				<-work.Done()
				assert.ErrorIs(t, context.Cause(work), ErrLost)
				return work.Err()
			})
			require.ErrorIs(t, err, ErrLost)
			require.NotErrorIs(t, err, context.Canceled)
			require.Empty(t, r.rowNames())
		},
		"a lost slot ends a call that has joined after WithoutCancel": func(t *testing.T, r *rig, open func() catalog) {
			l := open()
			err := l.Write(ctx, func(work context.Context) error {
				return l.client.Do(context.WithoutCancel(work), "catalog", func(joined context.Context) error {
					_, err := r.mem.Break(ctx, "catalog/reader 2", r.owner("catalog/reader 2"))
					require.NoError(t, err)
					time.Sleep(2 * time.Second)
					assert.ErrorIs(t, context.Cause(joined), ErrLost)
					return joined.Err()
				}, WithJoin())
			})
			require.ErrorIs(t, err, ErrLost)
		},
		"after a lost slot, only work that has failed is done again": func(t *testing.T, r *rig, open func() catalog) {
			job := []Option{WithMinHold(time.Hour), WithReopenOnFailure()}
			for _, result := range []error{errors.New("failed"), nil} {
				require.ErrorIs(t, open().Write(ctx, func(context.Context) error {
					_, err := r.mem.Break(ctx, "catalog/reader 2", r.owner("catalog/reader 2"))
					require.NoError(t, err)
					return result
				}, job...), ErrLost)
			}
			require.ErrorIs(t, open().Write(ctx, workFor(0), job...), ErrHeld)
		},
		"a writer that loses a lock while it waits begins again": func(t *testing.T, r *rig, open func() catalog) {
			reader := mustLock(t, r.client(three()), "catalog/reader 1")
			for i, name := range []string{"catalog", "catalog/reader 2"} {
				time.AfterFunc(time.Duration(1+5*i)*time.Second, func() { _, _ = r.mem.Break(ctx, name, r.owner(name)) })
			}
			time.AfterFunc(20*time.Second, func() { _ = reader.Unlock() })
			require.NoError(t, open().Write(ctx, func(work context.Context) error { return work.Err() }))
			require.GreaterOrEqual(t, r.at(), 20*time.Second)
		},
	}.run(t)
}

func TestRWLockCalls(t *testing.T) {
	ctx := context.Background()
	rwCases{
		"a panic releases everything": func(t *testing.T, r *rig, open func() catalog) {
			for _, do := range []func(context.Context, func(context.Context) error, ...Option) error{open().Read, open().Write} {
				require.Panics(t, func() { _ = do(ctx, func(context.Context) error { panic("work") }) })
				require.Empty(t, r.rowNames())
			}
		},
		"the slots and the name share the timeout of an Unlock": func(t *testing.T, r *rig, open func() catalog) {
			_ = open().Write(ctx, func(context.Context) error {
				r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
				return nil
			}, WithTTL(time.Minute))
			require.LessOrEqual(t, r.at(), 5*time.Second+100*time.Millisecond)
		},
		"nested calls and wrong arguments are refused": func(t *testing.T, r *rig, open func() catalog) {
			l := open()
			both := []func(context.Context, func(context.Context) error, ...Option) error{l.Read, l.Write}
			for _, outer := range both {
				for _, inner := range both {
					err := outer(ctx, func(ctx context.Context) error { return inner(ctx, workFor(0)) })
					require.ErrorIs(t, err, ErrNested)
					require.ErrorIs(t, err, ErrInvalid)
					require.ErrorContains(t, err, "call the function directly, and if it writes, make the outer call a Write")
					require.NotContains(t, err.Error(), "WithJoin")
				}
				require.ErrorIs(t, outer(ctx, nil), ErrInvalid)
				require.ErrorIs(t, outer(ctx, workFor(0), WithJoin()), ErrInvalid)
			}
			for _, l := range []*RWLock{l.client.RWLock("catalog", 0), l.client.RWLock("catalog", 10_001), l.client.RWLock("", 2)} {
				require.ErrorIs(t, l.Read(ctx, workFor(0)), ErrInvalid)
				require.ErrorIs(t, l.Write(ctx, workFor(0)), ErrInvalid)
			}
			require.Zero(t, r.at())
		},
		"another goroutine can wait with its own context, as the refusal advises": func(t *testing.T, _ *rig, open func() catalog) {
			l := open()
			both := []func(context.Context, func(context.Context) error, ...Option) error{l.Read, l.Write}
			for _, outer := range both {
				for _, inner := range both {
					result := make(chan error, 1)
					require.NoError(t, outer(ctx, func(context.Context) error {
						go func() { result <- inner(ctx, workFor(0)) }()
						time.Sleep(time.Second)
						return nil
					}))
					require.NoError(t, <-result)
				}
			}
		},
		"many readers get in between two writes of a loop": func(t *testing.T, r *rig, open func() catalog) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 4 * time.Millisecond})
			var readers sync.WaitGroup
			var writes atomic.Int32
			reader, writer := open(), open()
			writing, stop := context.WithCancel(ctx)
			for range 40 {
				readers.Go(func() {
					time.Sleep(500 * time.Millisecond)
					assert.NoError(t, reader.Read(ctx, workFor(10*time.Millisecond)))
				})
			}
			go func() { readers.Wait(); stop() }()
			for writing.Err() == nil {
				require.NoError(t, writer.Write(ctx, workFor(time.Second)))
				require.LessOrEqual(t, writes.Add(1), int32(8))
			}
		},
	}.run(t)

	bubble(t, "a tracer sees a write as one lock", func(t *testing.T) {
		c, tr := newRig(t).traced(three())
		require.NoError(t, c.RWLock("catalog", 5).Write(ctx, func(ctx context.Context) error {
			assert.Equal(t, "catalog/hold", ctx.Value(spanKey{}))
			return nil
		}))
		require.Len(t, tr.seen(""), 4)
	})
}
