package guard

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/store"
)

func TestDoTxNamesTheCauseOfAFailure(t *testing.T) {
	invalid := fmt.Errorf("%w transaction", store.ErrInvalid)
	lostAndBroken := errors.Join(store.ErrLost, driver.ErrBadConn)
	timedOut := &store.UnavailableError{Op: "log in", Unclear: true, Err: io.EOF}
	interrupted := &store.UnavailableError{Op: "log in", Err: context.Canceled}

	for name, test := range map[string]struct {
		step    string // the last step that runs
		err     error  // its result
		hangsUp bool   // the caller cancels during it
		lost    bool   // the release finds that the lock was lost

		is, isNot error
		says      string
	}{
		"a dead connection":              {step: "begin", err: driver.ErrBadConn, is: dialect.ErrDisconnected, isNot: context.Canceled},
		"a refused begin":                {step: "begin", err: invalid, is: invalid, says: `do "job": begin: `},
		"a begin that times out":         {step: "begin", err: timedOut, is: store.ErrUnavailable, isNot: store.ErrUnclear},
		"a hang-up closes the socket":    {step: "begin", err: io.EOF, hangsUp: true, is: context.Canceled},
		"a hang-up is not retried":       {step: "begin", err: driver.ErrBadConn, hangsUp: true, is: driver.ErrBadConn},
		"a loss interrupts the begin":    {step: "begin", err: interrupted, lost: true, is: store.ErrLost, isNot: context.Canceled},
		"the work ends its transaction":  {step: "work", err: sql.ErrTxDone, is: sql.ErrTxDone, isNot: context.Canceled},
		"the work ignores a hang-up":     {step: "work", hangsUp: true, is: context.Canceled},
		"a hang-up just after the fence": {step: "fence", hangsUp: true, is: context.Canceled, isNot: store.ErrUnclear},
		"a hang-up hides no loss":        {step: "fence", err: lostAndBroken, hangsUp: true, is: store.ErrLost},
		"a loss hides no mistake":        {step: "fence", err: invalid, lost: true, is: store.ErrInvalid},
	} {
		bubble(t, name, func(t *testing.T) {
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			var last string
			run := func(step string) error {
				last = step
				if step != test.step {
					return nil
				}
				if test.hangsUp {
					hangUp()
					synctest.Wait()
				}
				return test.err
			}
			db := emptydb.Open(t)
			db.OnBegin = func() error { return run("begin") }
			grant := Grant{Name: "job", Sent: Now(), TTL: time.Hour, Fence: func(context.Context, any) error { return run("fence") }}
			if test.lost {
				grant.Release = func(context.Context) error { return store.ErrLost }
			}
			g, _ := New(ctx, grant)

			err := g.DoTx(db.DB, func(context.Context, *sql.Tx) error { return run("work") })

			require.ErrorIs(t, err, test.is)
			assert.NotErrorIs(t, err, test.isNot)
			assert.NotErrorIs(t, err, ErrClosed)
			assert.ErrorContains(t, err, test.says)
			assert.NotEqual(t, progress.Unknown, progress.Of(err))
			assert.Equal(t, test.step, last)
			assert.Zero(t, db.Commits.Load())
		})
	}
}

func TestDoTxReportsADeadlineAsADeadline(t *testing.T) {
	ended := fmt.Errorf("%w transaction: %w", store.ErrInvalid, sql.ErrTxDone)
	timedOut := &store.UnavailableError{Op: "fence", Err: context.DeadlineExceeded}
	both := &store.UnavailableError{Op: "fence", Err: errors.Join(context.DeadlineExceeded, context.Canceled)}
	declined := errors.New("declined")
	inDoubt := &store.UnavailableError{Op: "commit", Unclear: true, Err: context.Canceled}

	for name, test := range map[string]struct {
		step string // the deadline passes during this step
		err  error  // its result
		lost bool   // the release finds that the lock was lost

		is, isNot error
		state     progress.State // at least
	}{
		"a canceled begin":              {step: "begin", err: context.Canceled},
		"a bad connection at the begin": {step: "begin", err: driver.ErrBadConn, is: driver.ErrBadConn},
		"a closed socket at the begin":  {step: "begin", err: io.EOF, is: io.EOF},
		"a canceled statement":          {step: "work", err: context.Canceled},
		"a bad connection in the work":  {step: "work", err: driver.ErrBadConn, is: driver.ErrBadConn},
		"a rollback during the work":    {step: "work", err: sql.ErrTxDone, is: sql.ErrTxDone},
		"the work wraps the error":      {step: "work", err: errors.Join(declined, context.Canceled), is: declined},
		"a nested commit is in doubt":   {step: "work", err: inDoubt, is: store.ErrUnclear, state: progress.Unknown},
		"the work ignores the deadline": {step: "work"},
		"the lock is lost too":          {step: "work", err: driver.ErrBadConn, lost: true, is: store.ErrLost},
		"a rollback before the fence":   {step: "fence", err: ended, isNot: store.ErrInvalid},
		"a canceled fence":              {step: "fence", err: both},
		"a fence without a response":    {step: "fence", err: timedOut, is: store.ErrUnavailable},
		"just after the fence":          {step: "fence", isNot: store.ErrUnclear},
	} {
		bubble(t, name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			run := func(step string) error {
				if step != test.step {
					return nil
				}
				<-ctx.Done()
				synctest.Wait()
				return test.err
			}
			db := emptydb.Open(t)
			db.OnBegin = func() error { return run("begin") }
			grant := Grant{Name: "job", Sent: Now(), TTL: time.Hour, Fence: func(context.Context, any) error { return run("fence") }}
			if test.lost {
				grant.Release = func(context.Context) error { return store.ErrLost }
			}
			g, _ := New(ctx, grant)

			err := g.DoTx(db.DB, func(context.Context, *sql.Tx) error { return run("work") })

			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.NotErrorIs(t, err, context.Canceled)
			assert.NotErrorIs(t, err, test.isNot)
			if test.is != nil {
				assert.ErrorIs(t, err, test.is)
			} else {
				assert.NotContains(t, err.Error(), "canceled")
			}
			assert.GreaterOrEqual(t, progress.Of(err), test.state)
			assert.Zero(t, db.Commits.Load())
		})
	}
}

func TestDoTxReportsACancellationThatCameBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, hangUp := context.WithTimeout(t.Context(), time.Second)
		defer hangUp()

		err := newFencedGuard(ctx).DoTx(emptydb.Open(t).DB, func(context.Context, *sql.Tx) error {
			hangUp()
			time.Sleep(time.Minute)
			return driver.ErrBadConn
		})

		require.ErrorIs(t, err, context.Canceled)
		assert.NotErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestDoTxAddsADeadlineToAnOutageOnlyIfItIsMissing(t *testing.T) {
	refused := errors.New("the server is full")
	for name, test := range map[string]struct {
		err      error
		hangsUp  bool
		mentions int
	}{
		"the driver hides the deadline":   {err: refused, mentions: 1},
		"the driver reports the deadline": {err: context.DeadlineExceeded, mentions: 1},
		"the caller hangs up first":       {err: refused, hangsUp: true},
	} {
		bubble(t, name, func(t *testing.T) {
			ctx, hangUp := context.WithTimeout(t.Context(), time.Second)
			defer hangUp()
			db := emptydb.Open(t)
			db.OnBegin = func() error {
				if test.hangsUp {
					hangUp()
				}
				<-ctx.Done()
				synctest.Wait()
				return test.err
			}
			g := newFencedGuard(ctx)
			g.control.shared.Client = &link.Client{Dialect: dialect.Rules{Outage: func(error) bool { return true }}}

			err := g.DoTx(db.DB, writeNothing)

			require.ErrorIs(t, err, dialect.ErrDisconnected)
			assert.Equal(t, test.mentions, strings.Count(err.Error(), context.DeadlineExceeded.Error()), err)
		})
	}
}

// lateTimer is a context whose timer has not fired yet.
type lateTimer struct {
	context.Context
	deadline time.Time
}

func (c lateTimer) Deadline() (time.Time, bool) { return c.deadline, true }

func TestDoTxReportsADeadlineThatASocketNoticesFirst(t *testing.T) {
	timeout := &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	for left, passed := range map[time.Duration]bool{0: true, time.Nanosecond: false} {
		for step, beginErr := range map[string]error{"begin": timeout, "fence": nil} {
			bubble(t, fmt.Sprint(step, " with ", left, " left"), func(t *testing.T) {
				db := emptydb.Open(t)
				db.OnBegin = func() error { return beginErr }
				grant := Grant{Sent: Now(), TTL: time.Hour, Fence: func(context.Context, any) error { return timeout }}
				g, _ := New(lateTimer{t.Context(), time.Now().Add(left)}, grant)

				err := g.DoTx(db.DB, writeNothing)

				require.ErrorIs(t, err, timeout)
				assert.Equal(t, passed, errors.Is(err, context.DeadlineExceeded))
				assert.Zero(t, db.Commits.Load())
			})
		}
	}
}

func TestDoTxRefusesAMistakeBeforeItBegins(t *testing.T) {
	db := emptydb.Open(t)
	db.OnBegin = func() error { return errors.New("the transaction has begun") }
	ctx := t.Context()

	assert.ErrorIs(t, newFencedGuard(ctx).DoTx(nil, writeNothing), store.ErrInvalid)
	assert.ErrorIs(t, newFencedGuard(ctx).DoTx(db.DB, nil), store.ErrInvalid)

	strict := newFencedGuard(ctx)
	strict.control.shared.Client = &link.Client{Dialect: dialect.Rules{
		Isolation: func(sql.IsolationLevel) error { return store.ErrInvalid },
	}}
	assert.ErrorIs(t, strict.DoTx(db.DB, writeNothing), store.ErrInvalid)

	unfenced, _ := New(ctx, Grant{Sent: Now(), TTL: time.Hour})
	assert.ErrorIs(t, unfenced.Fence(ctx, "tx"), store.ErrMisconfigured)
	assert.ErrorIs(t, unfenced.DoTx(db.DB, writeNothing), store.ErrMisconfigured)
}

// A job stays locked after a failure for as long as one of its commits is in doubt.
func TestOnlyAnUnclearCommitStaysInDoubt(t *testing.T) {
	for commit, inDoubt := range map[error]int64{nil: 0, io.EOF: 1} {
		db := emptydb.Open(t)
		db.OnCommit = func() error { return commit }
		g := newFencedGuard(t.Context())

		require.ErrorIs(t, g.DoTx(db.DB, writeNothing), commit)

		assert.Equal(t, inDoubt, g.control.shared.CommitsInDoubt.Load())
		assert.Equal(t, commit == nil, g.control.shared.Committed.Load())
	}
}

func TestFenceOfALostGuard(t *testing.T) {
	for _, result := range []error{store.ErrLost, store.ErrInvalid} {
		g, c := New(t.Context(), Grant{Sent: Now(), TTL: time.Hour, Fence: func(context.Context, any) error { return result }})
		c.Report(Now(), &LostError{Reason: Broken})

		err := g.Fence(t.Context(), "tx")

		require.ErrorIs(t, err, result)
		assert.Equal(t, errors.Is(result, store.ErrLost), errors.As(err, new(*LostError)), "only a loss says why the lock was lost")
	}
}

func TestDoTxSaysThatCloseHasCanceledIt(t *testing.T) {
	own := errors.New("the invoice is missing")
	for name, test := range map[string]struct {
		closeAt string
		result  error // of that step
	}{
		"before the call":            {"", nil},
		"during the begin":           {"begin", driver.ErrBadConn},
		"during a statement":         {"work", context.Canceled},
		"before a further statement": {"work", sql.ErrTxDone},
		"unnoticed by the work":      {"work", nil},
		"reported by the work":       {"work", fmt.Errorf("%w: %w", context.Canceled, ErrClosed)},
		"during the fence":           {"fence", context.Canceled},
		"beside the work's failure":  {"work", own},
	} {
		bubble(t, name, func(t *testing.T) {
			var control *Control
			run := func(step string) error {
				if step != test.closeAt {
					return nil
				}
				control.Close()
				synctest.Wait()
				return test.result
			}
			db := emptydb.Open(t)
			db.OnBegin = func() error { return run("begin") }
			grant := Grant{Name: "job", Sent: Now(), TTL: time.Hour, Fence: func(context.Context, any) error { return run("fence") }}
			g, control := New(t.Context(), grant)

			_ = run("")
			err := g.DoTx(db.DB, func(context.Context, *sql.Tx) error { return run("work") })

			assert.Zero(t, db.Commits.Load())
			assert.False(t, progress.SafeToRetry(err))
			if errors.Is(test.result, own) {
				assert.Same(t, own, err)
				return
			}
			require.ErrorIs(t, err, ErrClosed)
			assert.Equal(t, 1, strings.Count(err.Error(), ErrClosed.Error()), err)
		})
	}
}
