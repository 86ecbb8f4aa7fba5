// Package clock measures how long a lease can be trusted, even if the machine is suspended or its clock is set.
//
// Go's monotonic clock stops while the machine is suspended, but the lease in the database keeps aging. The wall clock
// keeps running, but an administrator or NTP can set it to any time. Neither clock is safe alone, so an [Instant] has a
// reading of both, plus the time that the machine has spent suspended. Between two instants, the longest elapsed time
// counts.
//
// For example, a laptop renews a 30 s lease and then sleeps for an hour. When it wakes up, the monotonic clock has
// hardly moved, so the guard's timer is not due yet. But [Clock.Watch] notices the jump and wakes the guard, and
// [Trust.Left] is negative, so the guard cancels its context. A clock error can thus end a trust window early, but
// never late.
package clock

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Instant is one reading of the clocks. Mono and Suspended have arbitrary origins, so only instants of the same process
// can be compared.
type Instant struct {
	Mono      time.Duration // Go's monotonic clock
	Suspended time.Duration // how long the machine has been suspended in total
	Wall      time.Duration // since the Unix epoch
}

// century stands for "forever". It is short enough that differences between instants cannot overflow.
const century = 100 * 365 * 24 * time.Hour

// Add returns the instant that is d later on every clock. It caps d at a century.
func (i Instant) Add(d time.Duration) Instant {
	d = min(d, century)
	i.Mono += d
	i.Wall += d
	return i
}

// Since returns the time that has passed since earlier, by the clock that shows the most. It is negative only if
// earlier is in the future on every clock.
func (i Instant) Since(earlier Instant) time.Duration {
	return max(i.Boot()-earlier.Boot(), i.Wall-earlier.Wall)
}

// Until returns the time until deadline, by the clock that shows the least. It is negative if the deadline has passed
// on any clock.
func (i Instant) Until(deadline Instant) time.Duration { return -i.Since(deadline) }

// Time returns the wall clock's time in UTC.
func (i Instant) Time() time.Time { return time.Unix(0, int64(i.Wall)).UTC() }

// Boot returns the reading of the boot clock, which counts suspended time and cannot be set. Use it to find out which
// of two instants is later.
func (i Instant) Boot() time.Duration { return i.Mono + i.Suspended }

var (
	origin = time.Now()
	asleep suspended
)

// Read reads the machine's clocks. In a synctest bubble it follows the fake time, which is never suspended.
func Read() Instant {
	now := time.Now()
	i := Instant{Wall: time.Duration(now.UnixNano())}
	if isFake(now) {
		i.Mono = i.Wall
		return i
	}

	// Suspended must be read after the monotonic clock, so that their sum includes a sleep between the two readings.
	i.Mono = now.Sub(origin)
	i.Suspended = asleep.at(i, suspendedBounds)
	return i
}

// isFake reports whether now was read in a synctest bubble.
func isFake(now time.Time) bool {
	return now == now.Round(0) //nolint:staticcheck // Equal ignores the monotonic reading, which is missing in a bubble
}

// suspended caches the total time for which the machine has been suspended.
//
// The operating system offers that time only as the difference between two clocks, which cannot be read at exactly the
// same moment. So a reading that is within [Noise] of the cached value leaves the value unchanged. Otherwise every
// reading would look like a tiny suspension.
type suspended struct {
	last atomic.Int64
	mono atomic.Int64 // the monotonic clock when last was checked
	wall atomic.Int64 // the wall clock at that moment
}

// Noise is the greatest error of a clock or a timer that is ignored. Real suspensions are far longer, and [limits.MinMargin]
// covers an error of this size.
const Noise = time.Millisecond

// at returns the suspended time that belongs to a reading of the other two clocks. Asking the operating system takes
// three system calls, so at asks only if one of those clocks has moved by more than Noise since the last time. A
// suspension that neither clock shows is therefore noticed up to Noise later.
func (s *suspended) at(now Instant, bounds func() (low, high time.Duration)) time.Duration {
	monoMoved := now.Mono - time.Duration(s.mono.Load())
	wallMoved := now.Wall - time.Duration(s.wall.Load())
	if monoMoved.Abs() < Noise && wallMoved.Abs() < Noise {
		return time.Duration(s.last.Load())
	}

	value := s.read(bounds)
	s.mono.Store(int64(now.Mono))
	s.wall.Store(int64(now.Wall))
	return value
}

// read asks the operating system, and updates the cached value. bounds returns the least and the greatest value that
// the true one can have.
func (s *suspended) read(bounds func() (low, high time.Duration)) time.Duration {
	last := s.last.Load() // Load it first, so that a slow reading cannot overwrite a newer one.

	var low, high time.Duration
	for range 5 { // Wide bounds mean that the thread was preempted between its readings, so try again.
		low, high = bounds()
		if d := time.Duration(last); low-Noise <= d && d <= high+Noise {
			return d
		}
		if high-low < Noise {
			break
		}
	}

	value := low + (high-low)/2
	if s.last.CompareAndSwap(last, int64(value)) {
		return value
	}
	return time.Duration(s.last.Load())
}

// Clock reads the clocks, and notices when they jump because the machine was suspended or the wall clock was set. Go's
// timers react to neither event.
type Clock struct {
	read func() Instant

	mu        sync.Mutex
	watchers  map[*func()]struct{}
	intervals map[time.Duration]int // the number of watchers that need each polling interval
	timer     *time.Timer           // runs while there are watchers
	every     time.Duration
	base      Instant // the last reading at which the clocks agreed
}

// New returns a clock that gets its readings from read, which is usually [Read]. Tests pass their own function to
// simulate jumps, because the clocks in a synctest bubble always agree.
func New(read func() Instant) *Clock {
	return &Clock{read: read, watchers: map[*func()]struct{}{}, intervals: map[time.Duration]int{}}
}

var machine = New(Read)

// System returns the clock of this machine. All its watchers share one timer.
func System() *Clock { return machine }

// Now reads the clocks.
func (c *Clock) Now() Instant { return c.read() }

// maxWatch is the longest interval at which a Clock looks for jumps.
const maxWatch = 250 * time.Millisecond

// Watch calls jumped after each jump of the clocks, until stop is called. It notices a jump within a quarter of margin,
// so that a guard has most of its margin left to stop the work.
func (c *Clock) Watch(margin time.Duration, jumped func()) (stop func()) {
	if c == machine && isFake(time.Now()) {
		return func() {} // Fake time never jumps, and a bubble must not use the shared timer.
	}

	every := min(max(margin/4, Noise), maxWatch).Truncate(Noise) // Rounding keeps the map of intervals small.

	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case len(c.watchers) == 0:
		c.base = c.read()
		c.every = every
		c.timer = time.AfterFunc(every, c.compare)
	case every < c.every:
		c.every = every
		c.timer.Reset(every)
	}
	c.watchers[&jumped] = struct{}{}
	c.intervals[every]++

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if _, watches := c.watchers[&jumped]; !watches {
			return
		}

		c.intervals[every]--
		if c.intervals[every] == 0 {
			delete(c.intervals, every)
		}

		delete(c.watchers, &jumped)
		if len(c.watchers) == 0 {
			c.timer.Stop()
		}
	}
}

// compare runs on the timer. It calls the watchers if the clocks have moved apart since they last agreed.
func (c *Clock) compare() {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.watchers) == 0 {
		return
	}

	now := c.read()
	slept := now.Suspended - c.base.Suspended
	stepped := (now.Wall - c.base.Wall) - (now.Mono - c.base.Mono) - slept
	if slept > Noise || stepped.Abs() > Noise {
		c.base = now
		for jumped := range c.watchers {
			go (*jumped)() // A watcher that blocks must not delay the cancellation of another guard.
		}
	}

	c.every = slices.Min(slices.Collect(maps.Keys(c.intervals)))
	c.timer.Reset(c.every)
}

// Timestamp is an Instant that users can pass around, but cannot construct or change. It remembers the clock that read
// it, so that all times that are counted from it use the same clock.
//
// A time.Time could extend a trust window: it does not count a suspend, it can lose its monotonic reading, and it could
// come from the server.
type Timestamp struct {
	at    Instant
	clock *Clock // nil means the machine's clock
}

// Stamp returns the timestamp of an instant that c has read. Pass a nil c for an instant from [Read].
func Stamp(c *Clock, at Instant) Timestamp { return Timestamp{at, c} }

// At returns the instant of a timestamp.
func At(t Timestamp) Instant { return t.at }

// Of returns the clock of a timestamp.
func Of(t Timestamp) *Clock {
	if t.clock == nil {
		return System()
	}
	return t.clock
}

// Trust is the trust window of a lease: the time during which the holder can be sure that its row still exists. The
// window starts just before the last successful request was sent, because the database cannot have read its own clock
// any earlier than that. All packages compute the window with this type.
type Trust struct {
	Confirmed Instant       // the start of the window
	Span      time.Duration // the TTL minus the margin
}

// End returns the instant at which the trust window ends.
func (t *Trust) End() Instant { return t.Confirmed.Add(t.Span) }

// Left returns the time until the trust window ends. It is negative afterwards.
func (t *Trust) Left(now Instant) time.Duration { return now.Until(t.End()) }

// Extend records the success of a request that was sent at the given instant, and reports whether that has extended the
// trust window. A window that has ended stays ended, because the work may already have been told to stop. Extend also
// ignores a request that is older than the last successful one, or whose instant is in the future.
func (t *Trust) Extend(now, sent Instant) bool {
	ended := t.Left(now) <= 0
	inFuture := sent.Mono > now.Mono
	outdated := sent.Boot() <= t.Confirmed.Boot()
	if ended || inFuture || outdated {
		return false
	}

	t.Confirmed = sent
	return true
}
