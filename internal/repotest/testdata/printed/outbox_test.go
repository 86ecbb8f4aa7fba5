package printed

import (
	"bytes"
	"context"
	"database/sql"
	"log"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// openOutbox sets db to a new database, which has a row for each batch that has committed.
func openOutbox(t *testing.T) (committed func() int) {
	pool, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=synchronous(off)")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, pool.Close()) })
	db = pool
	_, err = db.Exec("CREATE TABLE batches (n INT)")
	require.NoError(t, err)

	return func() (n int) {
		require.NoError(t, db.QueryRow("SELECT count(*) FROM batches").Scan(&n))
		return n
	}
}

func TestOutboxLeaderStopsGracefully(t *testing.T) {
	const limit = 21 * time.Second // the batch's timeout, and the pause after it
	for name, test := range map[string]struct {
		takes   time.Duration // how long the second batch continues after SIGTERM
		lost    bool
		commits int
		log     string
	}{
		"the batch finishes": {takes: 19 * time.Second, commits: 2, log: "^$"},
		"the batch hangs":    {takes: time.Hour, commits: 1, log: "deadline exceeded"},
		"the lock is lost":   {takes: time.Second, lost: true, commits: 1, log: "lost"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logged bytes.Buffer
				log.SetOutput(&logged)
				defer log.SetOutput(os.Stderr)
				kit := mutextest.New(t, mutex.Config{TTL: 3 * time.Second}) // the batch outlasts Drain
				committed := openOutbox(t)

				for round := 1; round <= 2; round++ {
					ctx, terminate := context.WithCancel(t.Context())
					var batches int
					var terminated time.Time
					err := outbox(ctx, kit.Client, func(ctx context.Context, tx *sql.Tx) error {
						batches++
						if _, err := tx.ExecContext(ctx, "INSERT INTO batches VALUES (1)"); err != nil || batches == 1 {
							return err
						}

						terminate()
						terminated = time.Now()
						if test.lost {
							kit.Lose("outbox")
						}
						select {
						case <-time.After(test.takes):
						case <-ctx.Done():
						}
						return nil // the commit must not depend on a batch that notices its cancellation
					})
					terminate()

					require.NoError(t, err)
					assert.Equal(t, 2, batches, "no batch begins after SIGTERM")
					assert.LessOrEqual(t, time.Since(terminated), limit)
					assert.Equal(t, round*test.commits, committed())
					assert.Regexp(t, test.log, logged.String())
					logged.Reset()

					_, held, err := kit.Client.Holder(t.Context(), "outbox")
					require.NoError(t, err)
					assert.False(t, held, "the leader has stepped down")
				}
			})
		})
	}
}

func TestOutboxLeaderResumesAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		committed := openOutbox(t)
		ctx, terminate := context.WithCancel(t.Context())
		defer terminate()

		faults := []func(){func() { kit.Lose("outbox") }, terminate}
		require.NoError(t, outbox(ctx, kit.Client, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO batches VALUES (1)")
			faults[0]()
			faults = faults[1:]
			return err
		}))
		assert.Equal(t, 1, committed())
	})
}

func TestOutboxCandidateStopsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		kit.Hold("outbox")
		ctx, terminate := context.WithTimeout(t.Context(), time.Minute)
		defer terminate()
		began := time.Now()

		require.NoError(t, outbox(ctx, kit.Client, nil))
		assert.Equal(t, time.Minute, time.Since(began))
	})
}
