package scenario_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// txRig is a client and its database.
type txRig struct {
	*rig
	c  *Client
	db *emptydb.DB
}

func newTxRig(t *testing.T) txRig {
	r := newRig(t)
	return txRig{r, r.client(three()), emptydb.Open(t)}
}

// doTx calls fn in a DoTx under the lock "order".
func (x txRig) doTx(fn func(context.Context) error) error {
	return x.c.DoTx(x.t.Context(), x.db.DB, "order", func(ctx context.Context, _ *sql.Tx) error { return fn(ctx) })
}

// requireRefused checks that a DoTx was rolled back because of the inner lock "m".
func (x txRig) requireRefused(err error) {
	x.t.Helper()
	require.ErrorIs(x.t, err, ErrNested)
	require.NotErrorIs(x.t, err, ErrLost)
	for _, word := range []string{`"m`, "rolled back", "LockAll", "WithJoin", "a job", "WithParent"} {
		require.ErrorContains(x.t, err, word)
	}
	require.Zero(x.t, x.db.Commits.Load())
}

// keep acquires a lock that stays held until the test ends.
func (x txRig) keep(ctx context.Context, name string, opts ...Option) *Guard {
	x.t.Helper()
	g, err := x.c.Lock(ctx, name, opts...)
	require.NoError(x.t, err)
	x.t.Cleanup(func() { _ = g.Unlock() })
	return g
}

// detached returns a handle for the lock "m".
func (x txRig) detached() Handle {
	h, err := x.c.Detach(x.keep(x.t.Context(), "m"), time.Minute)
	require.NoError(x.t, err)
	return h
}

// innerForms are the ways to run fn under the lock "m", and to unlock afterward.
var innerForms = map[string]func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error{
	"Do": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.Do(ctx, "m", fn, opts...)
	},
	"Do with nothing to join": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.Do(ctx, "m", fn, append(opts, WithJoin())...)
	},
	"a recorded run": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.Do(ctx, "m", fn, append(opts, WithHistory(time.Hour))...)
	},
	"TryLock": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return holdThen(func() (*Guard, error) { return x.c.TryLock(ctx, "m", opts...) }, fn)
	},
	"a later name of a LockAll": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		all, err := x.c.LockAll(ctx, []string{"m 1", "m 2"}, opts...)
		require.NoError(x.t, err)
		x.t.Cleanup(func() { _ = all.Unlock() })
		return all[1].Do(fn)
	},
	"Any": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.Any("set", "m").Do(ctx, fn, opts...)
	},
	"Read": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.RWLock("m", 1).Read(ctx, fn, opts...)
	},
	"Write": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return x.c.RWLock("m", 2).Write(ctx, fn, opts...)
	},
	"Adopt": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return holdThen(func() (*Guard, error) { return x.c.Adopt(ctx, x.detached(), opts...) }, fn)
	},
	"Borrow": func(x txRig, ctx context.Context, fn func(context.Context) error, opts ...Option) error {
		return holdThen(func() (*Guard, error) { return x.c.Borrow(ctx, x.detached(), opts...) }, fn)
	},
}

func TestDoTxRollsBackIfAnInnerLockWasReleased(t *testing.T) {
	for name, form := range innerForms {
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			x.requireRefused(x.doTx(func(ctx context.Context) error {
				require.NoError(t, form(x, ctx, workFor(0)))
				return nil
			}))
			require.NoError(t, x.doTx(workFor(0)), "the next transaction starts afresh")
		})
	}

	for name, fn := range map[string]func(x txRig, ctx context.Context) error{
		"under a timeout": func(x txRig, ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			return x.c.Do(ctx, "m", workFor(0))
		},
		"under a join": func(x txRig, ctx context.Context) error {
			return x.c.Do(ctx, "order", func(ctx context.Context) error { return x.c.Do(ctx, "m", workFor(0)) }, WithJoin())
		},
		"under another inner lock": func(x txRig, ctx context.Context) error {
			return x.c.Do(x.keep(ctx, "customer").Context(), "m", workFor(0))
		},
		"in the transaction of another client": func(x txRig, ctx context.Context) error {
			return x.healthy(three()).DoTx(ctx, emptydb.Open(x.t).DB, "audit", func(ctx context.Context, _ *sql.Tx) error {
				return x.c.Do(ctx, "m", workFor(0))
			})
		},
		"in a LockAll that joins its first name": func(x txRig, ctx context.Context) error {
			all, err := x.c.LockAll(x.keep(ctx, "a").Context(), []string{"a", "m"}, WithJoin())
			return errors.Join(err, all.Unlock())
		},
		"and then acquired again": func(x txRig, ctx context.Context) error {
			require.NoError(x.t, x.keep(ctx, "m").Unlock())
			x.keep(ctx, "m")
			return nil
		},
		"by a goroutine": func(x txRig, ctx context.Context) error {
			result := make(chan error)
			go func() { result <- x.c.Do(ctx, "m", workFor(0)) }()
			return <-result
		},
		"by a panic that is recovered": func(x txRig, ctx context.Context) error {
			defer func() { _ = recover() }()
			return x.c.Do(ctx, "m", func(context.Context) error { panic("declined") })
		},
		"after a minimum hold": func(x txRig, ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Second, workFor(time.Second))
			return err
		},
		"between jobs with longer holds": func(x txRig, ctx context.Context) error {
			_, first := x.c.Once(ctx, "a", time.Hour, workFor(0))
			_, second := x.c.Once(ctx, "m", time.Second, workFor(0))
			_, third := x.c.Once(ctx, "z", time.Hour, workFor(time.Second))
			return errors.Join(first, second, third)
		},
		"by a writer whose minimum hold lets a reader in": func(x txRig, ctx context.Context) error {
			write := x.c.RWLock("m", 2).Write(ctx, workFor(0), WithMinHold(time.Minute))
			read := x.client(three()).RWLock("m", 2).Read(x.t.Context(), workFor(0), WithWait(0))
			return errors.Join(write, read)
		},
		"by a failed job": func(x txRig, ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Hour, works(0, errDown), WithReopenOnFailure())
			require.ErrorIs(x.t, err, errDown)
			return nil
		},
		"by a handle that expires": func(x txRig, ctx context.Context) error {
			_, err := x.c.Detach(x.keep(ctx, "m"), time.Second)
			time.Sleep(time.Second)
			return err
		},
		"without a response": func(x txRig, ctx context.Context) error {
			g := x.keep(ctx, "m")
			x.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: "m", HangAfter: true})
			brief, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			require.ErrorIs(x.t, g.UnlockContext(brief), ErrUnclear)
			return nil
		},
	} {
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			x.requireRefused(x.doTx(func(ctx context.Context) error {
				require.NoError(t, fn(x, ctx))
				return nil
			}))
		})
	}
}

func TestMinimumHoldOfAnInnerLockMustOutlastTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		x.c = x.on(&fenceLog{Store: x.mem, before: func(string) { time.Sleep(time.Second) }}, three())
		x.requireRefused(x.doTx(func(ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Second, workFor(0))
			return err
		}))
	})
}

func TestMinimumHoldOfAnInnerLockCountsFromItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		x.c = x.on(&lateGrant{Store: x.mem, name: "m", delay: 500 * time.Millisecond}, three())
		x.requireRefused(x.doTx(func(ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Second, workFor(0))
			time.Sleep(600 * time.Millisecond) // the store has freed the name by now
			return err
		}))
	})
}

// lateGrant is a store whose grants of one name arrive late.
type lateGrant struct {
	*memory.Store
	name  string
	delay time.Duration
}

func (s *lateGrant) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	lease, err := s.Store.Acquire(ctx, c)
	if c.Name == s.name {
		time.Sleep(s.delay)
	}
	return lease, err
}

func TestDoTxFencesTheInnerLocksThatAreKept(t *testing.T) {
	// keepIn starts form on a goroutine, and returns when that has the lock. The work ends with the transaction.
	keepIn := func(t *testing.T, form func(fn func(context.Context) error) error) {
		var work sync.WaitGroup
		t.Cleanup(work.Wait)
		holding := make(chan struct{})
		work.Go(func() {
			_ = form(func(ctx context.Context) error {
				close(holding)
				<-ctx.Done()
				return nil
			})
		})
		<-holding
	}
	rows := map[string]string{"a later name of a LockAll": "m 2", "Read": "m/reader 1", "Write": "m/reader 2"}

	for name, form := range innerForms {
		for _, lost := range []bool{false, true} {
			bubble(t, fmt.Sprintf("%s, lost: %t", name, lost), func(t *testing.T) {
				x := newTxRig(t)
				err := x.doTx(func(ctx context.Context) error {
					keepIn(t, func(fn func(context.Context) error) error { return form(x, ctx, fn) })
					if lost {
						x.vanish(cmp.Or(rows[name], "m"))
					}
					return nil
				})
				if !lost {
					require.NoError(t, err)
					return
				}
				require.ErrorIs(t, err, ErrLost)
				require.NotErrorIs(t, err, ErrNested)
				require.Zero(t, x.db.Commits.Load())
			})
		}
	}

	bubble(t, "its TTL limits the idle time, also on a multi-primary cluster", func(t *testing.T) {
		x := newTxRig(t)
		st := &fenceLog{Store: x.mem, Private: dialect.Hide(dialect.Rules{MultiPrimary: func() bool { return true }})}
		x.c = x.on(st, Config{TTL: time.Hour})
		require.NoError(t, x.doTx(func(ctx context.Context) error {
			x.keep(ctx, "m", WithTTL(time.Minute))
			return nil
		}))
		assert.ElementsMatch(t, []string{"m", "order"}, st.names)
		assert.Equal(t, time.Minute, st.idleLimit)
	})
	bubble(t, "it is unlocked during the fence", func(t *testing.T) {
		x := newTxRig(t)
		var inner *Guard
		x.c = x.on(&fenceLog{Store: x.mem, before: func(string) { _ = inner.Unlock() }}, three())
		x.requireRefused(x.doTx(func(ctx context.Context) error {
			inner = x.keep(ctx, "m")
			return nil
		}))
	})
	bubble(t, "a job stays locked after a commit in doubt", func(t *testing.T) {
		x := newTxRig(t)
		x.db.OnCommit = func() error { return io.ErrUnexpectedEOF }
		var job *Guard
		require.ErrorIs(t, x.doTx(func(ctx context.Context) error {
			job = x.keep(ctx, "job", WithMinHold(time.Minute), WithReopenOnFailure())
			return nil
		}), ErrUnclear)
		job.Fail(errDown)
		require.NoError(t, job.Unlock())
		require.False(t, once(t, x.c))
	})
}

func TestDoTxReportsALossThatItsFunctionHasIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		require.ErrorIs(t, x.doTx(func(ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Hour, func(ctx context.Context) error {
				x.vanish("m")
				<-ctx.Done()
				return nil
			})
			require.ErrorIs(t, err, ErrLost)
			return nil
		}), ErrLost)
		require.Zero(t, x.db.Commits.Load())
	})
}

func TestDoTxCommitsDespiteALockThatItDoesNotDependOn(t *testing.T) {
	for name, form := range innerForms {
		bubble(t, name+" with WithParent", func(t *testing.T) {
			x := newTxRig(t)
			limited, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, x.c.DoTx(limited, x.db.DB, "order", func(ctx context.Context, _ *sql.Tx) error {
				return form(x, ctx, func(ctx context.Context) error {
					_, hasDeadline := ctx.Deadline()
					assert.True(t, hasDeadline)
					return nil
				}, WithParent(ctx))
			}))
		})
		bubble(t, name+" with WithoutCancel", func(t *testing.T) {
			x := newTxRig(t)
			require.NoError(t, x.doTx(func(ctx context.Context) error { return form(x, ctx, workFor(0), WithoutCancel()) }))
		})
	}

	for name, fn := range map[string]func(x txRig, ctx context.Context) error{
		"background work": func(x txRig, ctx context.Context) error {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
			defer cancel()
			return x.c.Do(ctx, "m", workFor(0))
		},
		"under an independent lock": func(x txRig, ctx context.Context) error {
			return x.c.Do(x.keep(ctx, "cache", WithoutCancel()).Context(), "m", workFor(0))
		},
		"the guard's own context": func(x txRig, ctx context.Context) error {
			g, _ := FromContext(ctx, "order")
			return x.c.Do(g.Context(), "m", workFor(0))
		},
		"a semaphore":    func(x txRig, ctx context.Context) error { return x.c.Counted("m", 2).Do(ctx, workFor(0)) },
		"another client": func(x txRig, ctx context.Context) error { return x.healthy(three()).Do(ctx, "m", workFor(0)) },
		"a join":         func(x txRig, ctx context.Context) error { return x.c.Do(ctx, "order", workFor(0), WithJoin()) },
		"a job": func(x txRig, ctx context.Context) error {
			_, err := x.c.Once(ctx, "m", time.Minute, workFor(time.Minute-time.Second))
			return err
		},
		"a reader whose slot has a minimum hold": func(x txRig, ctx context.Context) error {
			return x.c.RWLock("m", 2).Read(ctx, workFor(0), WithMinHold(time.Minute))
		},
		"a detached lock": func(x txRig, ctx context.Context) error {
			_, err := x.c.Detach(x.keep(ctx, "m"), time.Minute)
			return err
		},
		"a DoTx on another pool": func(x txRig, ctx context.Context) error {
			all, err := x.c.LockAll(ctx, []string{"m", "n"})
			require.NoError(x.t, err)
			defer all.Unlock()
			return all[0].DoTx(emptydb.Open(x.t).DB, noChange)
		},
		"failed attempts": func(x txRig, ctx context.Context) error {
			x.keep(x.t.Context(), "m/reader 1")
			_, err := x.c.LockAll(ctx, []string{"a", "m/reader 1"}, WithWait(0))
			require.ErrorIs(x.t, err, ErrHeld)
			require.ErrorIs(x.t, x.c.RWLock("m", 1).Write(ctx, workFor(0), WithWait(0)), ErrHeld)
			return nil
		},
		"a release that fails, and so keeps its row": func(x txRig, ctx context.Context) error {
			x.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: "m", Fail: downError(errDown)})
			return x.c.Do(ctx, "m", workFor(0), WithTTL(time.Minute))
		},
	} {
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			require.NoError(t, x.doTx(func(ctx context.Context) error { return fn(x, ctx) }))
			require.EqualValues(t, 1, x.db.Commits.Load())
		})
	}

	bubble(t, "a lock that arrives after the function has returned", func(t *testing.T) {
		x := newTxRig(t)
		x.c = x.on(&fenceLog{Store: x.mem, before: func(string) { time.Sleep(time.Second) }}, three())
		holder := x.keep(t.Context(), "m")
		time.AfterFunc(time.Millisecond, func() { _ = holder.Unlock() })

		late := make(chan error, 1)
		require.NoError(t, x.doTx(func(ctx context.Context) error {
			go func() { late <- x.c.Do(ctx, "m", workFor(0)) }()
			synctest.Wait()
			return nil
		}))
		require.NoError(t, <-late)
	})
}

func TestErrorOfTheFunctionComesBeforeTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		require.Same(t, errDown, x.doTx(func(ctx context.Context) error { return x.c.Do(ctx, "m", works(0, errDown)) }))
	})
}

func TestDoTxDoesNotCollectTheInnerLocksOfALoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTxRig(t)
		x.requireRefused(x.doTx(func(ctx context.Context) error {
			var locks []weak.Pointer[link.Shared]
			for range 1000 {
				g, err := x.c.Lock(ctx, "m")
				require.NoError(t, err)
				locks = append(locks, weak.Make(link.Of(g).Shared()))
				require.NoError(t, g.Unlock())
			}

			time.Sleep(time.Minute) // the runtime refers to a lock until it has removed its stopped timers
			runtime.GC()
			locks = slices.DeleteFunc(locks, func(l weak.Pointer[link.Shared]) bool { return l.Value() == nil })
			assert.Less(t, len(locks), 100)
			return nil
		}))
	})
}

func TestInnerLockIsRefusedAtOnceIfTheTransactionBlocksTheStore(t *testing.T) {
	for name, form := range innerForms {
		if name == "a later name of a LockAll" {
			form = func(x txRig, ctx context.Context, fn func(context.Context) error, _ ...Option) error {
				return underAll(x.keep(ctx, "a", WithParent(ctx)).Context(), x.c, fn, WithJoin())
			}
		}
		bubble(t, name, func(t *testing.T) {
			x := newTxRig(t)
			x.c = x.on(&fenceLog{Store: x.mem, Private: dialect.Hide(dialect.Rules{TxBlocksStore: true})}, three())
			require.NoError(t, x.doTx(func(ctx context.Context) error {
				err := form(x, ctx, workFor(0))
				require.ErrorIs(t, err, ErrNested)
				require.ErrorContains(t, err, "LockAll")
				return x.c.Do(ctx, "order", workFor(0), WithJoin())
			}))
		})
	}
}
