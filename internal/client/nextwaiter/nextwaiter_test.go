package nextwaiter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// fixedLine is a store in which these owners are next in line.
type fixedLine struct {
	store.Inspector
	places map[string]store.Lease
}

func (l fixedLine) NextInLine(context.Context, []string) (map[string]store.Lease, error) {
	return l.places, nil
}

func TestHolderIsNotNextInLine(t *testing.T) {
	st := fixedLine{places: map[string]store.Lease{"a": {Owner: "web1"}, "b": {Owner: "web2"}}}
	places, err := Read(t.Context(), st, []store.Lease{{Name: "a", Owner: "web1"}, {Name: "b", Owner: "web1"}})
	require.NoError(t, err)
	assert.Equal(t, map[string]store.Lease{"b": {Owner: "web2"}}, places)
}
