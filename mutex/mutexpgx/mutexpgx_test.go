package mutexpgx_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// fake is a pool and its transaction. The tests of package postgres use a real one.
type fake struct {
	pgx.Tx
	begin  error
	commit func(context.Context) error
	ends   []string
	levels []pgx.TxIsoLevel
}

func (f *fake) BeginTx(_ context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	f.levels = append(f.levels, options.IsoLevel)
	return f, f.begin
}

func (f *fake) Commit(ctx context.Context) error {
	f.ends = append(f.ends, "commit")
	return f.commit(ctx)
}

func (f *fake) Rollback(ctx context.Context) error {
	if ctx.Err() == nil {
		f.ends = append(f.ends, "rollback")
	}
	return nil
}

func nothing(context.Context, pgx.Tx) error { return nil }

func TestDoTx(t *testing.T) {
	for name, run := range map[string]func(t *testing.T, kit *mutextest.Kit, db *fake){
		"it commits, alone or under the caller's lock": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			require.NoError(t, mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nothing))
			require.NoError(t, kit.Client.Do(t.Context(), "job", func(ctx context.Context) error {
				return errors.Join(mutexpgx.DoTx(ctx, kit.Client, db, "job", nothing, mutex.WithJoin()), ctx.Err())
			}))
			require.Equal(t, []string{"commit", "commit"}, db.ends)
		},
		"an error, a panic and a loss roll back": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			do := func(work func() error) error {
				return mutexpgx.DoTx(t.Context(), kit.Client, db, "job", func(context.Context, pgx.Tx) error { return work() })
			}
			require.Equal(t, io.EOF, do(func() error { return io.EOF }))
			require.Panics(t, func() { _ = do(func() error { panic("work") }) })
			require.ErrorIs(t, do(func() error { kit.Lose("job"); return nil }), mutex.ErrLost)
			require.Equal(t, []string{"rollback", "rollback", "rollback"}, db.ends)
		},
		"a deadline is reported as a deadline": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			queryCanceled := &pgconn.PgError{Code: "57014"} // the response to a cancel request of pgx
			err := mutexpgx.DoTx(ctx, kit.Client, db, "job", func(ctx context.Context, _ pgx.Tx) error {
				<-ctx.Done()
				return queryCanceled
			})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, queryCanceled)
			require.Equal(t, []string{"rollback"}, db.ends)
		},
		"the commit outlasts the context, but not for ever": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			db.commit = func(ctx context.Context) error {
				cancel()
				<-ctx.Done()
				return ctx.Err()
			}
			began := time.Now()
			require.ErrorIs(t, mutexpgx.DoTx(ctx, kit.Client, db, "job", nothing), mutex.ErrUnclear)
			require.Greater(t, time.Since(began), 10*time.Second)
		},
		"a commit that succeeds only because it was canceled is in doubt": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			db.commit = func(ctx context.Context) error {
				<-ctx.Done()
				return nil // as PostgreSQL does when its wait for a standby is canceled
			}
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nothing, mutex.WithMaxHold(time.Second)), mutex.ErrUnclear)
		},
		"the isolation level is the call's, or else that of the joined lock": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			doTx := func(ctx context.Context, opts ...mutex.Option) error {
				return mutexpgx.DoTx(ctx, kit.Client, db, "job", nothing, opts...)
			}
			require.NoError(t, doTx(t.Context()))
			require.NoError(t, doTx(t.Context(), mutex.WithIsolation(sql.LevelDefault)))
			require.NoError(t, kit.Client.Do(t.Context(), "job", func(ctx context.Context) error {
				return errors.Join(doTx(ctx, mutex.WithJoin(), mutex.WithIsolation(sql.LevelRepeatableRead)), doTx(ctx, mutex.WithJoin()))
			}, mutex.WithIsolation(sql.LevelSerializable)))
			for _, level := range []sql.IsolationLevel{sql.LevelLinearizable, -1, 100} {
				require.ErrorIs(t, doTx(t.Context(), mutex.WithIsolation(level)), mutex.ErrInvalid)
			}
			require.Equal(t, []pgx.TxIsoLevel{pgx.ReadCommitted, "", pgx.RepeatableRead, pgx.Serializable}, db.levels)
		},
		"an unlocked guard begins nothing, even if the database ignores the context": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			guard, err := kit.Client.Lock(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, mutexpgx.DoTxUnder(guard, db, nothing))
			require.ErrorIs(t, mutexpgx.DoTxUnder(guard, db, nothing), mutex.ErrUnlocked)
			require.Len(t, db.levels, 1)
		},
		"a single connection that is dead is not tried again": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			db.begin = io.EOF
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nothing), io.EOF)
			require.Len(t, db.levels, 1)
		},
		"a refusal invites a retry only if it is not under another lock": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			guard, err := kit.Client.Lock(t.Context(), "order")
			require.NoError(t, err)
			defer guard.Unlock()
			kit.Hold("job")
			require.True(t, progress.SafeToRetry(mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nothing, mutex.WithWait(0))))
			require.False(t, progress.SafeToRetry(mutexpgx.DoTx(guard.Context(), kit.Client, db, "job", nothing, mutex.WithWait(0))))
		},
		"a nil function unlocks the guard": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			guard, err := kit.Client.Lock(t.Context(), "job")
			require.NoError(t, err)
			require.ErrorIs(t, mutexpgx.DoTxUnder(guard, db, nil), mutex.ErrInvalid)
			require.ErrorIs(t, guard.Err(), mutex.ErrUnlocked)
		},
		"without the lock, or with bad input, nothing begins": func(t *testing.T, kit *mutextest.Kit, db *fake) {
			kit.Hold("job")
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nothing, mutex.WithWait(0)), mutex.ErrHeld)
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), nil, db, "job", nothing), mutex.ErrInvalid)
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, nil, "job", nothing), mutex.ErrInvalid)
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, (*pgx.Conn)(nil), "job", nothing), mutex.ErrInvalid)
			require.ErrorIs(t, mutexpgx.DoTx(t.Context(), kit.Client, db, "job", nil), mutex.ErrInvalid)
			require.ErrorIs(t, mutexpgx.DoTxUnder(nil, db, nothing), mutex.ErrInvalid)
			require.Empty(t, db.ends)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				run(t, mutextest.New(t, mutex.Config{}), &fake{commit: func(context.Context) error { return nil }})
			})
		})
	}
}

func TestDoTxInsideAnother(t *testing.T) {
	type pool interface {
		BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
	}
	// A struct with a slice cannot be compared with ==.
	type tagged struct {
		pool
		tags []string
	}
	newFake := func() *fake { return &fake{commit: func(context.Context) error { return nil }} }
	wrap := func(p pool) pool { return tagged{p, []string{"orders"}} }
	db := newFake()

	for name, test := range map[string]struct {
		outer, inner pool
		want         error
	}{
		"on the same pool":                 {db, db, mutex.ErrNested},
		"on the same pool in a wrapper":    {wrap(db), wrap(db), mutex.ErrNested},
		"on the same pool in two wrappers": {wrap(wrap(db)), wrap(wrap(db)), mutex.ErrNested},
		"on another pool":                  {db, newFake(), nil},
		"on another pool in a wrapper":     {wrap(db), wrap(newFake()), nil},
		"on another pool in two wrappers":  {wrap(wrap(db)), wrap(wrap(newFake())), nil},
		"on another kind of wrapper":       {wrap(db), wrap(wrap(newFake())), nil},
		"on a wrapper of another pool":     {db, wrap(newFake()), nil},
	} {
		t.Run(name, func(t *testing.T) {
			locks := mutextest.New(t, mutex.Config{}).Client
			err := mutexpgx.DoTx(t.Context(), locks, test.outer, "order", func(ctx context.Context, _ pgx.Tx) error {
				return mutexpgx.DoTx(ctx, locks, test.inner, "account", nothing)
			})
			require.ErrorIs(t, err, test.want)
		})
	}
}
