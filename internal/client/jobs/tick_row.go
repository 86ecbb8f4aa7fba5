package jobs

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// TakenTick says which run has taken a tick. It is also the stored format of the tick's row. Fields may be added, but the
// format must not change otherwise, because all releases share the table; compat_test has a sample.
//
//	name      store.Records, the job's name, " @ ", and the scheduled time in UTC
//	owner     an owner ID of its own, which is finished when the run has ended
//	metadata  the TakenTick as JSON
//
// The row is a lock with a minimum hold. If a crash reopens the tick, the row gets that hold only after a success, and
// otherwise expires like any lock. Its JSON has no outcome, so no reader takes it for the record of a run.
type TakenTick struct {
	At  time.Time `json:"tick"` // with the offset of the schedule's zone
	Run string    `json:"run"`  // the owner ID of the job's lock, as in the record of the run
}

// Metadata returns the metadata of the tick's row.
func (t TakenTick) Metadata() string {
	text, _ := json.Marshal(t) // only a year beyond 9999 cannot be encoded
	return string(text)
}

// ParseTick returns what the row of a tick says. It returns the zero TakenTick if the metadata is in another format.
func ParseTick(row store.Lease) TakenTick {
	var t TakenTick
	if err := json.Unmarshal([]byte(row.Metadata), &t); err != nil {
		return TakenTick{}
	}
	return t
}

const (
	tickSeparator = " @ "

	// tickRoom is the number of bytes of a job's name that fit into the name of a tick's row.
	tickRoom = 140
)

// ticksOf returns the prefix of the rows of a job's ticks. Unlike a record, such a row decides who runs, so two jobs must
// never share it. A long name therefore ends with its hash.
func ticksOf(job string) string {
	if len(job) > tickRoom {
		job = fmt.Sprintf("%s…%.8x", cut(job, tickRoom-20), sha256.Sum256([]byte(job)))
	}
	return store.Records + job + tickSeparator
}

// TickRow returns the name of the row that marks a tick of a job as taken.
func TickRow(job string, at time.Time) string {
	return ticksOf(job) + at.UTC().Format(time.RFC3339Nano)
}

// IsTickRow reports whether a name that a client locks comes from [TickRow]. No caller may lock any other name among the
// records.
func IsTickRow(name string) bool { return strings.HasPrefix(name, store.Records) }

// LockName returns the name under which a lock is reported to the user. For the row of a tick, that is the job's name,
// which is shortened if it is very long. Other names are returned unchanged.
func LockName(name string) string {
	if !IsTickRow(name) {
		return name
	}
	lock, _, _ := strings.CutLast(name[len(store.Records):], tickSeparator)
	return lock
}

// LastTick returns the tick of a job that was taken last, and false if none is known. The row of a tick expires at most a
// day after the next tick, so for a job that has stopped running, LastTick asks the history.
func LastTick(ctx context.Context, st store.Inspector, job string) (last TakenTick, found bool, _ error) {
	last, found, err := lastTickInRows(ctx, st, job)
	if found || err != nil {
		return last, found, err
	}

	runs, err := recordsOf(ctx, st, job)
	slices.SortFunc(runs, newestFirst)
	run, found := History(runs).find(func(r Run) bool { return !r.Tick.IsZero() })
	return TakenTick{At: run.Tick, Run: run.Owner}, found, err
}

func lastTickInRows(ctx context.Context, st store.Inspector, job string) (last TakenTick, found bool, _ error) {
	for row, err := range st.List(ctx, ticksOf(job)) {
		if err != nil {
			return TakenTick{}, false, err
		}

		// The rows of a job such as "report @ night" have the same prefix. The database may ignore case.
		taken := ParseTick(row)
		ofThisJob := strings.EqualFold(row.Name, TickRow(job, taken.At))
		if ofThisJob && taken.At.After(last.At) {
			last = taken
			found = true
		}
	}
	return last, found, nil
}
