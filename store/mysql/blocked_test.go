package mysql_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// When a backup unlocks the tables, each call that it has blocked is still looking for the cause of its lock timeout.
func TestSearchForABlockerThatHasGoneIsCheap(t *testing.T) {
	h := newHome(t)
	var searching atomic.Bool
	var rowReads, catalogReads atomic.Int32
	reading, proceed := make(chan struct{}), make(chan struct{})
	s := h.closing(mysql.OpenRewriting(h.url(), mysql.Config{}, func(text string) string {
		switch {
		case !searching.Load():
		case strings.Contains(text, "information_schema"):
			catalogReads.Add(1)
		case strings.Contains(text, "SKIP LOCKED") && rowReads.Add(1) == 1:
			close(reading)
			<-proceed
		}
		return text
	}))
	h.grant(s, "before")
	s.Settle()
	searching.Store(true)

	search := func(ctx context.Context, name string) {
		blocked, err := s.ExplainAcquire(ctx, name)
		if assert.NoError(t, err) {
			assert.Empty(t, blocked.Sessions)
		}
	}
	firstDone := make(chan struct{})
	go func() {
		defer close(firstDone)
		search(t.Context(), "first")
	}()
	select {
	case <-reading:
	case <-firstDone:
		t.Fatal("the search has not read its row")
	}

	// This is long enough for the store to give the second search another connection, if it asks for one.
	ctx, cancel := context.WithTimeout(t.Context(), 5*budget.Patience)
	defer cancel()
	search(ctx, "second")
	assert.EqualValues(t, 1, rowReads.Load(), "the searches take turns")

	close(proceed)
	<-firstDone
	search(t.Context(), "third")
	assert.EqualValues(t, 2, rowReads.Load(), "each turn ends")
	require.Zero(t, catalogReads.Load())
}
