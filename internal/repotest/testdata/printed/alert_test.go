package printed

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

type atMidnight struct{}

func (atMidnight) Next(t time.Time) time.Time {
	return t.UTC().Truncate(24 * time.Hour).Add(24 * time.Hour)
}

func TestAlert(t *testing.T) {
	defer slog.SetDefault(slog.Default())

	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		logged := func(schedule mutex.Schedule) string {
			var text strings.Builder
			slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))
			alert(t.Context(), kit.Client, schedule)
			return text.String()
		}

		time.Sleep(4 * time.Hour)
		require.Contains(t, logged(atMidnight{}), `ERROR msg="the report has missed a tick" tick=2000-01-01T00:00:00`)
		require.Contains(t, logged(nil), `ERROR msg="cannot check the report"`)

		_, err := kit.Client.OncePerTick(t.Context(), "report", atMidnight{}, func(context.Context) error { return nil })
		require.NoError(t, err)
		require.Empty(t, logged(atMidnight{}))

		end := kit.Outage()
		require.Contains(t, logged(atMidnight{}), `WARN msg="the database is down"`)
		require.NotContains(t, logged(atMidnight{}), "ERROR")
		end()
		require.Empty(t, logged(atMidnight{}))
	})
}
