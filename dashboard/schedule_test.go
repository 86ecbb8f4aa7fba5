package dashboard

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/memory"
)

func TestLineIsBounded(t *testing.T) {
	now := time.Now()
	var s schedule
	require.NotNil(t, s.begin("first", now))
	for i := range 2 * maxPrefixes {
		require.Nil(t, s.begin(fmt.Sprint(i), now))
	}
	assert.Len(t, s.line, maxPrefixes)

	s.finish(now, 0)
	assert.Nil(t, s.begin("late", now.Add(2*refresh)), "the others keep their places between two requests")
	assert.NotNil(t, s.begin("late", now.Add(3*refresh)))
}

func TestKeptReadingsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader(memory.New())
		kept := func() int {
			synctest.Wait()
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.schedule.finished)
		}
		for i := range 2 * maxPrefixes {
			time.Sleep(time.Second)
			_, err := r.read(t.Context(), fmt.Sprint(i))
			require.NoError(t, err)
		}
		assert.Equal(t, maxPrefixes, kept())

		time.Sleep(keepFor - time.Second)
		assert.Equal(t, 1, kept())
		time.Sleep(time.Second)
		assert.Zero(t, kept())
	})
}
