package postgres_test

import (
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

func TestMain(m *testing.M) {
	pace.Overlap()
	m.Run()
}
