package guard

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/store"
)

// newFencedGuard returns a guard whose fence always succeeds.
func newFencedGuard(ctx context.Context) *Guard {
	g, _ := New(ctx, Grant{
		Sent:  Now(),
		TTL:   time.Hour,
		Fence: func(context.Context, any) error { return nil },
	})
	return g
}

func writeNothing(context.Context, *sql.Tx) error { return nil }

func TestDoTxLimitsACommitThatIgnoresItsContext(t *testing.T) {
	for name, test := range map[string]struct {
		takes time.Duration
		want  error
	}{
		"slow":   {takes: maxCommit - time.Second},
		"silent": {takes: time.Hour, want: store.ErrUnclear},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, hangUp := context.WithCancel(t.Context())
				defer hangUp()
				db := emptydb.Open(t)
				db.OnCommit = func() error {
					hangUp()
					time.Sleep(test.takes)
					return nil
				}
				began := time.Now()

				err := newFencedGuard(ctx).DoTx(db.DB, writeNothing)

				assert.ErrorIs(t, err, test.want)
				assert.LessOrEqual(t, time.Since(began), maxCommit+maxRollback)

				time.Sleep(test.takes)
				assert.Zero(t, db.Stats().OpenConnections)

				db.OnCommit = nil
				assert.NoError(t, newFencedGuard(t.Context()).DoTx(db.DB, writeNothing))
			})
		})
	}
}

func TestPanicInACommitReachesTheCaller(t *testing.T) {
	db := emptydb.Open(t)
	db.OnCommit = func() error { panic("hook") }
	tx := &sqlTx{db: db.DB, fn: writeNothing}
	_, err := tx.Begin(t.Context(), sql.LevelDefault)
	require.NoError(t, err)

	assert.PanicsWithValue(t, "hook", func() { _ = tx.Commit(t.Context()) })
}

func TestCommitThatTimesOutInterruptsTheDriver(t *testing.T) {
	for _, late := range []error{context.Canceled, nil} {
		bubble(t, fmt.Sprint("it then returns ", late), func(t *testing.T) {
			db := emptydb.Open(t)
			tx := &sqlTx{db: db.DB, fn: writeNothing}
			db.OnCommit = func() error {
				<-tx.ctx.Done() // pgx commits with the context of BeginTx
				return late
			}
			_, err := tx.Begin(t.Context(), sql.LevelDefault)
			require.NoError(t, err)
			limited, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			require.ErrorIs(t, tx.Commit(limited), context.DeadlineExceeded)

			synctest.Wait()
			assert.Equal(t, late != nil, db.Stats().OpenConnections == 0, "a failed commit closes its connection at once")
			tx.End(t.Context())
			assert.Zero(t, db.Stats().OpenConnections)
		})
	}
}
