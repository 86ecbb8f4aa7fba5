package slotname_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
)

func TestStoredNames(t *testing.T) {
	assert.Equal(t, "job", slotname.Semaphore("job", 1))
	assert.Equal(t, "job (2)", slotname.Semaphore("job", 2))
	assert.Equal(t, "job/reader 1", slotname.Reader("job", 1))
}

func TestParseSplitsAtTheLastNumber(t *testing.T) {
	for slot, want := range map[string]slotname.Parts{
		"import (2025) (3)":      {Lock: "import (2025)", Number: 3},
		"import (2025)/reader 1": {Lock: "import (2025)", Number: 1, IsReader: true},
	} {
		got, ok := slotname.Parse(slot)
		assert.True(t, ok, slot)
		assert.Equal(t, want, got)
	}
}

func TestNumberAcceptsOnlyTheSlotsOfTheSemaphore(t *testing.T) {
	for _, n := range []int{1, 2, 10_000} {
		assert.Equal(t, n, slotname.Number("job", slotname.Semaphore("job", n)))
	}
	for _, other := range []string{"jobs", "jobs (2)", "job (1)", "job (02)", "job (10001)", "job/reader 2"} {
		assert.Zero(t, slotname.Number("job", other), other)
	}
}
