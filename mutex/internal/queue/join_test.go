package queue

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A caller that does not wait cannot overtake one that does. It leaves as soon as a response explains why, and not before.
func TestCallerThatDoesNotWaitLeavesOnceThereIsAReason(t *testing.T) {
	hasty := func() *Caller { return &Caller{Until: start, Grace: grace} }
	refuse := func(q *Queue) { q.Refused(start, start, refusal(start, true, 0)) }

	// asking returns a queue whose request is in flight, although its caller has left.
	asking := func(t *testing.T) *Queue {
		q := &Queue{NextWaiters: true}
		gone := &Caller{}
		q.Join(start, gone)
		require.Equal(t, Ask, q.Next(start).Do)
		q.Leave(gone)
		return q
	}

	t.Run("all callers have joined during a cleanup", func(t *testing.T) {
		q := asking(t)
		refuse(q)
		require.Equal(t, CleanUp, q.Next(start).Do)
		q.Join(start, &Caller{})
		q.Join(start, hasty())
		q.Cleaned()
		step := q.Next(start)
		require.Equal(t, Ask, step.Do)
		assert.Empty(t, step.Over)

		late := hasty()
		q.Join(start, late)
		refuse(q)
		assert.Contains(t, q.Next(start).Over, late)
	})

	t.Run("all callers have joined during a request", func(t *testing.T) {
		q := asking(t)
		q.Join(start, &Caller{})
		q.Join(start, hasty())
		refuse(q)
		assert.Len(t, q.Next(start).Over, 1)
	})

	t.Run("another caller has waited since before the cleanup", func(t *testing.T) {
		q := asking(t)
		q.Join(start, &Caller{})
		q.Unusable(start)
		require.Equal(t, CleanUp, q.Next(start).Do)
		q.Join(start, hasty())
		q.Cleaned()
		assert.Len(t, q.Next(start).Over, 1)
	})
}
