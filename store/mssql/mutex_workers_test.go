package mssql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
)

func TestParallelTransactionsDoNotStarveTheRenewal(t *testing.T) {
	t.Parallel()
	const ttl = 9 * time.Second

	// The load ends before a starved lock would be lost. A rollback would wait for a mutex of database/sql, and so
	// stop the fake time.
	const busyFor = 6 * time.Second
	type work = func(context.Context) error

	holds := map[string]func(context.Context, *mutex.Client, work) error{
		"one name": func(ctx context.Context, locks *mutex.Client, f work) error {
			return locks.Do(ctx, "import", f)
		},
		"LockAll": func(ctx context.Context, locks *mutex.Client, f work) error {
			all, err := locks.LockAll(ctx, []string{"export", "import", "report"})
			if err != nil {
				return err
			}
			return errors.Join(f(all.Context()), all.Unlock())
		},
		"a writer": func(ctx context.Context, locks *mutex.Client, f work) error {
			return locks.RWLock("import", 8).Write(ctx, f)
		},
	}
	commits := map[string]func(*mutex.Guard, *sql.DB) error{
		"DoTx": func(g *mutex.Guard, db *sql.DB) error {
			return g.Join(g.Context()).DoTx(db, func(context.Context, *sql.Tx) error { return nil })
		},
		"Fence": func(g *mutex.Guard, db *sql.DB) error {
			tx, err := db.Begin()
			if err != nil {
				return err
			}
			return errors.Join(g.Fence(g.Context(), tx), tx.Commit())
		},
	}

	for holdName, hold := range holds {
		for commitName, commit := range commits {
			bubble(t, holdName+" with "+commitName, func(t *testing.T) {
				sim := server(t)
				var unrenewed sync.Map
				locks := client(t, ready(t, sim), mutex.Config{TTL: ttl, Hooks: mutex.Hooks{
					Acquired: func(e mutex.Event) { unrenewed.Store(e.Name, nil) },
					Renewed:  func(e mutex.Event) { unrenewed.Delete(e.Name) },
				}})
				db := database(t, sim)

				err := hold(t.Context(), locks, func(ctx context.Context) error {
					latency := sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Delay(20 * time.Millisecond)})
					g, _ := mutex.FromContext(ctx, "import")
					began := time.Now()
					var workers errgroup.Group
					for range 32 {
						workers.Go(func() (err error) {
							for err == nil && time.Since(began) < busyFor {
								err = commit(g, db)
							}
							return err
						})
					}

					time.Sleep(busyFor)
					for name := range unrenewed.Range {
						t.Errorf("%s was not renewed", name)
					}
					latency.Off()
					return workers.Wait()
				})
				require.NoError(t, err)
			})
		}
	}
}

func TestParallelTransactionsKeepALockOfManyRows(t *testing.T) {
	t.Parallel()

	// A fence takes half of the TTL, so a renewal has time to wait for one fence, but not for two.
	const ttl, rows, roundTrip = 9 * time.Second, 50, 45 * time.Millisecond
	var names []string
	for i := range rows {
		names = append(names, fmt.Sprint("account/", i))
	}

	for name, outerName := range map[string]string{"LockAll": "other", "a LockAll that joins a lock": names[0]} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			locks := client(t, ready(t, sim), mutex.Config{TTL: ttl})
			db := database(t, sim)
			outer, err := locks.Lock(t.Context(), outerName)
			require.NoError(t, err)
			defer outer.Unlock()
			all, err := locks.LockAll(outer.Context(), names, mutex.WithJoin())
			require.NoError(t, err)
			defer all.Unlock()

			sim.Wire.Inject(tds.Fault{Place: tds.AtReply, Effect: tds.Delay(roundTrip)})
			var workers errgroup.Group
			for range 4 {
				workers.Go(func() error {
					tx, err := db.Begin()
					if err != nil {
						return err
					}
					return errors.Join(all[0].Fence(t.Context(), tx), tx.Commit())
				})
			}
			err = workers.Wait()

			require.NoError(t, all.Err())
			require.NoError(t, err)
		})
	}
}
