package postgres_test

import (
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	pace.Overlap()
	m.Run()
}
