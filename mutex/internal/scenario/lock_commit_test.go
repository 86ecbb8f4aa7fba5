package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

// sqlState is the error of a driver for PostgreSQL.
type sqlState string

func (s sqlState) Error() string    { return "SQLSTATE " + string(s) }
func (s sqlState) SQLState() string { return string(s) }

func noChange(context.Context, *sql.Tx) error { return nil }

// committingWith returns a database whose commits all end with err. Its connections go on working.
func committingWith(t *testing.T, err error) *sql.DB {
	db := emptydb.Open(t)
	db.OnCommit = func() error { return err }
	return db.DB
}

func TestCommitIsUnclearUnlessItIsKnownToHaveFailed(t *testing.T) {
	for result, unclear := range map[error]bool{
		sqlState("40001"): false, sqlState("40P01"): false, sqlState("23503"): false, sqlState("P0001"): false,
		sqlState("40003"): true, sqlState("57P01"): true, sqlState("08P01"): true, sqlState(""): true, io.ErrUnexpectedEOF: true,
	} {
		bubble(t, result.Error(), func(t *testing.T) {
			err := newRig(t).healthy(three()).DoTx(t.Context(), committingWith(t, result), "job", noChange)
			require.ErrorIs(t, err, result)
			require.Equal(t, unclear, errors.Is(err, ErrUnclear))
		})
	}
}

func TestJobStaysLockedAfterACommitInDoubt(t *testing.T) {
	hidden := func(err error) error { return errors.New(err.Error()) }
	for name, work := range map[string]func(ctx context.Context, c *Client, db *sql.DB) error{
		"joined": func(ctx context.Context, c *Client, db *sql.DB) error {
			return hidden(c.DoTx(ctx, db, "job", noChange, WithJoin()))
		},
		"under a lock of its own": func(ctx context.Context, c *Client, db *sql.DB) error {
			return hidden(c.DoTx(context.WithoutCancel(ctx), db, "account", noChange))
		},
		"with the guard of the context": func(ctx context.Context, _ *Client, db *sql.DB) error {
			g, _ := FromContext(ctx, "job")
			return hidden(g.DoTx(db, noChange))
		},
		"with a context of its own": func(_ context.Context, c *Client, db *sql.DB) error {
			return fmt.Errorf("book: %w", c.DoTx(context.Background(), db, "account", noChange))
		},
	} {
		for result, reopens := range map[error]bool{io.ErrUnexpectedEOF: false, sqlState("40001"): true} {
			bubble(t, name+", "+result.Error(), func(t *testing.T) {
				c, db := newRig(t).healthy(three()), committingWith(t, result)
				_, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error { return work(ctx, c, db) }, WithReopenOnFailure())
				require.Error(t, err)
				require.Equal(t, reopens, once(t, c))
			})
		}
	}

	bubble(t, "the commit is still in flight", func(t *testing.T) {
		c, db := newRig(t).healthy(three()), emptydb.Open(t)
		db.OnCommit = func() error { time.Sleep(time.Second); return nil }
		var commit sync.WaitGroup
		_, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
			commit.Go(func() { assert.NoError(t, c.DoTx(ctx, db.DB, "job", noChange, WithJoin())) })
			time.Sleep(time.Millisecond)
			return errors.New("too slow")
		}, WithReopenOnFailure())
		require.Error(t, err)
		commit.Wait()
		require.False(t, once(t, c))
	})
}

func TestWorkThatUsesItsOwnGuardKeepsTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), emptydb.Open(t)
		require.NoError(t, r.healthy(three()).Do(t.Context(), "job", func(ctx context.Context) error {
			g, _ := FromContext(ctx, "job")
			require.NoError(t, g.DoTx(db.DB, noChange))
			require.NoError(t, g.Do(workFor(0)))
			require.Equal(t, g.Owner(), r.owner("job"))
			return ctx.Err()
		}))
		require.EqualValues(t, 1, db.Commits.Load())
		require.Empty(t, r.rowNames())
	})
}

func TestDoTxIsUnclearOnlyAboutACommit(t *testing.T) {
	timesOut := faultstore.Fault{Ops: faultstore.Acquire, Fail: &UnavailableError{Op: "acquire", Unclear: true, Err: errDown}}
	requireCertain := func(t *testing.T, err error) {
		t.Helper()
		require.NotErrorIs(t, err, ErrUnclear)
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, errDown)
		var down *UnavailableError
		require.ErrorAs(t, err, &down)
		require.False(t, down.Unclear)
	}
	bubble(t, "its own Lock fails", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(timesOut)
		requireCertain(t, r.client(three()).DoTx(t.Context(), emptydb.Open(t).DB, "job", noChange, WithWait(0)))
	})
	bubble(t, "a nested Lock fails", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		requireCertain(t, c.DoTx(t.Context(), emptydb.Open(t).DB, "job", func(ctx context.Context, _ *sql.Tx) error {
			r.faults.Add(timesOut)
			return c.Do(ctx, "other", workFor(0), WithWait(0))
		}))
	})
	bubble(t, "a nested commit stays in doubt", func(t *testing.T) {
		c := newRig(t).healthy(three())
		require.ErrorIs(t, c.DoTx(t.Context(), emptydb.Open(t).DB, "job", func(ctx context.Context, _ *sql.Tx) error {
			return c.DoTx(ctx, committingWith(t, io.ErrUnexpectedEOF), "other", noChange)
		}), ErrUnclear)
	})
	bubble(t, "a job whose nested Lock fails may run again", func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(three())
		r.faults.Add(timesOut)
		_, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
			return r.client(three()).Do(ctx, "other", workFor(0), WithWait(0))
		}, WithReopenOnFailure())
		require.ErrorIs(t, err, ErrUnclear)
		require.True(t, once(t, c))
	})
}
