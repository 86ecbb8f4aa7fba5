package integration

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

// wrappedTx is like the transaction of an ORM, to which the MySQL store passes parameters instead of literals.
type wrappedTx struct{ *sql.Tx }

func TestFenceRefusesOnlyASnapshotThatIsOlderThanTheGrant(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			begin := func(t *testing.T, level sql.IsolationLevel) *sql.Tx {
				tx, err := s.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
				require.NoError(t, err)
				t.Cleanup(func() { _ = tx.Rollback() })
				return tx
			}
			read := func(t *testing.T, tx *sql.Tx) *sql.Tx {
				require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM events").Scan(new(int)))
				return tx
			}

			// Each way returns a function that acquires the lock, so that it can prepare that before the snapshot.
			type acquire func() (*mutex.Guard, error)
			for name, prepare := range map[string]func(t *testing.T) acquire{
				"Lock": func(t *testing.T) acquire {
					return func() (*mutex.Guard, error) { return s.locks.Lock(t.Context(), "invoice") }
				},
				"a slot": func(t *testing.T) acquire {
					return func() (*mutex.Guard, error) { return s.locks.Counted("exports", 2).Lock(t.Context()) }
				},
				"a handle whose row is older than the snapshot": func(t *testing.T) acquire {
					g, err := s.locks.Lock(t.Context(), "document")
					require.NoError(t, err)
					handle, err := s.locks.Detach(g, time.Minute)
					require.NoError(t, err)
					return func() (*mutex.Guard, error) { return s.locks.Adopt(t.Context(), handle) }
				},
			} {
				t.Run(name, func(t *testing.T) {
					lock := prepare(t)
					early := read(t, begin(t, sql.LevelRepeatableRead))
					earlyReadCommitted := read(t, begin(t, sql.LevelReadCommitted))
					earlyWithoutRead := begin(t, sql.LevelRepeatableRead)
					g, err := lock()
					require.NoError(t, err)
					late := read(t, begin(t, sql.LevelRepeatableRead))

					for _, tx := range []any{early, wrappedTx{early}} {
						err := g.Fence(t.Context(), tx)
						require.ErrorIs(t, err, mutex.ErrInvalid)
						require.ErrorContains(t, err, "before the lock was")
					}
					require.NoError(t, s.locks.DoTx(g.Context(), s.db, g.Name(), func(ctx context.Context, _ *sql.Tx) error {
						require.ErrorIs(t, g.Fence(ctx, early), mutex.ErrInvalid, "what DoTx knows applies only to its own transaction")
						return early.Rollback()
					}, mutex.WithJoin()))

					for _, tx := range []*sql.Tx{earlyReadCommitted, earlyWithoutRead, late} {
						require.NoError(t, g.Fence(t.Context(), tx))
						require.NoError(t, g.Fence(t.Context(), wrappedTx{tx}))
						require.NoError(t, tx.Commit())
					}
					require.NoError(t, g.Unlock(), "the refusal does not cost the lock")
				})
			}
		})
	}
}
