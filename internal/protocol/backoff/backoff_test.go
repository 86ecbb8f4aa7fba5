package backoff

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestDelayGrowsUpToMax(t *testing.T) {
	p := Policy{Min: time.Second, Max: time.Minute}
	for n, seconds := range map[int]int{0: 1, 1: 2, 5: 32, 6: 60, 64: 60, math.MaxInt: 60} {
		assert.Equal(t, time.Duration(seconds)*time.Second, p.Delay(n), "pause %d", n)
	}
	p.Factor = 1.5
	assert.Equal(t, 2250*time.Millisecond, p.Delay(2))
}

func TestJitterDrawsFromTheUpperHalf(t *testing.T) {
	drawn := map[time.Duration]bool{}
	for range 1000 {
		drawn[Jitter(6)] = true
	}
	assert.Equal(t, map[time.Duration]bool{3: true, 4: true, 5: true}, drawn)
	assert.Zero(t, Jitter(0))
}
