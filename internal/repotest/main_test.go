package repotest

import (
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	m.Run()
}
