package servererr

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyAPoolThatCanAffordItGetsASecondAttempt(t *testing.T) {
	for size, want := range map[int]int{0: 2, 1: 1, 3: 1, 4: 2, 100: 2} {
		var hooks Hooks
		hooks.TolerateOne(size)

		lost := 0
		for range 5 {
			err := hooks.Run(func() error {
				lost++
				panic("no tenant")
			})
			assert.ErrorContains(t, err, "panicked: no tenant")
		}

		assert.Equal(t, want, lost, "a pool of %d", size)
	}
}
