package integration

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	cron "github.com/netresearch/go-cron"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// atOffice is due at each midnight of UTC, wherever the office is.
type atOffice struct{ Location *time.Location }

func (atOffice) Next(t time.Time) time.Time {
	return t.UTC().Truncate(24 * time.Hour).Add(24 * time.Hour)
}

// TestZoneOfATick covers netresearch/go-cron. The module examples/integrations covers robfig/cron.
func TestZoneOfATick(t *testing.T) {
	parse := func(text string) cron.Schedule {
		schedule, err := cron.ParseStandard(text)
		require.NoError(t, err)
		return schedule
	}
	tokyo := parse("CRON_TZ=Asia/Tokyo 0 3 * * *")
	union, err := cron.Union(parse("CRON_TZ=America/Lima 0 3 * * *"), tokyo)
	require.NoError(t, err)

	for name, test := range map[string]struct {
		schedule mutex.Schedule
		want     string
	}{
		"a named zone":       {tokyo, "2000-01-01 03:00:00 +0900 JST"},
		"a union":            {union, "2000-01-01 03:00:00 +0900 JST"},
		"no zone":            {parse("*/10 * * * *"), "2000-01-01 00:00:00 +0000 UTC"},
		"an aligned one":     {cron.EveryAligned(time.Hour), "2000-01-01 00:00:00 +0000 UTC"},
		"an unrelated field": {atOffice{time.FixedZone("", -5*60*60)}, "2000-01-01 00:00:00 +0000 UTC"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := mutextest.New(t, mutex.Config{}).Client
				time.Sleep(2 * time.Minute)
				missed, _, err := locks.MissedTick(t.Context(), "export", test.schedule, time.Minute)
				require.NoError(t, err)
				assert.Equal(t, test.want, missed.String())
				assert.NotSame(t, time.Local, missed.Location())

				for _, option := range []mutex.Option{nil, mutex.WithRepeat(missed.UTC())} {
					ran, err := locks.OncePerTick(t.Context(), "export", test.schedule, func(ctx context.Context) error {
						tick, _ := mutex.TickFromContext(ctx)
						assert.Equal(t, missed, tick)
						return nil
					}, option)
					require.NoError(t, err)
					assert.True(t, ran)
				}
			})
		})
	}
}
