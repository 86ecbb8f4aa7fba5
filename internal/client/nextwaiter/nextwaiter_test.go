package nextwaiter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// fixedNextWaiters is a store in which these owners are next in line.
type fixedNextWaiters struct {
	store.Inspector
	rows map[string]store.Lease
}

func (f fixedNextWaiters) NextInLine(context.Context, []string) (map[string]store.Lease, error) {
	return f.rows, nil
}

func TestHolderIsNotNextInLine(t *testing.T) {
	st := fixedNextWaiters{rows: map[string]store.Lease{"a": {Owner: "web1"}, "b": {Owner: "web2"}}}
	rows, err := Read(t.Context(), st, []store.Lease{{Name: "a", Owner: "web1"}, {Name: "b", Owner: "web1"}})
	require.NoError(t, err)
	assert.Equal(t, map[string]store.Lease{"b": {Owner: "web2"}}, rows)
}
