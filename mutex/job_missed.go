package mutex

import (
	"context"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
)

// MissedTick returns the latest tick of s that is at least within old, and reports whether the job has missed it. It gives
// the same verdict as "leasehold check --schedule". For within, add up the job's longest run, its retries and some slack.
// The tick has the time zone that [TickFromContext] describes.
//
// A tick is missed unless the job's history has a success for it, for a later tick, or for a run without a tick that began
// after it. So a job that is paused, has never run or keeps no history misses its ticks. The age of a tick is measured by the
// database's clock. A success that is dated over five minutes ahead of that clock counts only for its own tick.
//
// If the history cannot be read, missed is false, and the error says why. During an outage it matches [ErrUnavailable]. If
// [Client.OncePerTick] would reject s, or if within is not positive, the error matches [ErrInvalid], even during an outage. A
// service can therefore call MissedTick when it starts, to check its schedules.
//
// Use the result for an alert, and not to catch up. All instances get the same result, so if they passed the tick to
// [WithRepeat], each of them would run the job.
func (c *Client) MissedTick(
	ctx context.Context, name string, s Schedule, within time.Duration,
) (tick time.Time, missed bool, err error) {
	verdict, err := c.judgeTick(ctx, name, s, within)
	return inZoneOf(s, verdict.Tick.At), verdict.Missed, jobError("check", name, err)
}

func (c *Client) judgeTick(ctx context.Context, name string, s Schedule, within time.Duration) (jobs.Verdict, error) {
	if err := c.checkJob(ctx, name); err != nil {
		return jobs.Verdict{}, err
	}
	if within <= 0 {
		return jobs.Verdict{}, fmt.Errorf("%w within: %v; it must be positive", ErrInvalid, within)
	}
	if _, err := currentTick(s); err != nil {
		return jobs.Verdict{}, err
	}

	// Unlike History, this leaves out the client's unwritten runs, so that all instances and the CLI agree.
	history, err := c.operator.ReadSlots(ctx, name)
	if err != nil {
		return jobs.Verdict{}, err
	}

	verdict, err := jobs.JudgeTick(history, s.Next, within)
	if err != nil {
		return jobs.Verdict{}, fmt.Errorf("%w within: the schedule has no tick that is %v old", ErrInvalid, within)
	}
	return verdict, nil
}
