package guard

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/store"
)

func TestOnlyTheCallerCanCancel(t *testing.T) {
	flush := &net.OpError{Op: "flush", Err: io.ErrClosedPipe}
	results := map[string]error{
		"a finished transaction": sql.ErrTxDone,
		"two errors":             errors.Join(context.Canceled, flush),
		"an interrupted fence":   &store.UnavailableError{Op: "fence", Err: fmt.Errorf("%w: %w", context.Canceled, flush)},
	}
	for name, result := range results {
		for _, canceled := range []bool{false, true} {
			bubble(t, fmt.Sprint(name, ", canceled: ", canceled), func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				g := newFencedGuard(ctx)

				err := g.DoTx(emptydb.Open(t).DB, func(context.Context, *sql.Tx) error {
					if canceled {
						cancel()
					}
					g.control.Report(Now(), store.ErrLost)
					return progress.Mark(result, progress.Committed)
				})

				require.ErrorIs(t, err, store.ErrLost)
				assert.Equal(t, canceled, errors.Is(err, context.Canceled))
				assert.ErrorIs(t, err, result)
				assert.NotErrorIs(t, err, io.EOF)
				assert.Equal(t, errors.Is(result, flush), errors.As(err, new(*net.OpError)))
				assert.Equal(t, progress.Committed, progress.Of(err))
			})
		}
	}

	bubble(t, "an outer lock is lost", func(t *testing.T) {
		outer := newRig(t, t.Context())
		err := newFencedGuard(outer.g.Context()).DoTx(emptydb.Open(t).DB, func(context.Context, *sql.Tx) error {
			outer.lose(Taken)
			return sql.ErrTxDone
		})
		assert.ErrorIs(t, err, context.Canceled, "the inner lock is still held")
		assert.NotErrorIs(t, outer.g.Do(func(context.Context) error { return err }), context.Canceled)
	})

	bubble(t, "the outer call unlocks", func(t *testing.T) {
		outer := newRig(t, t.Context())
		err := outer.g.Join(t.Context()).Do(func(ctx context.Context) error {
			require.NoError(t, outer.g.Unlock())
			return errors.Join(ctx.Err(), flush)
		})
		require.ErrorIs(t, err, store.ErrLost)
		assert.NotErrorIs(t, err, context.Canceled)
		assert.ErrorContains(t, err, "lost: it was unlocked too early")
	})
}

func TestDoReturnsWhatHappened(t *testing.T) {
	declined := errors.New("declined")
	down := &store.UnavailableError{Op: "release", Err: io.EOF}
	for name, test := range map[string]struct {
		work, release error
		want          []error
	}{
		"the release fails":          {release: down},
		"the work fails":             {work: declined, want: []error{declined}},
		"both fail":                  {work: declined, release: down, want: []error{declined, down}},
		"the release finds a loss":   {release: store.ErrLost, want: []error{store.ErrLost}},
		"the work fails, and a loss": {work: declined, release: store.ErrLost, want: []error{declined, store.ErrLost}},
	} {
		bubble(t, name, func(t *testing.T) {
			g, c := New(t.Context(), Grant{Sent: Now(), TTL: time.Hour, Release: func(context.Context) error { return test.release }})

			err := g.Do(func(context.Context) error { return test.work })

			assert.Equal(t, test.want == nil, err == nil, err)
			for _, want := range test.want {
				assert.ErrorIs(t, err, want)
			}
			assert.Equal(t, test.work, c.State().WorkErr)
		})
	}
}

func TestDoReportsALossOnce(t *testing.T) {
	declined := errors.New("declined")
	for _, result := range []error{nil, context.Canceled, &store.UnavailableError{Op: "begin", Err: context.Canceled}, declined} {
		g := newFencedGuard(t.Context())
		db := emptydb.Open(t)
		db.OnBegin = func() error {
			g.control.Report(Now(), store.ErrLost)
			return result
		}
		work := func(context.Context) error { return db.OnBegin() }

		var err error
		if errors.Is(result, store.ErrUnavailable) { // only DoTx itself can fail in this way
			err = g.DoTx(db.DB, writeNothing)
		} else {
			err = g.Do(work)
		}

		if errors.Is(result, declined) {
			assert.Equal(t, errors.Join(g.Err(), declined), err)
		} else {
			assert.Same(t, g.Err(), err)
		}
	}
}
