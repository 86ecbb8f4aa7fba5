package store_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
)

// Programs and other stores rely on these values, and clients of different releases share the next-waiter rows.
func TestExportedLimitsKeepTheirValues(t *testing.T) {
	assert.Equal(t, 500, store.MaxBatch)
	assert.Equal(t, 10_000, store.MaxSurvey)
	assert.Equal(t, 35*24*time.Hour, store.MaxHold)
	assert.Equal(t, 800*time.Millisecond, store.PlaceTTL)
	assert.Equal(t, 500*time.Millisecond, store.PlaceRenew)
}
