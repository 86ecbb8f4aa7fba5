package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestProcessRechecksAgainAfterItHadTheName(t *testing.T) {
	behind := &store.HeldError{Lease: store.Lease{Acquired: at(-time.Hour), Expires: at(time.Hour), Left: time.Hour}, Again: time.Minute}
	q := &Queue{NextWaiters: true}
	all := join(q, start, Caller{Until: at(time.Second), Grace: grace}, Caller{Until: at(3 * time.Second), Grace: grace})

	now := start
	for _, c := range all {
		require.Equal(t, Ask, q.Next(now).Do)
		q.Refused(now, now, behind)
		require.Equal(t, c.Until, q.Next(now).At)

		now = c.Until
		step := q.Next(now)
		require.Equal(t, Ask, step.Do)
		require.Empty(t, step.Over)
		require.Same(t, c, q.Granted(now))
		q.Released(now)
	}
}
