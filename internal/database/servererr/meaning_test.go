package servererr

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

func TestAnOutageCountsFromTheFirstError(t *testing.T) {
	for _, kind := range []Kind{Either, Refusal} {
		synctest.Test(t, func(t *testing.T) {
			var h History
			assert.Equal(t, kind == Either, h.Failed(kind), "a new client does not wait after a refusal")
			for _, interruption := range []func(){h.Succeeded, h.Succeeded, func() { h.Failed(Outage) }} {
				interruption()
				time.Sleep(time.Hour)
				assert.True(t, h.Failed(kind))
				time.Sleep(limits.MaxOutage - time.Nanosecond)
				assert.True(t, h.Failed(kind))
				time.Sleep(time.Nanosecond)
				assert.False(t, h.Failed(kind))
			}
		})
	}
}
